"""The wire models of the audit export, which lists what people were asked and who decided it.

`_services/audit_export.py` builds one `Decision` for each request. It is unrelated to the `Decision` that the engine's
`decide` returns.
"""

from typing import Any, Literal

from osprotocol.protocol._wire import Instant, Wire


class DecisionVote(Wire):
    """One person's vote or answer.

    Attributes:
        by: who gave it.
        on_behalf_of: the person in whose place it was given, else None.
        via: how the person was signed in, as in the audit log.
        revision: the version of the request that it was for.
        digest: SHA-256 of the question and the payload of that version.
        changes: what the person changed in the payload, each with ``field``, ``from`` and ``to``.
        counted: false if the request changed afterwards, or the run did not use its decision.
        record: number of its record in the audit log.
    """

    by: str
    on_behalf_of: str | None = None
    vote: Literal["approved", "rejected", "answered"]
    reason: str | None = None
    at: Instant
    via: str | None = None
    revision: int | None = None
    digest: str | None = None
    changes: tuple[dict[str, Any], ...] = ()
    counted: bool = True
    record: int | None = None


class Decision(Wire):
    """A request with its votes, without secrets. Of a deleted run, only the ids, the status and the votes are left.

    Attributes:
        at: when the request was closed. If it is open or deleted, the time of its last vote.
        deleted: whether the request was deleted with its run.
        status: as of a request; None if it was deleted before people had decided it.
        approved: whether an approval was given, also by its timeout; None while it is open, and for other kinds.
        payload_asked: the payload as the run gave it.
        payload_decided: the payload as it was approved or rejected, with the changes of approvers.
        answer: the answer to an input or attention request. Over 1 MiB, it is only a preview.
        digest: SHA-256 of the question and `payload_decided`. Redacted if a secret was removed from them.
        votes: oldest first.
    """

    at: Instant
    request_id: str
    run_id: str
    deleted: bool = False
    workflow: str | None = None
    kind: str | None = None
    question: str | None = None
    asked_at: Instant | None = None
    started_by: tuple[str, ...] = ()
    approvers: tuple[str, ...] = ()
    status: str | None = None
    approved: bool | None = None
    payload_asked: Any = None
    payload_decided: Any = None
    answer: Any = None
    digest: str | None = None
    votes: tuple[DecisionVote, ...] = ()
