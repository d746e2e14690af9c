"""Runs a program with the framework alone and in a workflow, and compares what the two did."""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any, Self

from tests.agents.suite.lives import Life
from tests.agents.suite.programs import ORIGIN_HEADER, Program, Suite
from tests.agents.suite.provider import Provider
from tests.agents.suite.scripts import Answer, Failure, Prompt

# Read before the tests' own environment, which has no variables of ours.
_KILLS_EVERYWHERE = os.environ.get("OSP_TEST_KILLS") == "all"
_POSTGRES = os.environ.get("OSP_TEST_POSTGRES")
_ROOT = Path(__file__).parents[3]
_FAILED_STEP = re.compile(r"step \S+ failed")

Point = tuple[str, int]
"""Where a life is killed: at a ``request``, an ``effect`` or a ``wait``, and at which one, from 1."""


@dataclass(frozen=True)
class _Act:
    """A request or an effect, and the process and step that made it, as far as they are known."""

    what: Any
    pid: int | None
    step: str

    @classmethod
    def of(cls, what: Any, origin: str) -> _Act:
        pid, _, step = origin.partition(" ")
        return cls(what, int(pid) if pid else None, step)


@dataclass
class _Trial:
    """What a program did, in one life or two."""

    program: Program
    dies_at: Point | None = None
    is_rate_limited: bool = False
    pids: list[int] = field(default_factory=list)
    requests: list[_Act] = field(default_factory=list)
    effects: list[_Act] = field(default_factory=list)
    notes: list[list[str]] = field(default_factory=list)

    def noted(self, kind: str) -> list[str]:
        return [text for one, text in self.notes if one == kind]

    def counted(self, acts: list[_Act]) -> list[Any]:
        """Without what the steps did that were under way at the kill, and so ran again."""
        again = {act.step for act in (*self.requests, *self.effects) if act.step and act.pid in self.pids[1:]}
        found = [act.what for act in acts if not (act.pid == self.pids[0] and act.step in again)]
        return sorted(found, key=json.dumps) if self.program.parallel else found


class _Unreliable(Provider):
    """Answers the first request of a trial with a 429, and kills its process during another."""

    def __init__(self) -> None:
        super().__init__()
        self.lock = threading.Lock()
        self.trial: _Trial

    def normalize(self, body: str) -> str:
        return self.trial.program.normalize(body)

    def answer(self, prompt: Prompt, headers: Mapping[str, str]) -> Answer | None:
        with self.lock:
            trial, act = self.trial, _Act.of(prompt.body, headers.get(ORIGIN_HEADER, ""))
            if act.pid not in (None, *trial.pids[-1:]):
                return None  # of a life that is over
            if trial.is_rate_limited:
                trial.is_rate_limited = False
                retries = "true" if trial.program.client_retries else "false"
                return Failure(429, {"retry-after-ms": "1", "x-should-retry": retries}, "Too many requests.")
            if trial.dies_at == ("request", len(trial.requests) + 1):
                trial.dies_at = None
                os.killpg(trial.pids[-1], signal.SIGKILL)
                return None
            trial.requests.append(act)
        return trial.program.script(prompt)


