"""How honest the progress of a job is. Run it with an empty cache of features.

    python3 tests/lab/progress.py target/release/ffp2p train --data DIR --tune --store none
"""

import itertools
import json
import subprocess
import sys
import time


def main(command):
    began = time.monotonic()
    reports = []
    with subprocess.Popen([*command, "--json"], stdout=subprocess.PIPE) as job:
        for event in map(json.loads, job.stdout):
            now = time.monotonic() - began
            if "fraction" in event:
                reports.append((now, event))
            elif event["event"] == "done":
                whole = now
    for stage, group in itertools.groupby(reports, lambda report: report[1]["stage"]):
        at, event = next(group)
        print(f"{at:6.1f} s  {stage:12} {event['fraction']:4.0%}, expects {at + event.get('seconds_left', 0):.1f} s")
    percents = itertools.groupby(reports, lambda report: int(100 * report[1]["fraction"]))
    moves = [0, *(next(group)[0] for _, group in percents), whole]
    still = max(later - earlier for earlier, later in itertools.pairwise(moves))
    later = [(whole - at, event.get("seconds_left", 0)) for at, event in reports if at >= whole / 4]
    of_job = max(abs(said - left) for left, said in later) / whole
    ratios = [said / left for left, said in later if left >= whole / 10]
    print(f"{whole:.1f} s in all; the bar stood still for at most {still / whole:.0%} of that")
    print(f"from a quarter on, the estimate was off by at most {of_job:.0%} of the job")
    print(f"until the last tenth, it was {min(ratios):.2f} to {max(ratios):.2f} times the time left")


if __name__ == "__main__":
    main(sys.argv[1:]) if len(sys.argv) > 2 else sys.exit(__doc__)
