#!/usr/bin/env bash
# Builds the release for each system in targets.sh: the program, an archive, a wheel and, for Linux, a .deb.
# It runs on Linux on x86-64, with the packages that targets.sh names. PROFILE=dev makes quick trial builds.
#
#     docs/install/release.sh [FOLDER [TARGET...]]        (default: target/release-archives, all targets)
set -euo pipefail
cd "$(dirname "$0")/../.."
. docs/install/targets.sh
CARGO_TARGET_DIR=$(realpath -m "${CARGO_TARGET_DIR:-target}")
export CARGO_TARGET_DIR
folder=$(realpath -m "${1:-$CARGO_TARGET_DIR/release-archives}")
mkdir -p "$folder"
# The first target runs here, and writes the manual pages for all.
native=${targets[0]}
[ $# -le 1 ] || targets=("${@:2}")
profile=${PROFILE:-dist}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

install_packagers() {
    local tools=$CARGO_TARGET_DIR/release-tools
    PATH=$PATH:$tools/bin
    if ! command -v maturin >/dev/null; then
        python3 -m venv "$tools"
        "$tools/bin/pip" install --quiet maturin==1.17.3
    fi
    command -v cargo-deb >/dev/null || cargo install cargo-deb --locked --version 3.8.0 --debug --quiet --root "$tools"
}

output_of() { echo "$CARGO_TARGET_DIR/$1/${profile/#dev/debug}"; }

tried_on() {
    case $1 in
        *windows*) echo "under Wine, not on Windows itself" ;;
        aarch64*) echo "under qemu, not on an ARM processor" ;;
        *) echo "on Linux on x86-64, also in an empty root folder" ;;
    esac
}

# write_extras TARGET FOLDER
write_extras() {
    local shells=(powershell)
    rm -rf "$2"
    mkdir -p "$2/completions"
    if [[ $1 = *linux* ]]; then
        shells=(bash zsh fish)
        cp docs/install/ffp2p.service "$2"
        "$program" man "$2/man"
    fi
    for shell in "${shells[@]}"; do
        "$program" completions "$shell" >"$2/completions/ffp2p.${shell/powershell/ps1}"
    done
    echo "The tests of ffp2p run a build for $1 $(tried_on "$1")." >"$2/TESTED.txt"
}

# Equal programs make equal archives: sorted names, no times and no owners.
archive() (
    cd "$work"
    export LC_ALL=C TZ=UTC
    find "$1" -exec touch -t 198001010000 {} +
    case $1 in
        *linux*) tar --format=ustar --sort=name --numeric-owner --owner=0 --group=0 -cf - "$1" | gzip -n >"packages/$1.tar.gz" ;;
        *) find "$1" | sort | zip -qX@ "packages/$1.zip" ;;
    esac
)

install_packagers
rustup target add "$native" "${targets[@]}"
cargo build --profile "$profile" --locked --target "$native"
program=$work/ffp2p
cp "$(output_of "$native")/ffp2p" "$program"
version=$("$program" --version | cut -d' ' -f2)

mkdir "$work/packages"
for target in "${targets[@]}"; do
    build=(--profile "$profile" --locked --target "$target")
    cargo build "${build[@]}"
    output=$(output_of "$target")
    write_extras "$target" "$output/extras"
    ending=.exe
    tags=()
    if [[ $target = *linux* ]]; then
        ending=''
        # A static binary suits both kinds of Linux.
        tags=(--compatibility manylinux_2_17 musllinux_1_1)
        cargo deb "${build[@]}" --no-build --no-strip --output "$work/packages/" >/dev/null
    fi
    name=ffp2p-$version-$target
    cp -r "$output/extras" "$work/$name"
    cp -r "$output/ffp2p$ending" README.md CHANGELOG.md LICENSE-APACHE LICENSE-MIT docs "$work/$name"
    cp "$output/ffp2p$ending" "$folder/$name$ending"
    archive "$name"
    maturin build "${build[@]}" "${tags[@]}" --out "$work/packages"
done

cd "$work/packages"
for package in *; do
    sha256sum "$package" >"$folder/$package.sha256"
    mv "$package" "$folder"
    echo "$folder/$package"
done
