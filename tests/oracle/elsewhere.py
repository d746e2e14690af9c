"""Workers in other processes, each with its own hash seed, so that sets have another order on replay."""

import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from pydantic import TypeAdapter

from tests.oracle.cases import Case
from tests.oracle.driver import History, Work, work

_ROOT = Path(__file__).resolve().parent.parent.parent
_HASH_SEEDS = ("1", "2")
_QUESTION = TypeAdapter(tuple[Case, str, History])
_ANSWER = TypeAdapter(History)


@contextmanager
def other_processes() -> Iterator[Work]:
    """Like `work`, but the workers of a case take turns in two processes."""
    with ExitStack() as stack:
        processes = [
            stack.enter_context(
                subprocess.Popen(
                    [sys.executable, "-m", __name__],
                    cwd=_ROOT,
                    env={**os.environ, "PYTHONHASHSEED": seed},
                    stdin=subprocess.PIPE,
                    stdout=subprocess.PIPE,
                )
            )
            for seed in _HASH_SEEDS
        ]

        def work_there(case: Case, database: str, history: History) -> History:
            process = processes[history.workers % len(processes)]
            assert process.stdin is not None
            assert process.stdout is not None
            process.stdin.write(_QUESTION.dump_json((case, database, history)) + b"\n")
            process.stdin.flush()
            answer = process.stdout.readline()
            assert answer, f"the worker's process ended with {process.wait()} in this case:\n{case}"
            return _ANSWER.validate_json(answer)

        yield work_there


if __name__ == "__main__":
    for line in sys.stdin.buffer:
        sys.stdout.buffer.write(_ANSWER.dump_json(work(*_QUESTION.validate_json(line))) + b"\n")
        sys.stdout.buffer.flush()
