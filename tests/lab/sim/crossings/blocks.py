"""Puts the operations of a drawn program into blocks of `ctx.saga`, and gives them undos."""

import random
from typing import TYPE_CHECKING

from tests.lab.sim.crossings.options import STEP_TIMEOUT_MS

if TYPE_CHECKING:
    from tests.lab.sim.crossings.operations import Work

SAGA = "ctx.saga"
VERY_LONG_MS = 11_000
"""Longer than a rollback waits for the work of its block before it asks a person."""
_DEEPEST = 3


class Blocks:
    """Draws blocks.

    Args:
        density: how likely a block begins at an operation that is in none.
    """

    def __init__(self, chance: random.Random, density: float) -> None:
        self._chance = chance
        self._density = density

    def with_branches(self, program: list[Work], depth: int = 0) -> list[Work]:
        """Deal a program and some more steps to the branches of a gather or race, which may branch again."""
        chance = self._chance
        branches = [[self._step()] for _ in range(chance.choice((2, 2, 3)))]
        afterward = [self._failure()] if chance.random() < 0.3 else []
        for work in program:
            (afterward if work["kind"] == "continue_with" else chance.choice(branches)).append(work)
        for branch in branches:
            if chance.random() < 0.25:
                branch.insert(chance.randint(0, len(branch)), self._failure())
            if chance.random() < 0.2:
                hosted = self._work("host", inner=[self._step(), self._step()], options={})
                branch.insert(chance.randint(0, len(branch)), hosted)
            if not depth and chance.random() < 0.15:
                branch[:] = self.with_branches(branch, depth + 1)
        inner = [self._work("sequence", inner=branch) for branch in branches]
        options = {"return_exceptions": chance.random() < 0.2}
        return [self._work(chance.choice(("gather", "gather", "race")), inner=inner, options=options), *afterward]

    def _work(self, kind: str, **more: object) -> Work:
        return {"kind": kind, "label": self._label(), "features": [], **more}

    def _step(self) -> Work:
        name = self._chance.choice(("plain", "plain", "thread"))
        return self._work("step", step=name, ms=self._chance.choice((0, 5, 50, 150)), failures=0)

    def around(self, program: list[Work], enclosing: tuple[str, ...] = ()) -> list[Work]:
        """Return a program with blocks. `enclosing` has the labels of those that it is in, the outermost first."""
        rest = list(program)
        wrapped = []
        while rest:
            some = rest[: self._chance.randint(1, 3)]
            ends_chapter = any(work["kind"] == "continue_with" for work in some)
            if not ends_chapter and self._begins_block(enclosing):
                wrapped.append(self._block(some, enclosing))
                del rest[: len(some)]
            else:
                wrapped.append(self._covered(rest.pop(0), enclosing))
        return wrapped

    def enclosing(self, program: list[Work]) -> Work:
        """Return one block around a whole program. No code handles its error."""
        return self._block(program, ()) | {"is_handled": False}

    def _begins_block(self, enclosing: tuple[str, ...]) -> bool:
        share = self._density / 3 if enclosing else self._density
        return len(enclosing) < _DEEPEST and self._chance.random() < share

    def _block(self, program: list[Work], enclosing: tuple[str, ...]) -> Work:
        label = self._label()
        if self._chance.random() < self._density / 2:
            program = [*program, self._failure()]
        return {
            "kind": "saga",
            "label": label,
            "features": [SAGA],
            "enclosing": enclosing[-1] if enclosing else None,
            "is_handled": self._chance.random() < 0.3,
            "is_confirmed": not enclosing and self._chance.random() < 0.6,
            "inner": self.around(program, (*enclosing, label)),
        }

    def _failure(self) -> Work:
        """Draw a step that fails at first or times out, or an error of the workflow's own code."""
        hang_ms = self._chance.choice((*5 * [3 * STEP_TIMEOUT_MS], VERY_LONG_MS))
        ways: list[Work] = [
            *3 * [{"failures": 1}],
            {"failures": 2},
            {"step": "timed_thread", "ms": hang_ms, "hangs": True},
            {"kind": "raise"},
        ]
        return self._step() | self._chance.choice(ways)

    def _covered(self, work: Work, enclosing: tuple[str, ...]) -> Work:
        """Return an operation, mostly with an undo, and with blocks in its branches or child run."""
        work = dict(work)
        if work["kind"] == "run":
            work["inner"] = self.around(work["inner"])
        elif work["kind"] == "sequence":
            work["inner"] = self.around(work["inner"], enclosing)
        elif work["kind"] in ("gather", "first", "race"):
            work["inner"] = [self.around([branch], enclosing)[0] for branch in work["inner"]]
        if enclosing:
            work["block"] = enclosing[-1]
            work["before"] = _followers(enclosing)
        if enclosing and self._chance.random() < 0.8:
            work["undo"] = self._undo(work["label"], enclosing)
        return work

    def _undo(self, label: str, enclosing: tuple[str, ...]) -> Work:
        chance = self._chance
        if len(enclosing) > 1 and chance.random() < 0.2:
            enclosing = enclosing[:-1]  # the code of an inner block may use the outer one's saga
        name = chance.choice(("plain", "plain", "retried", "once", "thread"))
        is_very_slow = name == "plain" and chance.random() < 0.02
        return {
            "label": f"undo-{label}",
            "block": enclosing[-1],
            "before": _followers(enclosing),
            "step": name,
            "ms": VERY_LONG_MS if is_very_slow else chance.choice((0, 5, 50, 150)),
            "failures": chance.choice((*8 * [0], 1, 3)),
        }

    def _label(self) -> str:
        return f"{self._chance.getrandbits(24):06x}"


def _followers(enclosing: tuple[str, ...]) -> list[str]:
    """Return the labels of the steps that only begin when these blocks are over."""
    return [f"confirm {enclosing[0]}", *(f"handle {label}" for label in enclosing)]
