"""Bugs are put into a copy of the code, one at a time, and the test that is named for each has to fail.

It is the proof that the rest of the lab sees anything. The tests run in the checkout, on the copy. A bug counts as
caught when its test ran, failed, and says what was expected of it. A test that is skipped, or cannot be collected or
set up, is an error: some need PostgreSQL, redis-server or the agent frameworks.

Cases: one for each bug, then a control run of each named test, which has to pass on the unchanged copy.
"""

import contextlib
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from xml.etree import ElementTree

from tests.lab.bugs import BUGS, Bug, Cases, Node
from tests.lab.harness import Harness, Tally, Violation, main

ROOT = Path(__file__).resolve().parent.parent.parent
SOURCE = ROOT / "src"
NAMED: tuple[Cases | Node, ...] = tuple(dict.fromkeys(bug.caught_by for bug in BUGS))
"""Everything that has to catch something."""
_LIMIT_S = 600.0
"""Long enough for a control run, which does all of its cases, on a busy machine."""
_EXPECTED_HANG_S = 120.0
_CELERY_TIMEOUT_S = 40
"""How long Celery's tests wait for a result, which never comes if a bug has lost the task."""
_TRAVERSABLE = 0o711
"""Under root, PostgreSQL runs as another user, who has to reach its folder inside ours."""
_TOLD = 1_500
_START = """
import os, runpy, sys
import osprotocol
copy, module, *arguments = sys.argv[1:]
if not osprotocol.__file__.startswith(copy + os.sep):
    sys.exit(f"{osprotocol.__file__} is not the copy in {copy}")
sys.path[0], sys.argv = os.getcwd(), [module, *arguments]
runpy.run_module(module, run_name="__main__", alter_sys=True)
"""


@dataclass
class Outcome:
    """What came of running a test.

    Attributes:
        ran: how many tests or cases ran.
        failures: what those say that failed.
        problem: why there is no result; empty when there is one.
        hung: it did not end.
    """

    ran: int
    failures: list[str]
    problem: str = ""
    hung: bool = False


class NotRunError(Exception):
    """A named test gave no verdict on the code. The text says why."""


class Copy:
    """The package in a folder of its own, into which one bug at a time is put."""

    def __init__(self) -> None:
        shared = Path("/dev/shm")
        self._folder = Path(tempfile.mkdtemp(prefix="osp-lab-", dir=shared if shared.is_dir() else None))
        self._folder.chmod(_TRAVERSABLE)
        self.source = self._folder / "src"
        shutil.copytree(SOURCE, self.source, ignore=shutil.ignore_patterns("__pycache__"))

    @contextlib.contextmanager
    def broken(self, bug: Bug) -> Iterator[None]:
        """With the bug inside the block."""
        path = self.source / "osprotocol" / bug.file
        whole = path.read_text(encoding="utf-8")
        made = with_bug(whole, bug)
        path.write_text(made, encoding="utf-8")
        try:
            yield
        finally:
            path.write_text(whole, encoding="utf-8")
            # Python takes compiled code for that of a file by size and second, which may be the same.
            for compiled in path.parent.glob(f"__pycache__/{path.stem}.*.pyc"):
                compiled.unlink()

    def run(self, test: Cases | Node, bug: Bug | None = None) -> Outcome:
        """Run a test on the copy, as it is now. Cases stop at the first that catches `bug`."""
        limit_s = _EXPECTED_HANG_S if bug and bug.hangs else _LIMIT_S
        until = [f"--until={bug.says}"] if bug and isinstance(test, Cases) else []
        with tempfile.TemporaryDirectory(dir=self._folder) as folder:
            Path(folder).chmod(_TRAVERSABLE)
            out, said = Path(folder) / "result", Path(folder) / "said"
            command = [sys.executable, "-c", _START, str(self.source), *test.command(out), *until]
            with said.open("wb") as stream:
                process = subprocess.Popen(
                    command, cwd=ROOT, env=self._environment(Path(folder)), stdout=stream, stderr=stream,
                    start_new_session=True,
                )  # fmt: skip
                try:
                    code: int | None = process.wait(limit_s)
                except subprocess.TimeoutExpired:
                    code = None
                finally:
                    with contextlib.suppress(ProcessLookupError):
                        os.killpg(process.pid, signal.SIGKILL)
                    process.wait()
            told = said.read_text(encoding="utf-8", errors="replace")[-_TOLD:]
            if code is None:
                return Outcome(0, [], f"it did not end in {limit_s:g} s:\n{told}", hung=True)
            return _outcome(test, code, out, told)

    def _environment(self, folder: Path) -> dict[str, str]:
        kept = {name: value for name, value in os.environ.items() if not name.startswith(("PYTEST_", "OSP_"))}
        if binaries := os.environ.get("OSP_POSTGRES_BIN"):
            kept["OSP_POSTGRES_BIN"] = binaries
        kept.setdefault("SCENARIO_PATIENCE_S", str(_CELERY_TIMEOUT_S))
        paths = [str(self.source), *filter(None, [kept.get("PYTHONPATH")])]
        own = {
            "PYTHONPATH": os.pathsep.join(paths),
            "HYPOTHESIS_STORAGE_DIRECTORY": str(folder / "hypothesis"),  # what fails here fails nowhere else
            "TMPDIR": str(folder),
        }
        return kept | own

    def close(self) -> None:
        """Remove the folder."""
        shutil.rmtree(self._folder, ignore_errors=True)


