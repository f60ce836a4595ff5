"""How honest the progress of a job is. Run it with an empty cache of features.

    python3 tests/lab/progress.py target/release/ffp2p train --data DIR --tune --store none
    python3 tests/lab/progress.py target/release/ffp2p page DIR    # adds the project "progress", and presses Train
"""

import itertools
import json
import re
import subprocess
import sys
import time
import urllib.request


def command_events(command):
    """Each event with its time. The job ends with the last `done`."""
    began = time.monotonic()
    with subprocess.Popen([*command, "--json"], stdout=subprocess.PIPE) as job:
        for line in job.stdout:
            yield time.monotonic() - began, json.loads(line)


def page_events(program, folder):
    subprocess.run([program, "projects", "add", "progress", folder], check=True, stdout=subprocess.DEVNULL)
    with subprocess.Popen([program, "open", "--no-browser", "--no-mdns"], stdout=subprocess.PIPE, text=True) as server:
        origin, token = re.search(r"(http://[^/]+)/.*token=(\w+)", server.stdout.readline()).groups()

        def ask(**action):
            body = json.dumps({"project": "progress", **action}).encode()
            with urllib.request.urlopen(urllib.request.Request(f"{origin}/do", body, {"x-ffp2p-token": token})) as response:
                return json.load(response)

        try:
            print(f"before the start, the page expects {ask(estimate={})['seconds']:.1f} s")
            began = time.monotonic()
            ask(change={"train": {"afresh": True}})
            answer = {"next": 0, "process": {"phase": "training"}}
            while answer["process"] == {"phase": "training"}:
                time.sleep(0.1)
                answer = ask(events={"from": answer["next"]})
                for line in answer["lines"].splitlines():
                    yield time.monotonic() - began, json.loads(line)
            yield time.monotonic() - began, {"event": "done"}
        finally:
            server.terminate()


def main(program, command, *flags):
    events = list(page_events(program, *flags) if command == "page" else command_events([program, command, *flags]))
    reports = [(at, event) for at, event in events if "fraction" in event]
    whole = max(at for at, event in events if event["event"] == "done")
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
    main(*sys.argv[1:]) if len(sys.argv) > 2 else sys.exit(__doc__)
