# Builds the packages for a version tag, and trains with them on each system. It publishes nothing.
name: Release

on:
  push:
    tags: ['v[0-9]*']

permissions:
  contents: read

defaults:
  run:
    shell: bash

jobs:
  linux-and-windows:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v7
      - name: Compare the tag with the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup default 1.100
      - name: Install the compilers
        run: sudo bash .ci/cross-tools
      - run: docs/install/release.sh packages
      - uses: actions/upload-artifact@v7
        with:
          name: linux-and-windows
          path: packages

  macos:
    strategy:
      matrix:
        os: [macos-latest, macos-15-intel]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v7
      - run: rustup default 1.100
      - run: pipx run maturin==1.17.3 build --profile dist --out packages
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.os }}
          path: packages

  smoke-test:
    needs: [linux-and-windows, macos]
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, windows-latest, macos-latest, macos-15-intel]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-python@v7
        with:
          python-version: '3.13'
      - uses: actions/download-artifact@v8
        with:
          path: packages
          merge-multiple: true
      - name: The wheel
        run: |
          python -m pip install --no-index --no-deps --find-links packages ffp2p
          python tests/systems/installed.py ffp2p
      - name: The .deb and the archive
        if: runner.os == 'Linux'
        run: |
          sudo dpkg --install packages/*_"$(dpkg --print-architecture)".deb
          python tests/systems/installed.py /usr/bin/ffp2p
          tar -xzf packages/*-"$(uname -m)"-*.tar.gz
          python tests/systems/installed.py "$PWD"/ffp2p-*/ffp2p
      - name: The zip file
        if: runner.os == 'Windows'
        run: |
          python -m zipfile --extract packages/*.zip .
          python tests/systems/installed.py "$(cygpath --windows --absolute ffp2p-*/ffp2p.exe)"
