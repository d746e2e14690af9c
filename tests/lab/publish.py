"""Publishes a run of the lab in docgen/lab-report.json: ``python -m tests.lab.publish`` (or ``make publish-lab``).

A result replaces the earlier ones of its harness. One that failed stays until ``--fixed`` names the harness, so a lucky
rerun hides no failure.
"""

import argparse
import json
import sys
from collections.abc import Collection
from pathlib import Path

from tests.lab.guarantees import HARNESSES, REPORT


def publish(report: Path, published: Path = REPORT, *, fixed: Collection[str] = ()) -> None:
    """Copy the report of a run into the published file, with paths relative to the checkout or to Python's folder.

    Raises:
        ValueError: the run's code was not a commit.
    """
    text = report.read_text(encoding="utf-8").replace(f"{REPORT.parents[1]}/", "")
    run = json.loads(text.replace(f'"{sys.base_prefix}/', '"'))  # in tracebacks
    commit = run["facts"]["commit"]
    if not commit or commit.endswith("-dirty"):
        raise ValueError("the run measured uncommitted code; commit it and run the lab again")
    runs = [one for one in json.loads(published.read_text(encoding="utf-8"))["runs"] if one != run]
    for earlier in runs:
        for name in earlier["harnesses"].keys() & run["harnesses"].keys():
            is_fixed = name in fixed and earlier["facts"]["commit"] != commit
            if is_fixed or not earlier["harnesses"][name]["problems"]:
                del earlier["harnesses"][name]
    runs = [one for one in [*runs, run] if one["harnesses"]]
    published.write_text(json.dumps({"runs": runs}, indent=1) + "\n", encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.lab.publish", description=__doc__)
    parser.add_argument("report", type=Path, help="the report.json of a run")
    parser.add_argument("--fixed", nargs="+", choices=HARNESSES, default=[], help="harnesses whose failures are fixed")
    options = parser.parse_args()
    try:
        publish(options.report, fixed=options.fixed)
    except (OSError, ValueError) as error:
        sys.exit(f"cannot publish {options.report}: {error}")


if __name__ == "__main__":
    main()
