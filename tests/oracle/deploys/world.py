"""What a program sees of the outside, and what the outside sees of it.

A label is the number of a statement followed by the counters of its loops, such as `7.1`. It names one logical effect
or request, whichever version of the code performs it and whichever reference it draws.
"""

import asyncio
import itertools
import math
import sys
import zlib
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache
from random import Random
from types import ModuleType
from typing import Any

MODULE = "oracle_flow"


def delay_s(label: str) -> int:
    """How long a sleep lasts, or a request stays open. The range is wide, so that two waits rarely end together."""
    return Random(label).randrange(10, 5_000)


def answer_to(kind: str, label: str) -> int:
    """The value of a message or an input, or whether a person approves."""
    number = zlib.crc32(label.encode())
    return number % 3 > 0 if kind == "approval" else number


@cache
def _namesake() -> str:
    """A name that collides with `ann` in a set of this process, so that the first to be added takes the slot."""
    names = (f"clerk{number}" for number in itertools.count())
    return next(name for name in names if list({"ann", name}) != list({name, "ann"}))


@dataclass(frozen=True)
class Effect:
    """What a step has done, with the drawn value that it was given. Times count from the start of the run."""

    label: str
    reference: str
    at_ms: int


@dataclass
class World:
    """The name `world` in a program.

    Attributes:
        is_down: the outage lasts.
        failed_ms: when it first made a step fail.
        seen: what the code got from each operation, since the last deploy or retry.
        seen_by_children: the same for child runs, which are not replayed once they have ended.
        draws: the labels of the draws of the current run, in order.
        misread: the stored values that came back with another class or content.
        keys: the label and the idempotency key of each try of a step.
        in_flight: the labels of the slow steps that are executing.
        deploys: how often a program was loaded.
        is_guessing: the calling code is a rehearsal of what an `accept` or a patch would do. What it sees is no fact.
    """

    now_ms: Callable[[], int]
    is_down: bool = True
    failed_ms: float = math.inf
    effects: list[Effect] = field(default_factory=list)
    seen: set[tuple[str, Any]] = field(default_factory=set)
    seen_by_children: set[tuple[str, Any]] = field(default_factory=set)
    draws: dict[str, None] = field(default_factory=dict)
    misread: list[str] = field(default_factory=list)
    keys: list[tuple[str, str]] = field(default_factory=list)
    in_flight: list[str] = field(default_factory=list)
    deploys: int = 0
    current_key: Callable[[], str] = str
    is_guessing: Callable[[], bool] = bool
    sleep_until: Callable[[int], Awaitable[None]] | None = None
    _due_ms_by_label: dict[str, int] = field(default_factory=dict)

    async def slow_effect(self, label: str) -> str:
        """An effect that takes as long as a wait. A second try joins the first, as at a payment service."""
        self.keys.append((label, self.current_key()))
        self.in_flight.append(label)
        try:
            await self.sleep_until(self._due_ms_by_label.setdefault(label, self.now_ms() + delay_s(label) * 1_000))
        finally:
            self.in_flight.remove(label)
        return self.effect(label)

    def team(self) -> set[str]:
        """A set whose order turns with each deploy.

        A hash seed reaches a program only as the order of its sets. This is a real set of real strings, and unlike a
        new seed it needs no process and changes the order every time.
        """
        teams = sorted(({"ann", _namesake()}, {_namesake(), "ann"}), key=list)
        return teams[self.deploys % 2]

    def read(self, label: str, value: Any, is_intact: bool) -> None:
        self.see(label, value.label)
        if not is_intact and not self.is_guessing():
            self.misread.append(repr(value))

    def effect(self, label: str, reference: str = "") -> str:
        self.keys.append((label, self.current_key()))
        self.effects.append(Effect(label, reference, self.now_ms()))
        return label

    def connect(self) -> None:
        if self.is_down:
            self.failed_ms = min(self.failed_ms, self.now_ms())
            raise ConnectionError("outage")

    def see(self, label: str, value: Any) -> None:
        value = repr(value) if isinstance(value, dict) else value  # the result of another step, after an `accept`
        if not self.is_guessing():
            (self.seen_by_children if ":" in label else self.seen).add((label, value))

    def drawn(self, label: str, value: Any) -> str:
        if not self.is_guessing():
            self.draws[label] = None
        return str(value)

    async def tasks(self, *branches: Coroutine[Any, Any, None], race: bool) -> None:
        """Run asyncio tasks. The first failure, or in a race the first to end, cancels the others."""
        ended: list[asyncio.Task[None]] = []
        tasks = [asyncio.create_task(branch) for branch in branches]
        for task in tasks:
            task.add_done_callback(ended.append)
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED if race else asyncio.FIRST_EXCEPTION)
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
        for task in ended[:1] if race else ended:
            task.result()

    @contextmanager
    def loaded(self, source: str, file: str, **names: Any) -> Iterator[ModuleType]:
        """The module of a program, imported anew."""
        self.deploys += 1
        module = sys.modules[MODULE] = ModuleType(MODULE)
        vars(module).update(names, world=self, __file__=file)
        try:
            exec(compile(source, file, "exec", dont_inherit=True), vars(module))
            yield module
        finally:
            del sys.modules[MODULE]
