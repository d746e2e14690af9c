"""The commands behind `make gate`, `make test-full` and `make next-slice`."""

import argparse
import sys

from tests.files import ROOT
from tests.gate.listing import CollectionError
from tests.gate.rotation import FILE, NoHistoryError, advance, changed_files, current_slice
from tests.gate.runner import run_stages
from tests.gate.stages import STAGES, UnknownAreaError, stages_of_area, stages_of_gate

_RECORDS = ROOT / ".gate"


def gate(_: argparse.Namespace) -> bool:
    current = current_slice()
    try:
        changed = changed_files()
        scope = (
            f"Slice {current.number}, with {len(changed)} files changed since {current.since[:8]}. If your issue began "
            "after a later commit, run: make next-slice SINCE=COMMIT"
        )
    except NoHistoryError as error:
        changed = frozenset()
        scope = f"Slice {current.number}, without the changed test files: {error}."
    print(scope)
    has_passed = run_stages(stages_of_gate(current.number, changed), _RECORDS / "gate.json")
    print(scope)
    return has_passed


def full(options: argparse.Namespace) -> bool:
    stages = stages_of_area(options.area) if options.area else STAGES
    has_passed = run_stages(stages, _RECORDS / f"full-{options.area or 'all'}.json", resume=options.resume)
    if not has_passed:
        print("Add RESUME=1 to skip the stages that have passed.")
    return has_passed


def next_slice(options: argparse.Namespace) -> bool:
    following = advance(options.since)
    print(f"The gate runs slice {following.number}, and the tests changed since {following.since[:8]}. Commit {FILE}.")
    return True


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.gate", description=__doc__)
    commands = parser.add_subparsers(required=True)
    commands.add_parser("gate").set_defaults(command=gate)
    of_full = commands.add_parser("full")
    of_full.add_argument("--area", help="a folder of tests")
    of_full.add_argument("--resume", action="store_true", help="skip the stages that passed in the last run")
    of_full.set_defaults(command=full)
    of_next = commands.add_parser("next-slice")
    of_next.add_argument("since", help="the last commit before the issue")
    of_next.set_defaults(command=next_slice)
    options = parser.parse_args()
    try:
        sys.exit(0 if options.command(options) else 1)
    except (CollectionError, NoHistoryError, UnknownAreaError) as error:
        sys.exit(str(error))
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
