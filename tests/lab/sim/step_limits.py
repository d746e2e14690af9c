"""Limits on steps: how a world draws them, and a meter that holds what step functions really do against them."""

import math
import random
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any
from unittest import mock

from osprotocol import Limit, RetryLater
from osprotocol._definition.options import StepOptions
from tests.lab.sim.account import NOTICED_US

if TYPE_CHECKING:
    from tests.lab.sim.node import Node
    from tests.lab.sim.world import World

PERIOD_MS = 400
PAUSE_MS = 500
_SHARED = "sim.carrier"
_TABLES = ("step_waits", "step_slots", "step_limits")


def _tenant_of(work: Any = None, *more: Any) -> str:
    """Return the key of a call. Its first argument is a label, or has one."""
    label = work if isinstance(work, str) else (work or {"label": "tick"})["label"]
    return "north" if ord(label[-1]) % 2 else "south"


@dataclass(frozen=True)
class Quota:
    """What one release allows a step."""

    name: str
    slots: int | None
    starts: int | None
    has_key: bool

    def as_limit(self, step: str | None = None) -> Limit:
        """Return it for a step, whose own name it need not repeat."""
        return Limit(
            self.slots,
            self.starts,
            per_ms=PERIOD_MS if self.starts else 0,
            key=_tenant_of if self.has_key else None,
            name=None if self.name == step else self.name,
        )


def draw_quotas(chance: random.Random, steps: Collection[str]) -> dict[str, Quota]:
    """Return the quotas of most of these steps. Some have their own, and the others share one."""

    def draw(name: str) -> Quota:
        slots, starts = chance.choice(((1, None), (1, None), (2, None), (None, 2), (None, 4), (1, 3), (2, 4)))
        return Quota(name, slots, starts, has_key=chance.random() < 0.3)

    shared = draw(_SHARED)
    return {step: chance.choice((shared, draw(step))) for step in steps if chance.random() < 0.8}


def redraw_quotas(chance: random.Random, quota_by_step: dict[str, Quota]) -> dict[str, Quota]:
    """Return the quotas of a deploy that raises, lowers, renames or removes each limit, or gives it another key."""
    changed: dict[Quota, Quota | None] = {}
    for quota in dict.fromkeys(quota_by_step.values()):
        changed[quota] = chance.choice(
            (
                replace(quota, slots=3, starts=None),
                replace(quota, slots=1, starts=quota.starts and 2),
                replace(quota, name=f"{quota.name} 2"),
                replace(quota, has_key=not quota.has_key),
                None,
            )
        )
    return {step: new for step, old in quota_by_step.items() if (new := changed[old]) is not None}


def declaring(quotas_here: Callable[[], dict[str, Quota]]) -> AbstractContextManager[Any]:
    """Let a simulated process see only the limits of its own steps, as a real one does."""

    def limited() -> list[StepOptions]:
        return [StepOptions(step, limit=quota.as_limit()) for step, quota in quotas_here().items()]

    return mock.patch("osprotocol._engine.worker.step_limits.options_of_steps", limited)


@dataclass
class Call:
    """One call of a limited step's function. It is at work `until_us`, unless its process dies.

    Attributes:
        is_prompt: nothing has kept its process from beginning it as soon as it was allowed to.
        pauses: it has asked to pause the limit when it ends.
    """

    node: Node
    quota: Quota
    began_us: int
    is_prompt: bool
    until_us: float = math.inf
    pauses: bool = False

    def holds_slot(self, at_us: int) -> bool:
        """A thread that outlasts its worker's grace period keeps running, but the worker has given up its slot."""
        return self.node.is_member and at_us < min(self.until_us, self.node.grace_ends_us)

    def refusal(self) -> RetryLater:
        """Return the error for a 429."""
        self.pauses = True
        return RetryLater(PAUSE_MS / 1_000, pause_limit=True)


class Meter:
    """Sees each call of a limited step, and reads neither events nor tables to judge it."""

    def __init__(self, world: World) -> None:
        self._world = world
        self._calls_by_limit: dict[tuple[str, str | None], list[Call]] = defaultdict(list)

    def begins(self, quota: Quota, work: Any) -> Call:
        """A function begins, in the process whose turn it is."""
        world, node = self._world, self._world.turning
        assert node is not None
        call = Call(node, quota, world.now_us, is_prompt=world.now_us - node.troubled_us > NOTICED_US)
        calls = self._calls_by_limit[quota.name, _tenant_of(work) if quota.has_key else None]
        if not (node.is_dead or node.was_evicted):  # it may not know yet that it has lost its slots
            calls.append(call)
            self._check_slots(call, calls)
            if call.is_prompt and not world.has_wrong_clocks:
                self._check_rate(call, calls)
                self._check_pauses(call, calls)
        return call

    def _check_slots(self, call: Call, calls: list[Call]) -> None:
        """While two releases run, the more generous one decides."""
        at_work = [other for other in calls if other.holds_slot(call.began_us)]
        allowed = max((other.quota.slots or math.inf for other in at_work), default=math.inf)
        self._world.mark("a step filled its limit", len(at_work) == allowed)
        if len(at_work) > allowed:
            self._world.wrong(f"{len(at_work)} steps execute at once under {call.quota}")

    def _check_rate(self, call: Call, calls: list[Call]) -> None:
        """A rate counts permissions. A function begins a little later, so the period here is that much shorter."""
        since_us = call.began_us - PERIOD_MS * 1_000 + NOTICED_US
        recent = [other for other in calls if other.began_us > since_us and other.is_prompt]
        allowed = max(other.quota.starts or math.inf for other in recent)
        self._world.mark("a step used up its rate", len(recent) == allowed)
        if len(recent) > allowed:
            self._world.wrong(f"{len(recent)} steps began in one period under {call.quota}")

    def _check_pauses(self, call: Call, calls: list[Call]) -> None:
        """A pause counts once it is committed, and a process that was troubled since may have been kept from that."""
        for other in calls:
            since_us = call.began_us - other.until_us
            is_untroubled = other.node.is_member and other.node.troubled_us < other.until_us
            is_committed = is_untroubled and since_us > 2 * NOTICED_US
            if other.pauses and is_committed and since_us < PAUSE_MS * 1_000:
                self._world.wrong(f"a step began {since_us // 1_000} ms after the pause of {call.quota}")
        self._world.mark("a step began after a pause", any(other.pauses for other in calls))

    def forget(self) -> None:
        """A restore has lost the latest starts and pauses."""
        self._calls_by_limit.clear()

    def check_nothing_is_left(self) -> None:
        """When all runs have ended, let the last threads and pauses end, and look for rows that stay."""
        world = self._world
        if any(self._leftovers()):
            world.run(lambda: world.turns % 8 == 0 and not any(self._leftovers()), turns=20_000, us=15_000_000)
        for leftover in self._leftovers():
            world.wrong(leftover)

    def _leftovers(self) -> Iterator[str]:
        for table in _TABLES:
            if rows := self._world.rows(f"SELECT * FROM {table}"):
                yield f"all runs have ended, and {table} still has {rows}"
