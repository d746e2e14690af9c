"""Lets the runtime observe how workflow code uses an `Approval`, so that it can detect an ignored rejection.

An `Approval` is always true, so ``if approval:`` would continue after a rejection.
`_runtime/operations/requests/unread_rejections.py` therefore registers an observer for a rejected or expired approval,
and the hooks of `Approval` (`protocol/request.py`) report truth tests and attribute reads to it.

Observers are looked up by the approval's `id`. State inside the model would show in its copies, comparisons and
digests.
"""

from collections.abc import Callable
from contextvars import ContextVar
from functools import wraps
from types import FrameType
from typing import Protocol
from weakref import WeakValueDictionary


class Observer(Protocol):
    """Receives the uses of one approval. It must keep the approval alive, so that no other object gets that `id`."""

    def on_truth_test(self, frame: FrameType) -> None:
        """Note that the code in `frame` has tested the approval, as in ``if approval:``."""

    def on_read(self) -> None:
        """Note that a public attribute was read, or that the approval was serialized."""


observer_by_id: WeakValueDictionary[int, Observer] = WeakValueDictionary()
"""The observer of each watched approval, by ``id(approval)``. An entry vanishes when the runtime drops the observer."""
is_unobserved: ContextVar[bool] = ContextVar("osprotocol_unobserved", default=False)
"""True during a call of a function that is decorated with `unobserved`. Observers then ignore reads."""


def unobserved[**P, R](function: Callable[P, R]) -> Callable[P, R]:
    """Decorate a function of the runtime, so that its reads of an approval do not count as the workflow's reads.

    Use it for functions that inspect the user's objects on a first pass but not in a replay, such as the formatting of
    a log line. Otherwise the two passes would disagree on whether the approval was read.
    """

    @wraps(function)
    def call(*args: P.args, **kwargs: P.kwargs) -> R:
        token = is_unobserved.set(True)
        try:
            return function(*args, **kwargs)
        finally:
            is_unobserved.reset(token)

    return call


def note_reads(*values: object) -> None:
    """Report a read for each of the values that is a watched approval. Approvals nested in a value are not found."""
    for value in values:
        if (observer := observer_by_id.get(id(value))) is not None:
            observer.on_read()
