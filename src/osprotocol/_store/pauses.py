"""Paused queues and workflows. They are one setting, so pausing changes no run, however many wait."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import chain

from osprotocol._definition.queues import DEFAULT_QUEUE
from osprotocol._lifecycle.holds import ancestors
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._lifecycle.state import RunState
from osprotocol._store.queries import scalar
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, digest, encode
from osprotocol.engine import Acting
from osprotocol.protocol._pauses import PauseKind

CONFIRMED = " pauses"
"""The key of the `Pauses.version` that a worker obeys, in its column ``accepts``. No workflow has this name."""


class Pauses(dict[tuple[PauseKind, str], tuple[int, str, str | None]]):
    """When, by whom and why each queue or workflow was paused, from the result of the query ``pauses``."""

    def __init__(self, text: str | None = None) -> None:
        super().__init__(((kind, name), (at, by, reason)) for kind, name, at, by, reason in decode(text or "[]"))
        self.text = text

    @property
    def version(self) -> str | None:
        """Identifies this set of pauses; None if it is empty."""
        return digest(self.text.encode()) if self and self.text else None

    def holding(self, workflow: str, queue: str) -> tuple[PauseKind, str] | None:
        """Return the kind and name of a pause that holds a workflow's runs in a queue."""
        if ("workflow", workflow) in self:
            return "workflow", workflow
        return ("queue", queue) if ("queue", queue) in self else None

    def over(
        self, run: RunState, load: Callable[[int], RunState | None], declared: Callable[[str], str | None]
    ) -> tuple[RunState, PauseKind, str] | None:
        """Return the run or its nearest ancestor that a pause holds, with the kind and name of that pause.

        `declared` returns the queue that the code of the workers gives a workflow, if that is known.
        """
        for one in chain((run,), ancestors(run, load)) if self else ():
            queue = one.queue or declared(one.workflow) or RunLabels.parse_or_empty(one.labels).declared_queue
            if pause := self.holding(one.workflow, queue or DEFAULT_QUEUE):
                return one, *pause
        return None

    def others(self, kind: PauseKind, names: Iterable[str]) -> list[str]:
        """Return the names that are not paused."""
        return [name for name in names if (kind, name) not in self]


def store_pause(
    transaction: Transaction, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str, who: Acting | None
) -> bool:
    """Pause or resume, with an audit record. Return whether that is a change."""
    transaction.lock("pauses")
    transaction.check_reply(who)
    pauses = Pauses(scalar(transaction.rows("pauses")))
    if ((kind, name) in pauses) == paused:
        return False
    if paused:
        pauses[kind, name] = transaction.now, by, reason
    else:
        del pauses[kind, name]
    transaction.paused_runs = None
    detail = {kind: name, "reason": reason} if reason else {kind: name}
    transaction.audit(f"{kind}.{'pause' if paused else 'resume'}", who, None, detail, by=by)
    transaction.execute("put_pauses", encode([[*key, *facts] for key, facts in sorted(pauses.items())]))
    return True
