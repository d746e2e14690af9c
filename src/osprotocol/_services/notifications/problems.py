"""Problems: what operators are notified of. Those of runs are rows of the outbox; incidents are found anew."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from osprotocol._lifecycle.snapshot import failure_reason_of
from osprotocol._lifecycle.state import RunState
from osprotocol._services.notifications.recipients import Destination, Recipients
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction


class Problem(NamedTuple):
    """A failed run, a run that needs attention, or the beginning or end of an incident.

    Attributes:
        summary: one line, without a full stop.
        detail: the error or the question; "" if there is none.
        path: of its page in the console.
        incident: its `Incident.key`; "" for a run.
        advice: sentences that a message does not shorten.
    """

    summary: str
    detail: str
    path: str
    incident: str = ""
    advice: str = ""
    is_resolved: bool = False


class IncidentSource(Protocol):
    """What the dispatcher needs of `IncidentWatch`, which itself watches notifications."""

    due_at: int

    async def check(self, recipients: Recipients) -> bool: ...

    def news_for(self, reader: Reader, destination: Destination) -> list[Problem]: ...

    async def record_sent(self, destination: Destination, news: Sequence[Problem]) -> None: ...


def failure_of(run: RunState | None, run_id: str, name: str) -> Problem:
    """Return the problem of a failed run. `name` is how the message refers to it."""
    reason = None if run is None else failure_reason_of(run.id, run.workflow, run.error)
    return Problem(f"Run {name} failed", "" if reason is None else f"{reason.type}: {reason.message}", f"runs/{run_id}")


def episodes_setting(address: str) -> str:
    """Return the name of the setting with the incidents that are known for a destination."""
    return f"incidents {address}"


def forget(transaction: Transaction, address: str) -> None:
    """Delete what is recorded for a destination, also by releases up to 0.3.0."""
    transaction.execute_many("forget_setting", [(episodes_setting(address),), (f"problems {address}",)])
