"""Stores which queues and workflows are paused, and finds the pause that holds a run.

A pause *holds* a run, which no worker then claims, if it applies to the queue or workflow of the run or of an ancestor.
A *queue* here is one that workers serve, and not the queue of a limit. Pausing a single run is a command instead
(`_lifecycle/pauses.py`).

All pauses together are one row of the table ``settings``, so pausing or resuming changes no run, however many are
waiting. `_engine/pausing.py` calls `store_pause`. Each worker's claimer reads the setting into `Pauses`, and the worker
confirms it under `CONFIRMED_PAUSES_KEY`.
"""

from collections.abc import Callable, Iterable
from itertools import chain
from typing import NamedTuple

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.state import RunState
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, digest, encode
from osprotocol.engine import Acting
from osprotocol.protocol._pauses import PauseKind

CONFIRMED_PAUSES_KEY = " pauses"
"""The key under which a worker reports the `Pauses.version` that it obeys, in the JSON of its column ``accepts``.

The keys there are normally names of workflows, and the leading space keeps this one apart.
"""


class Pause(NamedTuple):
    """A paused queue or workflow. It is stored as a JSON array of these fields, in this order."""

    kind: PauseKind
    name: str  # of the queue or workflow
    paused_at: int
    paused_by: str
    reason: str | None


class PausedRun(NamedTuple):
    """A run whose own queue or workflow is paused. The pause also holds the run's descendants."""

    run: RunState
    pause: Pause


class Pauses(dict[tuple[PauseKind, str], Pause]):
    """All pauses, by kind and name. Empty if nothing is paused.

    Attributes:
        text: the stored JSON, as the query ``pauses`` returns it; None if the setting does not exist.
    """

    def __init__(self, text: str | None = None) -> None:
        pauses = map(Pause._make, decode(text or "[]"))
        super().__init__(((pause.kind, pause.name), pause) for pause in pauses)
        self.text = text

    @property
    def version(self) -> str | None:
        """A digest that identifies this set of pauses; None if nothing is paused."""
        return digest(self.text.encode()) if self and self.text else None

    def find_pause(self, workflow: str, queue: str) -> Pause | None:
        """Return the pause of a workflow, or else that of a queue; None if neither is paused."""
        return self.get(("workflow", workflow)) or self.get(("queue", queue))

    def find_paused(
        self, run: RunState, load: Callable[[int], RunState | None], declared_queue: Callable[[str], str | None]
    ) -> PausedRun | None:
        """Return the run or its nearest ancestor whose queue or workflow is paused; None if no pause holds the run.

        Args:
            run: the run to begin with.
            load: takes a run's key, and returns that run.
            declared_queue: returns the queue that the code of the workers gives a workflow, if that is known.
        """
        if not self:
            return None  # without loading any ancestor
        for candidate in chain((run,), ancestors(run, load)):
            # In order: the queue that the start chose, the one that the workflow's code declares now, and the one that
            # it declared at the start, which the run's labels record.
            queue = (
                candidate.queue
                or declared_queue(candidate.workflow)
                or RunLabels.parse_or_empty(candidate.labels).declared_queue
                or DEFAULT_QUEUE
            )
            if pause := self.find_pause(candidate.workflow, queue):
                return PausedRun(candidate, pause)
        return None

    def unpaused(self, kind: PauseKind, names: Iterable[str]) -> list[str]:
        """Return the given names of queues or workflows, without those that are paused."""
        return [name for name in names if (kind, name) not in self]


def store_pause(
    transaction: Transaction,
    kind: PauseKind,
    name: str,
    paused: bool,
    reason: str | None,
    by: str,
    actor: Acting | None,
) -> bool:
    """Pause or resume a queue or workflow, with an audit record, and return whether anything changed.

    `by` is the name that is stored with the pause. `actor` is the person for whom a server acts, if any.
    """
    transaction.lock("pauses")
    # Raise if this repeats an HTTP request with the same ``Idempotency-Key``.
    transaction.check_reply_key(actor)
    pauses = Pauses(scalar(transaction.rows("pauses")))
    was_paused = (kind, name) in pauses
    if was_paused == paused:
        return False
    if paused:
        pauses[kind, name] = Pause(kind, name, transaction.now, by, reason)
    else:
        del pauses[kind, name]
    # Drop the transaction's cache of the pauses, which is out of date.
    transaction.paused_runs = None
    detail = {kind: name, "reason": reason} if reason else {kind: name}
    # None is the run that the record concerns: there is none.
    transaction.audit(f"{kind}.{'pause' if paused else 'resume'}", actor, None, detail, by=by)
    transaction.execute("put_pauses", encode([list(pause) for pause in sorted(pauses.values())]))
    return True
