# shellcheck shell=bash
# The systems that ffp2p is released for, and their compilers on Linux on x86-64. Other scripts source this file.

# What they need on Debian and Ubuntu.
apt_packages=(musl-tools gcc-aarch64-linux-gnu libc6-dev-arm64-cross gcc-mingw-w64-x86-64 python3-venv zip)

targets=(x86_64-unknown-linux-musl aarch64-unknown-linux-musl x86_64-pc-windows-gnu)

# The C code needs only headers from this compiler; Rust brings musl and the linker.
export CC_aarch64_unknown_linux_musl=aarch64-linux-gnu-gcc
# The headers are those of glibc, so the flags avoid functions that musl lacks.
export CFLAGS_aarch64_unknown_linux_musl="-U_FORTIFY_SOURCE -mno-outline-atomics -DMI_HAS_EXECINFOH=0"
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_MUSL_LINKER=rust-lld
