#!/usr/bin/env bash
# The dashboard of four nodes in a real browser, while one of them is killed.
#
#     tests/browser/live.sh target/debug/ffp2p FOLDER-FOR-PICTURES
#
# Needs curl, node, chromium, and playwright-core and axe-core in NODE_PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
ffp2p=$1 pictures=$2
work=$(mktemp -d)
# `tail` may start before the node's shell has made the file.
touch "$work/said"
trap 'kill $(jobs -p) 2>/dev/null || true; wait || true; rm -rf "$work"' EXIT

# The run is endless, and would leave the browser a fifth of the cores.
nice -n 5 "$ffp2p" up --name=pets --nodes=4 --data=digits:6000+1000 --layers=784,300,300,300 --objective=softmax --epochs=1000 \
    --store=none --out="$work/m" --rendezvous="$work/r" --no-mdns --dashboard=127.0.0.1:0 >"$work/said" 2>&1 &
up=$!
url=$(grep -m1 -o 'http://[^ ]*' <(tail -n +1 -f "$work/said"))

node "$here/dashboard.mjs" "$url" "$pictures" --expect-loss &
page=$!
# Once some chapters are done, a machine goes without a goodbye.
grep -m1 '"event":"chapter","shard":0,"chapter":8,' <(curl -sN "${url/\?/events?}") >/dev/null
kill -9 "$(pgrep -P "$up" | tail -1)"
wait "$page"