class Runner:
    """Checks the programs of a suite, while its ``with`` block runs."""

    def __init__(self, suite: Suite) -> None:
        self._suite = suite

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            root = stack.enter_context(tempfile.TemporaryDirectory())
            self._folder = Path(root, "trial")
            self._provider = stack.enter_context(_Unreliable())
            paths = os.pathsep.join(filter(None, (str(_ROOT), os.environ.get("PYTHONPATH"))))
            inherited = {name: value for name, value in os.environ.items() if not name.startswith(("OSP_", "SSL_"))}
            # No client needs certificates here, and loading them takes longer than a program.
            environment = inherited | self._provider.environment | {"PYTHONPATH": paths, "SSL_CERT_DIR": root}
            command = [sys.executable, "-m", "tests.agents.suite.lives", self._suite.module]
            self._process = stack.enter_context(
                subprocess.Popen(command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            )
            stack.callback(self._process.kill)
            self._try(_Trial(self._suite.programs[0]), is_durable=True, warms_up=True)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *raised: object) -> None:
        self._stack.close()

    def check(self, program: Program) -> None:
        """In a workflow, the program does what it does with the framework alone, or what it declares."""
        alone = self._try(_Trial(program), is_durable=False)
        if program.expected is not None:
            assert alone.noted("output") == [repr(program.expected)]
        if program.rejected is not None:
            errors = self._try(_Trial(program), is_durable=True).noted("error")
            assert errors, "it was not rejected"
            assert program.rejected in errors[0], errors[0]
        elif program.warns is not None:
            durable = self._try(_Trial(program), is_durable=True)
            _compare_outputs(alone, durable)
            assert sum(program.warns in one for one in durable.noted("warning")) == 1, durable.noted("warning")
        else:
            warnings = []
            for point in self._points(alone):
                try:
                    durable = self._try(_Trial(program, point, is_rate_limited=True), is_durable=True)
                    _compare(alone, durable)
                except AssertionError as error:
                    error.add_note(f"It was killed at {point[0]} {point[1]}.")
                    raise
                warnings += durable.noted("warning")
            assert program.notes is None or any(program.notes in one for one in warnings), "it did not warn"

    def _points(self, alone: _Trial) -> list[Point]:
        """By default, the one that leaves the most to replay."""
        requests = [("request", number + 1) for number in range(len(alone.requests))]
        effects = [("effect", number + 1) for number in range(sum(act.pid in alone.pids for act in alone.effects))]
        if not _KILLS_EVERYWHERE:
            return (requests or effects or [("wait", 1)])[-1:]
        waits = self._try(_Trial(alone.program), is_durable=True).noted("wait")
        return [*requests, *effects, *(("wait", number + 1) for number in range(len(waits)))]

    def _try(self, trial: _Trial, *, is_durable: bool, warms_up: bool = False) -> _Trial:
        shutil.rmtree(self._folder, ignore_errors=True)
        (self._folder / "work").mkdir(parents=True)
        name, folder, point = str(trial.program), str(self._folder), trial.dies_at
        with self._database(is_durable) as database:
            status = self._live(trial, Life(name, folder, database, point, warms_up))
            was_killed = status == signal.SIGKILL
            if was_killed:
                status = self._live(trial, Life(name, folder, database))
        trial.notes = [json.loads(line) for line in self._lines("notes")]
        trial.effects = [_Act.of(*line.partition("\t")[::2]) for line in self._lines("effects")]
        assert status == 0, "\n".join(trial.noted("crash")) or f"a life ended with status {status}"
        assert was_killed == (point is not None), "\n".join(trial.noted("error")) or f"it never came to {point}"
        return trial

    @contextmanager
    def _database(self, is_durable: bool) -> Iterator[str | None]:
        if is_durable and _POSTGRES is not None:
            from tests.postgres.harness import empty_databases  # needs psycopg

            with empty_databases(_POSTGRES)() as url:
                yield url
        else:
            yield str(self._folder / "runs.db") if is_durable else None

    def _live(self, trial: _Trial, life: Life) -> int:
        orders, replies = self._process.stdin, self._process.stdout
        with self._provider.lock:  # no request is answered before its process is known
            self._provider.trial = trial
            orders.write(json.dumps(asdict(life)) + "\n")
            orders.flush()
            pid = replies.readline()
            assert pid, "the process of the programs has ended; see its output"
            trial.pids.append(int(pid))
        try:
            return int(replies.readline())
        except BaseException:
            with suppress(ProcessLookupError):
                os.killpg(int(pid), signal.SIGKILL)  # Ctrl-C does not reach its session
            raise

    def _lines(self, name: str) -> list[str]:
        path = self._folder / name
        return path.read_text(encoding="utf-8").splitlines() if path.exists() else []


def _compare_outputs(alone: _Trial, durable: _Trial) -> None:
    assert not durable.noted("error"), durable.noted("error")[0]
    outputs = durable.noted("output")
    assert len(outputs) > 1, "it was not replayed"
    for output in outputs:
        assert output == alone.noted("output")[0]


def _compare(alone: _Trial, durable: _Trial) -> None:
    _compare_outputs(alone, durable)
    assert durable.counted(durable.effects) == alone.counted(alone.effects)
    assert durable.counted(durable.requests) == alone.counted(alone.requests)
    asks = alone.program.asks
    assert sorted(durable.noted("asked")) == sorted(alone.noted("asked") if asks is None else asks)
    warnings, notes = [one for one in durable.noted("warning") if not _FAILED_STEP.match(one)], alone.program.notes
    warnings = [one for one in warnings if "has blocked the event loop" not in one]  # a busy machine causes that too
    assert [one for one in warnings if notes is None or notes not in one] == []
