"""How fast `predict` answers a folder of photos, each time with an empty journal.

    predict.py PROGRAM room MODEL PHOTOS --weights DIR --shares 0.5,0.25 [--mbit 3] [--alone SECONDS]
    predict.py PROGRAM rival MODEL PHOTOS --weights DIR [--threads 1]
    predict.py PROGRAM scale
    predict.py PROGRAM labels [--counts 10000,100000]

room   From Enter to the CSV, with warm helpers, on the machines of stopwatch.py.
rival  `predict` against `transformers`, in alternating runs, for a model on SigLIP. Its imports are not timed.
scale  Time and memory for 20,000 and 200,000 generated photos, with a small model of pixels.
labels Memory for small pictures and a model of 1,000 labels: with `--out`, again from the journal, and with `--json`.
       Only a model of classes can `--sort`, so one of 1,000 classes does that. It fails beyond 500 MB.

DIR is the folder `models` of a cache that has the model's network.
"""

import argparse
import csv
import os
import random
import statistics
import subprocess
import tempfile
import time
from pathlib import Path
from typing import NamedTuple

from stopwatch import Machine, isolate

SIGLIP = "google/siglip-base-patch16-224"
BATCH = 8
TURNS = 3
LABELS = 1000
MAX_MEGABYTES = 500


class Usage(NamedTuple):
    seconds: float
    cpu_seconds: float
    megabytes: float


