"""Run the last release's scenarios and its manual against today's source. Other arguments go to pytest."""

import argparse
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.releases.catalog import RELEASES, ROOT, check_out, missing_history
from tests.releases.last_scenarios.selection import SLICE_VARIABLE

_SCENARIOS = "tests/conformance/scenarios"


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.releases.last_scenarios", description=__doc__, allow_abbrev=False
    )
    parser.add_argument("--slice", type=int, metavar="NUMBER", help="run only what the gate runs in this slice")
    options, pytest_arguments = parser.parse_known_args()
    if reason := missing_history():
        parser.exit(message=f"The last release's scenarios and manual are skipped: {reason}.\n")
    with tempfile.TemporaryDirectory(prefix="osp-release-") as scratch:
        checkout = check_out(RELEASES[-1], Path(scratch), _SCENARIOS, "tests/docs")
        variables = {
            "RELEASED_SCENARIOS": str(checkout / _SCENARIOS),
            SLICE_VARIABLE: "" if options.slice is None else str(options.slice),
        }
        suites = [Path(__file__).with_name(name) for name in ("manual_suite.py", "suite.py")]
        command = [sys.executable, "-m", "pytest", *suites, *pytest_arguments]
        sys.exit(subprocess.run(command, cwd=ROOT, env=os.environ | variables).returncode)


if __name__ == "__main__":
    main()
