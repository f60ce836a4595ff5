#!/usr/bin/env bash
# Makes the program for each system in targets.sh, and an archive of it with manual pages, completions and a checksum.
# It runs on Linux on x86-64, with zip and the compilers that targets.sh names. PROFILE=dev makes quick trial builds.
#
#     docs/install/release.sh [FOLDER [TARGET...]]        (default: target/release-archives, all targets)
set -euo pipefail
cd "$(dirname "$0")/../.."
. docs/install/targets.sh
built=${CARGO_TARGET_DIR:-target}
mkdir -p "${1:-$built/release-archives}"
folder=$(realpath "${1:-$built/release-archives}")
# The first target runs here, and writes the manual pages for all.
native=${targets[0]}
[ $# -le 1 ] || targets=("${@:2}")
profile=${PROFILE:-dist}

rustup target add "$native" "${targets[@]}"
cargo build --profile "$profile" --locked --target="$native" "${targets[@]/#/--target=}"
program=$built/$native/${profile/#dev/debug}/ffp2p
version=$("$program" --version | cut -d' ' -f2)

tried_on() {
    case $1 in
        *windows*) echo "under Wine, not on Windows itself" ;;
        aarch64*) echo "under qemu, not on an ARM processor" ;;
        *) echo "on Linux on x86-64, also in an empty root folder" ;;
    esac
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
for target in "${targets[@]}"; do
    name=ffp2p-$version-$target
    case $target in
        *windows*) ending=.exe archive=$name.zip shells=(powershell) ;;
        *) ending='' archive=$name.tar.gz shells=(bash zsh fish) ;;
    esac
    mkdir -p "$work/$name/completions"
    cp "$built/$target/${profile/#dev/debug}/ffp2p$ending" README.md CHANGELOG.md LICENSE-APACHE LICENSE-MIT "$work/$name"
    cp "$work/$name/ffp2p$ending" "$folder/$name$ending"
    echo "The tests of ffp2p run a build for $target $(tried_on "$target")." >"$work/$name/TESTED.txt"
    if [ -z "$ending" ]; then
        cp docs/install/ffp2p.service "$work/$name"
        "$program" man "$work/$name/man"
    fi
    for shell in "${shells[@]}"; do
        "$program" completions "$shell" >"$work/$name/completions/ffp2p.${shell/powershell/ps1}"
    done

    # Equal programs make equal archives: sorted names, no times and no owners.
    (
        cd "$work"
        export LC_ALL=C TZ=UTC
        find "$name" -exec touch -t 198001010000 {} +
        if [ -z "$ending" ]; then
            tar --format=ustar --sort=name --numeric-owner --owner=0 --group=0 -cf - "$name" | gzip -n >"$archive"
        else
            find "$name" | sort | zip -qX@ "$archive"
        fi
        sha256sum "$archive" >"$archive.sha256"
        mv "$archive" "$archive.sha256" "$folder"
    )
    echo "$folder/$archive"
done
