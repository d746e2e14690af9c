"""Compare osprotocol with alternatives, measure how it scales, and print the tables of docs/performance.md."""

import argparse
import json
import signal
import sys
import tempfile
from datetime import UTC, datetime
from pathlib import Path

sys.path.insert(1, str(Path(__file__).resolve().parent.parent))

from suite import (
    bridge_part,
    deployed_part,
    headline,
    large_part,
    limits_part,
    machine,
    page,
    queues_part,
    release_part,
    shapes_part,
    sqlite_part,
    tasks_part,
)
from suite.part import Plan
from suite.places import DATA, PAGE, WORK

PARTS = {
    "tasks": tasks_part,
    "deployed": deployed_part,
    "large": large_part,
    "release": release_part,
    "bridge": bridge_part,
    "queues": queues_part,
    "shapes": shapes_part,
    "sqlite": sqlite_part,
    "limits": limits_part,
}
UNPUBLISHED = ("release",)
"""The parts that are only printed. The manual describes today's release alone."""
ROUNDS = {"full": 3, "quick": 1}


def main() -> int:
    """Run the benchmark; 1 if any measurement failed."""
    options = _options()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    scale = "quick" if options.quick else "full"
    tempfile.tempdir = str(options.dir)
    WORK.mkdir(exist_ok=True)
    has_failures = False
    for name in options.parts:
        hardware, began = machine.describe(options.dir), datetime.now(UTC)
        with tempfile.TemporaryDirectory() as folder:
            plan = Plan(scale, options.rounds or ROUNDS[scale], Path(folder), frozenset(options.only))
            section = PARTS[name].measure(plan)
        rounds = "One round" if plan.rounds == 1 else f"Medians of {plan.rounds} rounds"
        sizes = " at the small sizes of `--quick`" if options.quick else ""
        facts = f"{rounds}{sizes}, {page.provenance(began)}"
        full_facts = f"{facts}. {hardware}."
        print(f"## {name}\n\n{full_facts}\n\n{section.text}\n", flush=True)
        print("".join(f"Missed target: {one}\n" for one in section.missed), flush=True)
        samples = {"facts": full_facts, "rounds": section.values}
        (WORK / f"{name}.json").write_text(json.dumps(samples, indent=2) + "\n")
        if options.write and name not in UNPUBLISHED:
            page.publish(PAGE, name, title=PARTS[name].TITLE, facts=facts, machine=hardware, tables=section.text)
            headline.write()
        has_failures |= section.has_failures
    return int(has_failures)


def _options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    names = [name for part in PARTS.values() for name in part.NAMES]
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS))
    parser.add_argument("--quick", action="store_true", help="one round at small sizes")
    parser.add_argument("--rounds", type=int, metavar="N", help="3, or 1 with --quick")
    parser.add_argument("--dir", type=Path, metavar="DIRECTORY", help="where the databases are, on a disk")
    either = parser.add_mutually_exclusive_group()
    either.add_argument("--only", nargs="+", choices=names, default=[], metavar="NAME", help=f"of {', '.join(names)}")
    either.add_argument("--write", action="store_true", help="replace these parts' tables in the documents")
    options = parser.parse_args()
    if options.rounds is not None and options.rounds < 1:
        parser.error("--rounds must be at least 1")
    if options.only:
        options.parts = [name for name in options.parts if set(PARTS[name].NAMES) & set(options.only)]
        if not options.parts:
            parser.error("these --parts have nothing that --only names")
    temporary = Path(tempfile.gettempdir())
    options.dir = (options.dir or (DATA if _is_in_memory(temporary) else temporary)).resolve()
    options.dir.mkdir(parents=True, exist_ok=True)
    if _is_in_memory(options.dir):
        parser.error(f"{options.dir} is in memory only, where a sync costs nothing: name a --dir on a disk")
    return options


def _is_in_memory(directory: Path) -> bool:
    return machine.file_system(directory) in machine.MEMORY_ONLY


if __name__ == "__main__":
    sys.exit(main())
