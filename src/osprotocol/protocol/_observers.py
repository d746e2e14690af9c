"""Lets the runtime observe what workflow code does with an `Approval`, without adding any state to that value.

State inside the model would show in its copies, comparisons and digests, so observers are found by its `id`.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from functools import wraps
from types import FrameType
from typing import ParamSpec, Protocol, TypeVar
from weakref import WeakValueDictionary

P = ParamSpec("P")
R = TypeVar("R")


class Observer(Protocol):
    """Keeps its approval alive, so that no other object gets that `id`."""

    def on_truth_test(self, frame: FrameType) -> None:
        """Note that the code in a frame has tested the approval, as in ``if approval:``."""

    def on_read(self) -> None:
        """Note that a public attribute was read, or that the approval was serialized."""


observer_by_id: WeakValueDictionary[int, Observer] = WeakValueDictionary()
is_unobserved: ContextVar[bool] = ContextVar("osprotocol_unobserved", default=False)


def unobserved(function: Callable[P, R]) -> Callable[P, R]:
    """Decorate one of our functions that looks into the user's objects on a first pass, and not in a replay."""

    @wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> R:
        token = is_unobserved.set(True)
        try:
            return function(*args, **kwargs)
        finally:
            is_unobserved.reset(token)

    return call


def note_reads(*values: object) -> None:
    """Count the approvals among some values as read."""
    for value in values:
        if (observer := observer_by_id.get(id(value))) is not None:
            observer.on_read()