def run(options, *words, kept_cache: Path | None = None) -> Usage:
    with tempfile.TemporaryDirectory() as cache:
        if options.weights:
            Path(cache, "ffp2p").mkdir()
            Path(cache, "ffp2p/models").symlink_to(options.weights.resolve())
        began = time.monotonic()
        process = subprocess.Popen([options.program, *words], env=os.environ | {"XDG_CACHE_HOME": str(kept_cache or cache)},
                                   stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        _, status, usage = os.wait4(process.pid, 0)
        if status:
            raise SystemExit(f"{words} failed")
        return Usage(time.monotonic() - began, usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6)


def room(options, folder: Path) -> None:
    shares = [float(share) for share in options.shares.split(",")]
    network = ["--no-mdns", "--listen", "127.0.0.1:0", "--rendezvous", folder / "meet"]
    predict = ["predict", options.model, options.photos, "--out"]
    machines = [Machine(folder / f"machine{at}", share, options.weights) for at, share in enumerate(shares)]
    first, *helpers = machines
    try:
        for helper in helpers:
            helper.start([options.program, "join", "--wait", *network])
        first.start([options.program, *predict, folder / "shared.csv", "--share-photos", *network])
        first.reader.join()
        together = time.monotonic() - first.began
        print("busy:", *(f"{machine.processor_seconds() / machine.share / together:.2f}" for machine in machines))
    finally:
        for machine in machines:
            machine.stop()
    shared = (folder / "shared.csv").read_bytes()
    alone = options.alone or run(options, *predict, folder / "alone.csv", "--threads=1").cpu_seconds
    if not options.alone and (folder / "alone.csv").read_bytes() != shared:
        raise SystemExit("one machine gives other answers")
    print(f"speed-up {alone / shares[0] / together:.2f}: {together:.0f} s against {alone / shares[0]:.0f},",
          f"which are {alone:.0f} s of CPU time")


def by_transformers(options, out: Path) -> float:
    import torch
    from PIL import Image
    from transformers import AutoImageProcessor, SiglipForImageClassification

    torch.set_num_threads(options.threads)
    began = time.monotonic()
    processor = AutoImageProcessor.from_pretrained(SIGLIP)
    network = SiglipForImageClassification.from_pretrained(SIGLIP).eval()
    paths = sorted(options.photos.rglob("*.jpg"))
    with out.open("w") as file, torch.inference_mode():
        for start in range(0, len(paths), BATCH):
            batch = paths[start:start + BATCH]
            pixels = processor([Image.open(path).convert("RGB") for path in batch], return_tensors="pt")
            confidences, labels = network(**pixels).logits.softmax(1).max(1)
            csv.writer(file).writerows(zip(batch, labels.tolist(), confidences.tolist()))
    return time.monotonic() - began


def rival(options, folder: Path) -> None:
    ratios = []
    for _ in range(TURNS):
        own = run(options, "predict", options.model, options.photos, f"--threads={options.threads}",
                  "--out", folder / "fast.csv").seconds
        other = by_transformers(options, folder / "rival.csv")
        print(f"{own:.1f} s against {other:.1f}", flush=True)
        ratios.append(other / own)
    print(f"{statistics.median(ratios):.2f} times as fast ({min(ratios):.2f} to {max(ratios):.2f})")


def scale(options, folder: Path) -> None:
    model = folder / "model"
    run(options, "train", "--data=digits:500+100", "--layers=784,32", "--epochs=1", "--store=none", "--out", model)
    noise = random.Random(1)
    for count in 20_000, 200_000:
        for at in range(count):
            path = folder / f"{count}/{at // 1000}/{at}.pgm"
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(b"P5 48 48 255\n" + noise.randbytes(48 * 48))
        usage = run(options, "predict", model, folder / str(count), "--out", folder / "answers.csv")
        print(f"{count} photos: {usage.seconds:.1f} s, {usage.cpu_seconds:.1f} s of CPU time, {usage.megabytes:.0f} MB")


def write_pictures(folder: Path, count: int) -> list[str]:
    noise = random.Random(count)
    names = [f"{at // 1000}/{at}.pgm" for at in range(count)]
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(b"P5 16 16 255\n" + noise.randbytes(16 * 16))
    return names


def train_on_tags(options, folder: Path, task: str, tags_each: int) -> Path:
    pictures = folder / task
    with_tags = [[name, ";".join(f"tag{(at + 37 * more) % LABELS}" for more in range(tags_each))]
                 for at, name in enumerate(write_pictures(pictures, 5 * LABELS))]
    with (pictures / "labels.csv").open("w", newline="") as file:
        csv.writer(file).writerows([["file", "tags"], *with_tags])
    model = folder / f"{task}.safetensors"
    run(options, "train", "--data", pictures, "--target=tags", f"--task={task}", "--features=none", "--image-size=16",
        "--layers=256,32", "--epochs=1", "--store=none", "--out", model)
    return model


def labels(options, folder: Path) -> None:
    of_labels = train_on_tags(options, folder, "multilabel", 4)
    of_classes = train_on_tags(options, folder, "classification", 1)
    most = 0.0
    for count in map(int, options.counts.split(",")):
        with tempfile.TemporaryDirectory(dir=folder) as name:
            work = Path(name)
            write_pictures(work / "pictures", count)
            out = work / "answers.csv"
            for case, model, flags, cache in [
                ("--out", of_labels, [], work / "cache"),
                ("--out from the journal", of_labels, [], work / "cache"),
                ("--out --json", of_labels, ["--json"], work / "cache"),
                ("--out --sort --top 256", of_classes, ["--sort", work / "sorted", "--top=256"], None),
            ]:
                out.unlink(missing_ok=True)
                usage = run(options, "predict", model, work / "pictures", "--out", out, *flags, kept_cache=cache)
                with out.open() as file:
                    if sum(1 for _ in file) != count + 1:
                        raise SystemExit(f"{case} has lost rows")
                print(f"{count} pictures, {case}: {usage.megabytes:.0f} MB, {usage.seconds:.1f} s", flush=True)
                most = max(most, usage.megabytes)
    if most > MAX_MEGABYTES:
        raise SystemExit(f"{most:.0f} MB are more than {MAX_MEGABYTES}")


def main() -> None:
    benchmarks = {"room": room, "rival": rival, "scale": scale, "labels": labels}
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("program")
    parser.add_argument("benchmark", choices=benchmarks)
    parser.add_argument("model", nargs="?")
    parser.add_argument("photos", nargs="?", type=Path)
    parser.add_argument("--weights", type=Path)
    parser.add_argument("--shares")
    parser.add_argument("--mbit", type=float)
    parser.add_argument("--alone", type=float, help="the CPU time of one machine, from an earlier run")
    parser.add_argument("--counts", default="10000,100000")
    parser.add_argument("--threads", type=int, default=1)
    options = parser.parse_args()
    if options.benchmark == "room":
        isolate(options.mbit)
    with tempfile.TemporaryDirectory() as folder:
        benchmarks[options.benchmark](options, Path(folder))


if __name__ == "__main__":
    main()
