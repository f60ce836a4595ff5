"""The recording in the documentation: `ffp2p up` in a terminal, with one node killed on the way, as an SVG that moves.

Rule: what is drawn are the command and the last lines of the screen of a real run, each for as long as it stood there,
in a shorter time. Who cannot show movement shows the end.

    pip install pyte
    python3 tests/lab/picture.py --kill 40 target/release/ffp2p docs/up.svg -- --objective softmax --branches 4
"""

import argparse
import fcntl
import os
import pty
import re
import select
import signal
import struct
import subprocess
import tempfile
import termios
import time
from xml.sax.saxutils import escape

import pyte

COLUMNS, LINES = 80, 40
# Sizes of the picture, in its units: of a character at most, and of a line.
WIDTH, HEIGHT, MARGIN = 8.43, 20, 20
COLOURS = [(r"^\$|Finished", "#8bd5a0"), (r"[━─]", "#8ab4f8"), (r"silent|Recovered", "#f28b82"), (r"^ {0,9}[A-Z]", "#d7dde8")]
# The recording's length, and how long its end stands, in seconds; and its frames at most.
LENGTH, END, FRAMES = 16, 5, 48


def record(command, kill):
    """What stood on the screen, as (seconds, lines). A node is killed once `kill` percent of the run are done."""
    show = pyte.Screen(COLUMNS, LINES)
    stream = pyte.ByteStream(show)
    child, terminal = pty.fork()
    if child == 0:
        os.environ.update(COLUMNS=str(COLUMNS), LINES=str(LINES), TERM="xterm-256color")
        os.execvp(command[0], command)
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", LINES, COLUMNS, 0, 0))
    frames, started, is_killed = [], time.monotonic(), False
    while True:
        try:
            if select.select([terminal], [], [], 1)[0]:
                stream.feed(os.read(terminal, 65536))
        except OSError:
            break
        # Where this run is kept is nobody's business.
        lines = [line.rstrip() for line in show.display if line.strip() and not line.startswith("kept in")]
        if not frames or frames[-1][1] != lines:
            frames.append((time.monotonic() - started, lines))
        done = [int(found[1]) for found in (re.search(r"[━─] +(\d+) %", line) for line in lines) if found]
        if not is_killed and done and done[-1] >= kill:
            nodes = subprocess.run(["pgrep", "-P", str(child)], capture_output=True, text=True).stdout.split()
            os.kill(int(nodes[1]), signal.SIGKILL)
            is_killed = True
    os.waitpid(child, 0)
    return frames


def thinned(frames, last):
    """At most `FRAMES` of them, at equal distances, with the last lines of each."""
    end = frames[-1][0]
    kept = []
    for number in range(FRAMES + 1):
        at = end * number / FRAMES
        lines = [lines for time, lines in frames if time <= at] or [frames[0][1]]
        kept.append(lines[-1][-last:])
    return kept


def texts(frames, typed):
    """Each line, from the frame in which it came to its place to that in which it went."""
    total = LENGTH + END
    moment = lambda frame: 1 if frame == len(frames) else round(frame * LENGTH / (len(frames) - 1) / total, 4)
    for row in range(max(map(len, frames))):
        begin = 0
        for at in range(1, len(frames) + 1):
            text = lambda frame: frames[frame][row] if row < len(frames[frame]) else ""
            if at < len(frames) and text(at) == text(begin):
                continue
            if text(begin):
                times = [(0, "hidden"), (moment(begin), "visible"), (moment(at), "hidden")]
                times = times[1:] if begin == 0 else times
                times = times[:-1] if at == len(frames) else times
                yield row + 1, text(begin), times, at == len(frames)
            begin = at
    yield 0, typed, [(0, "visible")], True


def svg(frames, typed):
    rows = list(texts(frames, typed))
    width = round(max(len(text) for _, text, _, _ in rows) * WIDTH) + 2 * MARGIN
    height = HEIGHT * (max(row for row, _, _, _ in rows) + 1) + 2 * MARGIN
    colour = lambda line: next((it for form, it in COLOURS if re.search(form, line)), "#7f8ea3")
    drawn = []
    for row, text, times, stays in rows:
        moves, hidden = "", "" if stays else 'visibility="hidden" '
        if len(times) > 1:
            moves = (
                f'<animate attributeName="visibility" calcMode="discrete" dur="{LENGTH + END}s" repeatCount="indefinite" '
                f'values="{";".join(value for _, value in times)}" keyTimes="{";".join(str(at) for at, _ in times)}"/>'
            )
        drawn.append(
            f'<text x="{MARGIN}" y="{MARGIN + HEIGHT * row + 14}" fill="{colour(text)}" '
            f'{hidden}textLength="{round(len(text) * WIDTH)}" '
            f'lengthAdjust="spacingAndGlyphs">{escape(text).replace(" ", chr(160))}{moves}</text>'
        )
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" viewBox="0 0 {width} {height}" '
            'role="img" aria-label="ffp2p up: four nodes train branches of each chapter; one is killed, the others go on">',
            '<rect width="100%" height="100%" rx="8" fill="#11151c"/>',
            '<g font-family="ui-monospace, SFMono-Regular, Menlo, Consolas, DejaVu Sans Mono, monospace" font-size="14">',
            *drawn,
            "</g>",
            "</svg>\n",
        ]
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("program")
    parser.add_argument("out")
    parser.add_argument("--kill", type=int, default=40, help="percent of the run after which a node is killed")
    parser.add_argument("--last", type=int, default=13, help="lines of the screen")
    parser.add_argument("flags", nargs="*", help="of ffp2p up")
    args = parser.parse_args()
    program, out = os.path.abspath(args.program), os.path.abspath(args.out)
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        own = ["--node-name=lab", "--no-mdns", "--dashboard=none", f"--store={folder}/store", f"--rendezvous={folder}/meet"]
        frames = record([program, "up", *args.flags, *own], args.kill)
    typed = " ".join(["$ ffp2p up --node-name lab", *args.flags])
    with open(out, "w", encoding="utf-8") as file:
        file.write(svg(thinned(frames, args.last), typed))


if __name__ == "__main__":
    main()
