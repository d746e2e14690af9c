"""The audit log: a record of each action that a person takes, written in the same commit as the action.

The records form a *hash chain*: each record's hash covers the previous hash, so changing or removing a record breaks
all later ones. The data of a run must still be deletable. So the details that may contain it (the record's *text*) are
stored in the table ``audit_texts`` and deleted with the run, and the chain has only their digest.

`Transaction.apply` stages the result of `audit_record_of` for each command. For a change that is no command, such as a
retry, the transaction builds an `AuditRecord` itself. The commit calls `append_to_chain` for both.
`first_tampered_record` verifies the log, and `entry_of_row` reads a record for display.
"""

import hashlib
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from osprotocol._foundation.clock import to_datetime
from osprotocol._foundation.ids import Ids
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import payload_of
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._text.changes import changes_between
from osprotocol._values.json import decode, decode_or, encode
from osprotocol._values.redaction import merge_secrets_schemas
from osprotocol.engine import Acting
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.http import AuditEntry

LOCAL = "local"
"""The ``via`` of an actor who opened the database directly, from the library or the terminal."""
_MAX_LISTED_CHANGES = 20
"""How many of the changed fields of an edit a record lists."""
_ERASABLE = ("reason", "changes")
"""The keys of the details that can hold a run's data, and so make up the record's text.

`split_text` also spells them out in its quick search, so add a new key there too.
"""
_TEXT_DIGEST = "textDigest"
"""The key in a record's details that has the digest of its text."""


class AuditRecord(NamedTuple):
    """One action of a person. The record gets its number and hash when it is written.

    The fields are hashed in this order, so they must not change.

    Attributes:
        at: when the action was committed.
        by: the person's name.
        via: how the person was authenticated, such as ``session``, or `LOCAL`.
        action: what the person did, such as ``run.cancel``.
        run: the id of the run, if the action concerns one.
        request: the id of the request, if the action concerns one.
        detail: JSON of further facts. It has only the digests of inputs and payloads. For an edit it also has the
            changed fields, shortened and without secrets, until `split_text` moves them out.
    """

    at: int
    by: str
    via: str
    action: str
    run: str | None = None
    request: str | None = None
    detail: str = "{}"


_ACTION_BY_COMMAND: dict[type[tuple[object, ...]], str] = {
    c.Start: "run.start",
    c.Pause: "run.pause",
    c.Resume: "run.resume",
    c.RetryNow: "run.retry-now",
    c.Cancel: "run.cancel",
    c.Vote: "request.vote",
    c.Respond: "request.respond",
    c.Delegate: "request.delegate",
    c.Reassign: "request.reassign",
}
"""The name in the audit log of each command that is audited."""


def audit_record_of(
    now: int, command: c.Command, run: str, reply: object, actor: Acting | None, before: RunState | None
) -> AuditRecord | None:
    """Return the audit record of a command; None if the command is not audited, or no person issued it.

    Args:
        now: the instant of the commit.
        command: the command that was decided.
        run: the run's id.
        reply: the decision's reply. For a command about a request, that is the request after the change.
        actor: the person for whom a server acts; None for a caller that has opened the database directly.
        before: the run's state before the command; None for a new run.
    """
    action = _ACTION_BY_COMMAND.get(type(command))
    # A request without an epoch was opened from outside the workflow's code.
    if action is None and isinstance(command, c.OpenRequest) and command.epoch is None and actor is not None:
        action = "request.open"
    # A "following" command is one that the engine has derived from another change, such as the parent's cancel.
    if action is None or getattr(command, "following", False):
        return None
    by = getattr(command, "by", None) if actor is None else actor.person
    if by is None:
        return None  # started by code, without a signed-in person
    via = LOCAL if actor is None else actor.via
    request = reply if isinstance(reply, RequestState) else None
    detail = _detail(command, request) | _edit_detail(command, request, before)
    return AuditRecord(now, by, via, action, run, None if request is None else request.id, encode(detail))


def _detail(command: c.Command, request: RequestState | None) -> dict[str, object]:
    """Return the facts about a command that its record keeps, without those that are None."""
    # `seen` identifies the version of the request that the person saw.
    detail: dict[str, object] = {}
    match command:
        case c.Start():
            detail = {"workflow": command.workflow, "inputDigest": command.input_digest}
        case c.Vote():
            detail = {"approved": command.approved, "reason": command.reason, "seen": command.seen}
            detail["channel"] = command.channel
        case c.Respond():
            detail = {"answerDigest": hashlib.sha256(command.answer.encode()).hexdigest(), "seen": command.seen}
        case c.Delegate():
            detail = {"to": command.to, "reason": command.reason}
        case c.Reassign():
            detail = {"from": command.old, "to": command.to, "reason": command.reason}
        case c.Cancel():
            detail = {"reason": command.reason, "graceful": command.graceful}
        case c.Pause():
            detail = {"reason": command.reason}
        case c.OpenRequest():
            detail = {"kind": command.kind, "digest": command.digest}
        case _:
            pass
    if request is not None and isinstance(command, c.Vote | c.Respond):
        detail |= {"digest": request.digest, "revision": request.revision, "outcome": request.status}
        # The last response is the one that this command has added.
        detail["onBehalfOf"] = decode(request.responses)[-1].get("onBehalfOf")
    return {name: value for name, value in detail.items() if value is not None}


