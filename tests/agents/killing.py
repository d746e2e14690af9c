"""Kills a program with SIGKILL at each of its commits, and lets another process finish its run.

``python -m tests.agents.killing PROGRAM`` prints what happened. A program is a module with ``async def main()``, which
starts one run, answers its requests and returns its result. It notes each effect of a step with `effect`. Programs are
imported once, run once, and forked for each life: frameworks take long to import, and to do something the first time.
"""

import asyncio
import json
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib import import_module
from itertools import count
from pathlib import Path
from typing import Any

import apsw

from osprotocol import current_step
from osprotocol._sqlite.store import SqliteStore
from osprotocol._store.operations import Operation
from tests.patience import PATIENCE_S

DATABASE, EFFECTS, RESULT = Path("runs.db"), Path("effects.txt"), Path("result.json")
_ENDED = "SELECT position FROM journal WHERE type IN ('step.completed', 'step.failed')"


def effect(label: str) -> None:
    """Note that the running step has its effect now."""
    with EFFECTS.open("a") as file:
        file.write(f"{label} {current_step().idempotency_key}\n")


def effects() -> list[tuple[str, str]]:
    """What had an effect, with the idempotency key of its step, oldest first."""
    lines = EFFECTS.read_text().splitlines() if EFFECTS.exists() else []
    return [(label, key) for label, key in (line.rsplit(" ", 1) for line in lines)]


def lives_of(program: str) -> list[dict[str, Any]]:
    """Kill a program before and after each of its commits. Gives for each death what the lives around it did."""
    done = subprocess.run(
        [sys.executable, "-m", "tests.agents.killing", program],
        capture_output=True, text=True, check=False, timeout=PATIENCE_S,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    found: list[dict[str, Any]] = json.loads(done.stdout.splitlines()[-1])
    return found


def _die_at(number: int, after: bool) -> None:
    commits = count(1)
    commit = SqliteStore.commit

    def mortal(self: SqliteStore, operations: list[Operation]) -> Any:
        is_last = next(commits) == number
        if is_last and not after:
            os.kill(os.getpid(), signal.SIGKILL)
        group = commit(self, operations)
        if is_last:
            os.kill(os.getpid(), signal.SIGKILL)
        return group

    SqliteStore.commit = mortal  # type: ignore[method-assign]
    SqliteStore.begin_at_once = lambda self, operations: True  # type: ignore[method-assign]


def _in_child(function: Callable[[], None]) -> bool:
    """Run a function in a process of its own. Tells whether it lived to its end."""
    child = os.fork()
    if child == 0:
        code = 1
        try:
            function()
            code = 0
        except BaseException:
            sys.excepthook(*sys.exc_info())
        finally:
            sys.stderr.flush()
            os._exit(code)
    status = os.waitpid(child, 0)[1]
    if status not in (0, signal.SIGKILL):
        raise SystemExit(f"a life ended with status {status}")
    return status == 0


def _write_ended() -> None:
    connection = apsw.Connection(str(DATABASE))
    exists = connection.execute("SELECT 1 FROM sqlite_schema WHERE name = 'journal'").fetchone()
    ended = [str(position) for (position,) in connection.execute(_ENDED)] if exists else []
    Path("ended.json").write_text(json.dumps(ended))


def _lives(program: Any, number: int, after: bool) -> dict[str, Any] | None:
    """A life that dies at a commit, and one that finishes. None if the program has fewer commits."""

    def live() -> None:
        RESULT.write_text(json.dumps(asyncio.run(program.main())))

    def die() -> None:
        _die_at(number, after)
        live()

    if _in_child(die):
        return None
    before = effects()
    _in_child(_write_ended)
    _in_child(live)
    ended = json.loads(Path("ended.json").read_text())
    death = f"{'after' if after else 'before'} commit {number}"
    found = {"death": death, "before": before, "ended": ended, "result": json.loads(RESULT.read_text())}
    return {**found, "afterwards": effects()[len(before) :]}


@contextmanager
def _elsewhere() -> Iterator[None]:
    """In an empty folder."""
    with tempfile.TemporaryDirectory() as folder:
        os.chdir(folder)
        try:
            yield
        finally:
            os.chdir("/")


def _main(name: str) -> None:
    program, found = import_module(name), []
    with _elsewhere():
        asyncio.run(program.main())
    for after in (False, True):
        for number in count(1):
            with _elsewhere():
                lives = _lives(program, number, after)
            if lives is None:
                break
            found.append(lives)
    print(json.dumps(found))


def check(lives: dict[str, Any], result: object, labels: list[str]) -> None:
    """What must hold for a run that a death interrupted: the same result, and nothing twice that was stored."""
    told = json.dumps(lives, indent=1)
    assert lives["result"] == result, told
    stored = set(lives["ended"])
    again = [label for label, key in lives["afterwards"] if key.rsplit(":", 1)[1] in stored]
    assert not again, f"repeated although it was stored: {again}\n{told}"
    keys: dict[str, set[str]] = {}
    for label, key in [*lives["before"], *lives["afterwards"]]:
        keys.setdefault(label, set()).add(key)
    assert sorted(keys) == sorted(labels), told
    assert all(len(several) == 1 for several in keys.values()), f"another idempotency key for the same\n{told}"


if __name__ == "__main__":
    _main(sys.argv[1])
