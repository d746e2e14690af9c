"""Publishes a run of the lab in docs/lab-report.json: ``python -m tests.lab.publish`` (or ``make publish-lab``).

A run of every harness replaces all published runs. A run of some is added to them, so a rerun hides no failure.
"""

from __future__ import annotations

import argparse
import json
import sys
from pathlib import Path

from tests.lab.guarantees import HARNESSES, REPORT


def publish(report: Path, published: Path = REPORT) -> None:
    """Copy the report of a run into the published file, with paths relative to the checkout or to Python's folder.

    Raises:
        ValueError: the run was scaled down, or its code was not a commit.
    """
    text = report.read_text(encoding="utf-8").replace(f"{REPORT.parents[1]}/", "")
    run = json.loads(text.replace(f'"{sys.base_prefix}/', '"'))  # in tracebacks
    commit, scale = run["facts"]["commit"], run["facts"]["scale"]
    if not commit or commit.endswith("-dirty"):
        raise ValueError("the run measured uncommitted code; commit it and run the lab again")
    if scale < 1:
        raise ValueError(f"the run had --scale {scale:g}; run the lab at full size")
    is_whole = set(run["harnesses"]) == set(HARNESSES)
    runs = [] if is_whole else json.loads(published.read_text(encoding="utf-8"))["runs"]
    if run not in runs:
        runs.append(run)
    published.write_text(json.dumps({"runs": runs}, indent=1) + "\n", encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.lab.publish", description=__doc__)
    parser.add_argument("report", type=Path, help="the report.json of a run")
    report = parser.parse_args().report
    try:
        publish(report)
    except (OSError, ValueError) as error:
        sys.exit(f"cannot publish {report}: {error}")


if __name__ == "__main__":
    main()
