"""The options of steps, tasks, workflows, starts and operations, each with how its value is drawn."""

import random
from collections.abc import Callable, Collection
from datetime import timedelta
from typing import Any

from osprotocol import Budget, Cancel, Limit, Retry, RunOptions, StepCodec, Timeout

QUEUES = ("default", "mail")
SHARED_LIMIT = "sim.shared"
STEP_TIMEOUT_MS = 200


class Draw:
    """Draws values for the features of one world, and notes which of them it has used.

    Args:
        features: those that this world may use.
        callback: what every callback option is set to.

    Attributes:
        slots: the size of every concurrency limit in this world.
    """

    def __init__(self, chance: random.Random, features: Collection[str], callback: Callable[..., None]) -> None:
        self.chance = chance
        self.features = features
        self.callback = callback
        self.slots = chance.choice((1, 2, 2))
        self._used: list[str] = []

    def options(self, owner: str, *, without: Collection[str] = (), share: float = 0.7) -> dict[str, Any]:
        """Return keyword arguments for an owner in `OPTIONS`: about that share of those that the world may use."""
        values: dict[str, Any] = {}
        for name, source in OPTIONS[owner].items():
            feature = f"{owner}.{name}"
            if feature in self.features and name not in without and self.chance.random() < share:
                values[name] = source(self) if callable(source) else self.chance.choice(source)
                self._used.append(feature)
        return values

    def take_used(self) -> list[str]:
        """Return the features that were used since the last call."""
        used, self._used = self._used, []
        return used


class _Text(StepCodec[str]):
    def dump(self, value: str) -> Any:
        return value

    def load(self, data: Any) -> str:
        return str(data)


def _callback(draw: Draw) -> Callable[..., None]:
    return draw.callback


def _retry(draw: Draw, without: Collection[str] = ()) -> Retry:
    return Retry(**{"attempts": 1, "delay_ms": 150, **draw.options("Retry", without=without)})


def _timeout(draw: Draw, without: Collection[str] = ()) -> Timeout:
    return Timeout(**{"ms": 20_000, **draw.options("Timeout", without=without)})


def _cancel(draw: Draw, without: Collection[str] = ()) -> Cancel:
    return Cancel(**draw.options("Cancel", without=without))


def _limit(draw: Draw) -> Limit:
    # One key for all: families that need two slots in opposite orders would deadlock.
    given = draw.options("Limit", without=("key",))
    given |= draw.options("Limit", without=OPTIONS["Limit"].keys() - {"key"}, share=1)
    rate = {"starts": 3, "per_ms": 100} if given.keys() & {"starts", "per_ms"} else {}
    return Limit(**{"runs": draw.slots, **rate, **given})


def _budget(draw: Draw) -> Budget:
    return Budget(**draw.options("Budget") or {"usd": 100})


CALLBACKS = ("on_status_change", "on_complete", "on_failed")
_Options = dict[str, tuple[Any, ...] | Callable[[Draw], Any]]
_STEP: _Options = {
    "retry": _retry,
    "timeout": (STEP_TIMEOUT_MS / 1_000,),
    "raises": ((ConnectionError,),),
    "at_most_once": (True,),
    "codec": (_Text(),),
    "ignore_changes": (("work",), ("removed",)),
    "title": ("about {work}",),
    "idle_timeout": (STEP_TIMEOUT_MS / 1_000,),
}
_RUN: _Options = {
    "options": (RunOptions(labels={"plan": "gold"}),),
    "queue": QUEUES[1:],
    "expires": (0.15, 1, 30, 30),
    "cancel": _cancel,
    "labels": ({"region": "north"},),
    "limit": _limit,
    "head_start": (0.1, 5),
    "budget": _budget,
    **dict.fromkeys(CALLBACKS, _callback),
}
_DEFINITION: _Options = {
    **_RUN,
    "version": ("1",),
    "title": ("about {work}",),
    "strict": (True,),
    "keep": (0, 6),
    "keep_stream": (True,),
    "schedule": (timedelta(seconds=1),),
    "zone": ("Asia/Tokyo",),
}
_REQUEST: _Options = {
    "approvers": (["ann", "bob"],),
    "four_eyes": (True,),
    "not_by": (["olaf", "zed"],),
    "remind": (60,),
    "escalate": (0.05,),
    "escalate_to": (["cleo"],),
    "timeout": (0.15, 0.6),
}
OPTIONS: dict[str, _Options] = {
    "step": _STEP,
    "task": {**_DEFINITION, **_STEP, "expires": (0.15, 0.15, 30)},
    "workflow": {**_DEFINITION, "timeout": _timeout, "retry": _retry},
    "start": {
        **_RUN,
        # Functions inside these options are left to the decorators, where they work in every process.
        "cancel": lambda draw: _cancel(draw, ("before_cancel", "after_cancel")),
        "timeout": lambda draw: _timeout(draw, ("on_timeout_callback",)),
        "retry": lambda draw: _retry(draw, ("should_retry", "on_retry")),
        "expires": (0.4, 30, 30),
        "key": lambda draw: f"key {draw.chance.getrandbits(24)}",
        "start_at": (0.02, 0.1),
        "by": ("sam",),
    },
    "Retry": {
        "attempts": (2,),
        "delay_ms": (10, 300),
        "backoff": ("none", "linear"),
        "max_delay_ms": (400,),
        "jitter": (0, 0.5),
        "should_retry": (lambda error: True,),
        "on_retry": _callback,
    },
    "Timeout": {
        "ms": (500, 1_500, 3_000),
        "on_timeout": ("cancel", "cancel", "continue"),
        "clock": ("wall",),
        "on_timeout_callback": _callback,
    },
    "Cancel": {
        "reason": ("no longer needed",),
        "graceful": (True, True, False),
        "graceful_timeout_ms": (300, 2_000),
        "before_cancel": (lambda: None, lambda: None, lambda: False),
        "after_cancel": _callback,
    },
    "Limit": {
        "runs": lambda draw: draw.slots,
        "starts": (1, 2),
        "per_ms": (200,),
        "name": (SHARED_LIMIT,),
        "key": ("north", lambda *args, **kwargs: "north"),
        "when_full": ("wait", "join", "replace", "cancel"),
    },
    "Budget": {"usd": (1, 3), "tokens": (100, 300)},
    "ApprovalConfig": {"auto_approve_on_timeout": (True,), "reject_threshold": (1, 2), "channels": (["mcp"],)},
    "ctx.map": {"max_concurrency": (1, 2), "return_exceptions": (True,), "finish": (True,)},
    "ctx.gather": {"return_exceptions": (True,)},
    "ctx.host": {"key": ("tool",)},
    "ctx.wait_for_approval": {
        **_REQUEST,
        "payload": ({"amount": 1},),
        "edit": ({"type": "object"},),
        "required": (1, 2),
        "config": lambda draw: {"timeout_ms": 400, **draw.options("ApprovalConfig", share=0.9)},
    },
    "ctx.wait_for_input": _REQUEST,
    "ctx.wait_for_message": {"key": ("order",), "timeout": (0.1, 0.6)},
    "ctx.wait_for_call": {"timeout": (0.3, 0.8)},
}
"""By owner and name: the values to choose from, or a function that draws one."""
