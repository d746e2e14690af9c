"""`OperatorProblem`: an entry in a notification for operators, at a destination that subscribes to problems.

Problems have two sources. A failed run, or a run that needs attention, has a row in the outbox (`outbox.py`). The start
or end of an incident has no such row, and comes from an `IncidentSource` when a message is put together.
"""

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from osprotocol._lifecycle.snapshot import failure_reason_of
from osprotocol._lifecycle.state import RunState
from osprotocol._services.notifications.recipients import Destination, Recipients
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Transaction


class OperatorProblem(NamedTuple):
    """A failed run, a run that needs attention, or the start or end of an incident.

    Attributes:
        summary: one line, without a period.
        detail: the error or the question; "" if there is none.
        path: the path of the related page in the console.
        incident: the `Incident.key`; "" if the problem is about a run.
        advice: further sentences, which a message never shortens.
        is_resolved: this reports the end of an incident.
    """

    summary: str
    detail: str
    path: str
    incident: str = ""
    advice: str = ""
    is_resolved: bool = False


class IncidentSource(Protocol):
    """What the dispatcher needs of `IncidentWatch`; `incidents/watch.py` documents the members.

    The dispatcher cannot import that class, because the incidents package imports this one.
    """

    due_at: int

    async def check(self, recipients: Recipients) -> bool: ...

    def news_for(self, reader: Reader, destination: Destination) -> list[OperatorProblem]: ...

    async def record_sent(self, destination: Destination, news: Sequence[OperatorProblem]) -> None: ...


def problem_of_failed_run(run: RunState | None, run_id: str, name: str) -> OperatorProblem:
    """Return the problem for a failed run. `name` is how the message refers to the run.

    If `run` is None, because it was deleted or not loaded, the problem has no detail.
    """
    reason = None if run is None else failure_reason_of(run.id, run.workflow, run.error)
    return OperatorProblem(
        f"Run {name} failed", "" if reason is None else f"{reason.type}: {reason.message}", f"runs/{run_id}"
    )


def alerts_setting(address: str) -> str:
    """Return the name of the setting with a destination's known incidents. `address` is the `Destination.id`."""
    return f"incidents {address}"


def forget(transaction: Transaction, address: str) -> None:
    """Delete the record of the incidents that a destination knows. `address` is the `Destination.id`."""
    transaction.execute("forget_setting", alerts_setting(address))