def with_bug(text: str, bug: Bug) -> str:
    """The text of a file with the bug in it.

    Raises:
        Violation: the place is not there, or there are several.
    """
    found = text.count(bug.old)
    if found != 1:
        raise Violation(f"bug {bug.name!r}: its old text is {found} times in {bug.file}; it has to be there once")
    return text.replace(bug.old, bug.new)


def _outcome(test: Cases | Node, code: int, out: Path, told: str) -> Outcome:
    try:
        ran, failures = _of_cases(out) if isinstance(test, Cases) else _of_tests(out)
    except NotRunError as error:
        return Outcome(0, [], f"{error}\n{told}")
    except OSError, ValueError, ElementTree.ParseError:
        return Outcome(0, [], f"it ended with {code} and left no result:\n{told}")
    if code != bool(failures):
        return Outcome(ran, failures, f"it ended with {code}:\n{told}")
    return Outcome(ran, failures)


def _of_cases(out: Path) -> tuple[int, list[str]]:
    share = json.loads(out.read_text(encoding="utf-8"))
    return share["cases"], [failure["what"] for failure in share["failures"]]


def _of_tests(out: Path) -> tuple[int, list[str]]:
    cases = list(ElementTree.parse(out).getroot().iter("testcase"))
    if not cases:
        raise NotRunError("it was not collected")
    for case in cases:
        if (error := case.find("error")) is not None:
            raise NotRunError(f"it could not be collected, set up or torn down: {error.get('message')}")
        if (skip := case.find("skipped")) is not None:
            raise NotRunError(f"it was skipped: {skip.get('message')}")
    failed = [found for case in cases if (found := case.find("failure")) is not None]
    return len(cases), [f"{found.get('message')}\n{found.text}" for found in failed]


_copies: list[Copy] = []


def case(number: int, tally: Tally) -> None:
    """One bug, or one test on the code as it is."""
    if number < len(BUGS):
        _catch(BUGS[number], tally)
    else:
        _hold(NAMED[number - len(BUGS)], tally)


def _catch(bug: Bug, tally: Tally) -> None:
    tally.count("bugs")
    copy = _copies[0]
    with copy.broken(bug):
        outcome = copy.run(bug.caught_by, bug)
    told = f"bug {bug.name!r} ({bug.suffers}) in {bug.file} and its test {bug.caught_by}"
    if outcome.hung and bug.hangs:
        tally.count("caught")
        tally.mark("caught by a hang")
        return
    if outcome.problem:
        raise Violation(f"{told}: {outcome.problem}")
    if not outcome.failures:
        raise Violation(f"{told}: it survives; {outcome.ran} tests or cases hold")
    if not any(re.search(bug.says, failure) for failure in outcome.failures):
        raise Violation(f"{told}: it fails, but does not say {bug.says!r}:\n{outcome.failures[0][-_TOLD:]}")
    tally.count("caught")
    tally.mark("caught by the lab" if isinstance(bug.caught_by, Cases) else "caught by a test")


def _hold(test: Cases | Node, tally: Tally) -> None:
    outcome = _copies[0].run(test)
    if outcome.problem or outcome.failures or not outcome.ran:
        what = outcome.problem or "\n".join(outcome.failures)[-_TOLD:] or "nothing ran"
        raise Violation(f"{test} does not hold on code without a bug: {what}")
    tally.count("tests that hold without a bug")


def _prepare(tally: Tally) -> None:
    _copies.append(Copy())


def _finish(tally: Tally) -> None:
    while _copies:
        _copies.pop().close()


def _all_caught(tally: Tally) -> str | None:
    caught, bugs = tally.counts["caught"], tally.counts["bugs"]
    return None if caught == bugs else f"{bugs - caught} of {bugs} bugs were not caught"


HARNESS = Harness(
    name="mutants",
    title="injected bugs are caught by the tests that are named",
    case=case,
    full=len(BUGS) + len(NAMED),
    small=2,
    share=16,
    quotas={"caught by the lab": 30},
    small_marks=("caught by the lab",),
    prepare=_prepare,
    finish=_finish,
    checks=(_all_caught,),
)

if __name__ == "__main__":
    main(HARNESS)