def _edit_detail(command: c.Command, request: RequestState | None, before: RunState | None) -> dict[str, object]:
    """Return the details that list what a vote changed in a request's payload; empty if it changed nothing."""
    # A vote's `value` is the edited payload.
    if not isinstance(command, c.Vote) or command.value is None or request is None or before is None:
        return {}
    earlier = next((candidate for candidate in before.requests if candidate.id == request.id), request)
    # The third argument marks the secret fields, whose values the changes must not show: those of the request's schema,
    # and those in the type metadata of the three stored values.
    changes = changes_between(
        decode(payload_of(earlier)),
        decode(payload_of(request)),
        merge_secrets_schemas(decode(request.schema), request.payload, earlier.answer, request.answer),
    )
    if not changes:
        return {}
    listed = [{"field": change.field, "from": change.old, "to": change.new} for change in changes[:_MAX_LISTED_CHANGES]]
    detail: dict[str, object] = {"changes": listed}
    if len(changes) > _MAX_LISTED_CHANGES:
        detail["moreChanges"] = len(changes) - _MAX_LISTED_CHANGES
    return detail


def split_text(record: AuditRecord) -> tuple[AuditRecord, str | None]:
    """Split a record into the part that goes into the chain, and its erasable text.

    Returns:
        The record with a digest in place of its erasable details, and the JSON of those details, or None if there are
        none. The JSON includes a salt, so that the digest cannot confirm a guess once the text is deleted.
    """
    # Only a run's deletion erases a text. The search for the keys of `_ERASABLE` avoids parsing most records.
    if record.run is None or ('"reason":' not in record.detail and '"changes":' not in record.detail):
        return record, None
    detail = decode(record.detail)
    erasable = {name: detail.pop(name) for name in _ERASABLE if name in detail}
    if not erasable:
        return record, None
    text = encode({**erasable, "salt": Ids().secret()})
    return record._replace(detail=encode({**detail, _TEXT_DIGEST: _digest_of(text)})), text


def _digest_of(text: str) -> str:
    return hashlib.sha256(text.encode("utf-8", "replace")).hexdigest()


class ChainLink(NamedTuple):
    """The number and hash of a record in the audit log's hash chain."""

    number: int  # 0 before the first record
    hash: str  # covers this record and all earlier ones


def append_to_chain(
    change_many: Callable[[str, list[Any]], None], records: Iterable[AuditRecord], last: ChainLink
) -> ChainLink:
    """Write records after the `last` stored one, and return the new end of the chain.

    `change_many` executes a named query once for each row of arguments.
    """
    number, last_hash = last
    rows, texts = [], []
    for record, text in map(split_text, records):
        number += 1
        if text is not None:
            texts.append((number, record.run, text))
        last_hash = chain_hash(last_hash, number, record)
        rows.append((number, *record, last_hash))
    change_many("add_audit", rows)
    if texts:
        change_many("add_audit_text", texts)
    return ChainLink(number, last_hash)


def chain_hash(previous_hash: str, number: int, record: AuditRecord) -> str:
    """Return the hash of a record, which also covers its number and the hash of the previous record."""
    return hashlib.sha256(encode([previous_hash, number, *record]).encode()).hexdigest()


def first_tampered_record(rows_of: Callable[[str], Iterable[tuple[Any, ...]]]) -> int | None:
    """Return the number of the first record that was changed, removed or moved; None if the log is intact.

    The chain alone does not reveal that it was truncated or rebuilt entirely. For that, compare the number and hash of
    the newest record with a copy that was kept elsewhere.

    Args:
        rows_of: iterates over the rows of a named query.
    """
    # The chain and the texts are checked separately, because the chain has only the digests of the texts.
    first_numbers = _first_break(rows_of("whole_audit")), _first_tampered_text(rows_of("whole_audit_texts"))
    return min((number for number in first_numbers if number is not None), default=None)


def _first_tampered_text(rows: Iterable[tuple[Any, ...]]) -> int | None:
    """Return the number of the first record whose text was changed, or is missing although its run still exists."""
    number = 0
    try:
        # The query returns only the records that have the digest of a text.
        for number, detail, text, has_run in rows:
            if text is None:
                is_tampered = has_run  # Only the deletion of its run may remove a text.
            else:
                is_tampered = _digest_of(text) != decode_or(detail, dict, {}).get(_TEXT_DIGEST)
            if is_tampered:
                return int(number)
    except UnicodeDecodeError, CorruptDatabaseError:
        return int(number) + 1  # a row after `number` is not valid text; this is the lowest that it can be
    return None


def _first_break(rows: Iterable[tuple[object, ...]]) -> int | None:
    """Return the number at which the hash chain first breaks; None if it is intact."""
    previous_hash, expected_number = "", 1
    try:
        for number, *columns, stored_hash in rows:
            record = AuditRecord._make(columns)
            if number != expected_number or chain_hash(previous_hash, expected_number, record) != stored_hash:
                return expected_number
            previous_hash = str(stored_hash)
            expected_number += 1
    except UnicodeDecodeError, CorruptDatabaseError:
        return expected_number  # the row has bytes that are not valid text
    return None


def entry_of_row(row: tuple[Any, ...]) -> AuditEntry:
    """Return the wire model of a row with the `AUDIT_COLUMNS` of `queries.py`."""
    number, at, by, via, action, run, request, detail, record_hash, text = row
    return AuditEntry(
        number=number,
        at=to_datetime(at),
        by=by,
        via=via,
        action=action,
        run_id=run,
        request_id=request,
        detail=_with_text(decode_or(detail, dict, {"damaged": True}), text),
        hash=record_hash,
    )


def _with_text(detail: dict[str, Any], text: str | None) -> dict[str, Any]:
    """Return a record's details with its text in place of the text's digest.

    If the text was deleted or does not match the digest, the details get the flag ``erased`` or ``damaged`` instead.
    """
    digest = detail.pop(_TEXT_DIGEST, None)
    if digest is None:
        return detail
    if text is None:
        return {**detail, "erased": True}
    if _digest_of(text) != digest:
        return {**detail, "damaged": True}
    return detail | {name: value for name, value in decode(text).items() if name in _ERASABLE}
