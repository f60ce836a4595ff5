"""Time and peak memory at real sizes, beside a tenth of them, under a cap on memory. Linux, as root for the cap.

    python3 tests/lab/sizes.py target/release/ffp2p DIR photos --count 1000000 [flags of train]
    python3 tests/lab/sizes.py target/release/ffp2p DIR rows --count 10000000
    python3 tests/lab/sizes.py target/release/ffp2p DIR parquet
    python3 tests/lab/sizes.py target/release/ffp2p DIR caps [flags of train]

The generated data stay in DIR. It needs NumPy, and pyarrow for Parquet.
"""

import argparse
import contextlib
import json
import os
import struct
import subprocess
import tempfile
import time
import zlib
from pathlib import Path

import numpy as np

CLASSES = 100
SIDE = 32


def png(pixels):
    def chunk(kind, content):
        return struct.pack(">I", len(content)) + kind + content + struct.pack(">I", zlib.crc32(kind + content))

    rows = np.zeros((SIDE, 1 + 3 * SIDE), np.uint8)
    rows[:, 1:] = pixels.reshape(SIDE, -1)
    header = chunk(b"IHDR", struct.pack(">IIBBBBB", SIDE, SIDE, 8, 2, 0, 0, 0))
    return b"\x89PNG\r\n\x1a\n" + header + chunk(b"IDAT", zlib.compress(rows.tobytes(), 1)) + chunk(b"IEND", b"")


def make_photos(folder, count):
    random = np.random.default_rng(0)
    for label in range(CLASSES):
        own = folder / f"kind{label}"
        own.mkdir(parents=True)
        pattern = random.integers(0, 56, (8, 8, 3), np.uint8)
        for number in range(count // CLASSES):
            blocks = pattern + random.integers(0, 200, (8, 8, 3), np.uint8)
            (own / f"{number}.png").write_bytes(png(blocks.repeat(SIDE // 8, 0).repeat(SIDE // 8, 1)))


def make_rows(file, count):
    random = np.random.default_rng(0)
    with file.open("w") as out:
        out.write("a,b,c,d,e,f,g,h,visits,town,label\n")
        for _ in range(count // 10_000):
            numbers = random.normal(size=(10_000, 8)).round(4).tolist()
            for row, (visits, town) in zip(numbers, random.integers(0, (500, 8), (10_000, 2)).tolist(), strict=True):
                label = "yes" if row[0] * row[1] + row[2] + town / 8 > 0.5 else "no"
                out.write(f"{','.join(map(str, row))},{visits},{'abcdefgh'[town]}ton,{label}\n")


@contextlib.contextmanager
def control_group(megabytes):
    """The start of a command that runs in a group whose cap also covers the system's cache of files."""
    is_v1 = Path("/sys/fs/cgroup/memory").is_dir()
    group = Path("/sys/fs/cgroup", "memory" if is_v1 else "", f"sizes-{os.getpid()}")
    group.mkdir()
    try:
        (group / ("memory.limit_in_bytes" if is_v1 else "memory.max")).write_text(str(megabytes * 10**6))
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', group / "cgroup.procs"]
    finally:
        group.rmdir()


def measure(command, cache, enter, is_end):
    """The seconds until the event for which `is_end` holds."""
    began = time.monotonic()
    environment = os.environ | {"XDG_CACHE_HOME": cache}
    job = subprocess.Popen([*enter, *command, "--store=none", "--json"], stdout=subprocess.PIPE, env=environment)
    stages = {}
    for event in map(json.loads, job.stdout):
        stages.setdefault(event.get("stage", event["event"]), round(time.monotonic() - began, 1))
        if is_end(event):
            break
    else:
        raise SystemExit(f"it ended with {job.wait()} after {stages}")
    seconds = time.monotonic() - began
    os.kill(job.pid, 9)
    _, _, usage = os.wait4(job.pid, 0)
    print(f"  {seconds:.1f} s, {usage.ru_maxrss * 1.024e-3:.0f} MB at the peak; first events: {stages}", flush=True)
    return seconds


def has_stepped(event):
    return event["event"] == "progress" and max(event["shards"]) > 0


def growth(args, flags):
    are_photos = args.kind == "photos"
    times = []
    for count in (args.count // 10, args.count):
        data = args.folder / (f"photos-{count}" if are_photos else f"rows-{count}.csv")
        if not data.exists():
            (make_photos if are_photos else make_rows)(data, count)
        command = [args.program, "train", f"--data={data}", *flags]
        print(f"{count:,} {args.kind}")
        # Otherwise only the smaller set would lie in the system's cache.
        os.sync()
        Path("/proc/sys/vm/drop_caches").write_text("3")
        with tempfile.TemporaryDirectory(dir=args.folder) as cache, control_group(args.cap) as enter:
            Path(cache, "ffp2p").mkdir(0o700)
            Path(cache, "ffp2p/models").symlink_to(Path.home() / ".cache/ffp2p/models")
            times.append(measure(command, cache, enter, has_stepped if are_photos else lambda it: it["event"] == "eval"))
            if are_photos:
                measure(command, cache, enter, has_stepped)
    print(f"ten times the size takes {times[1] / times[0]:.1f} times as long")


def parquet(args, flags):
    """Reads one table as CSV and as Parquet in turn, until the data are shown."""
    import pyarrow.csv
    import pyarrow.parquet

    files = {kind: args.folder / f"rows-{args.count}.{kind}" for kind in ("csv", "snappy.parquet", "zstd.parquet")}
    if not files["zstd.parquet"].exists():
        make_rows(files["csv"], args.count)
        for codec in ("snappy", "zstd"):
            pyarrow.parquet.write_table(pyarrow.csv.read_csv(files["csv"]), files[f"{codec}.parquet"], compression=codec)
    times = {kind: [] for kind in files}
    for kind, file in list(files.items()) * 5:
        print(kind)
        with tempfile.TemporaryDirectory(dir=args.folder) as cache, control_group(args.cap) as enter:
            command = [args.program, "train", f"--data={file}", *flags]
            times[kind].append(measure(command, cache, enter, lambda event: event["event"] == "warnings"))
    for kind, seconds in times.items():
        print(f"{kind}: {np.median(seconds):.1f} s, {np.median(seconds) / np.median(times['csv']):.2f} times the CSV's")


def caps(args, flags):
    """Raises the cap until the training succeeds. Below that, it has to refuse."""
    megabytes = 70
    while megabytes < args.cap:
        job = subprocess.run(
            ["prlimit", f"--data={megabytes * 10**6}", args.program, "train", "--store=none", *flags],
            capture_output=True,
            text=True,
            check=False,
        )
        if job.returncode == 0:
            return print(f"it trains with {megabytes} MB, and refuses less")
        if job.returncode not in (1, 2):
            raise SystemExit(f"with {megabytes} MB it aborts: {job.stdout[-300:]}{job.stderr[-300:]}")
        megabytes += megabytes // 12
    return print(f"it refuses up to {args.cap} MB: {job.stderr}")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(allow_abbrev=False)
    parser.add_argument("program")
    parser.add_argument("folder", type=Path)
    parser.add_argument("kind", choices=["photos", "rows", "parquet", "caps"])
    parser.add_argument("--count", type=int, default=1_000_000)
    parser.add_argument("--cap", type=int, default=2000, help="in MB")
    arguments, others = parser.parse_known_args()
    arguments.folder.mkdir(exist_ok=True)
    {"caps": caps, "parquet": parquet}.get(arguments.kind, growth)(arguments, others)
