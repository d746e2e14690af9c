"""The audit log: the actions of people, in a hash chain. Each record is written in the commit of its action."""

from __future__ import annotations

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
from osprotocol._values.redaction import with_marks
from osprotocol.engine import Acting
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.http import AuditEntry

LOCAL = "local"
"""The ``via`` of an actor who opened the database directly, from the library or the terminal."""
_CHANGES = 20
_ERASABLE = ("reason", "changes")
"""The details that can hold the data of a run. They are stored beside the chain, and deleted with the run."""
_TEXT_DIGEST = "textDigest"


class AuditRecord(NamedTuple):
    """One change that a person made. It gets its number and hash when it is written.

    `detail` is JSON. Payloads stay in the run, and it has only their digest. For an edit it has the changed fields,
    shortened and without secrets, until `split_text` moves them out.
    """

    at: int
    by: str
    via: str
    action: str
    run: str | None = None
    request: str | None = None
    detail: str = "{}"


_ACTIONS: dict[type[tuple[object, ...]], str] = {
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


def record_of(
    now: int, command: c.Command, run: str, reply: object, who: Acting | None, before: RunState | None
) -> AuditRecord | None:
    """Return the audit record of a command, given the run `before` it; None if no person issued the command."""
    action = _ACTIONS.get(type(command))
    if action is None and isinstance(command, c.OpenRequest) and command.epoch is None and who is not None:
        action = "request.open"
    if action is None or getattr(command, "following", False):
        return None
    by, via = (getattr(command, "by", None), LOCAL) if who is None else (who.person, who.via)
    if by is None:
        return None  # started by code, without a signed-in person
    request = reply if isinstance(reply, RequestState) else None
    detail = _detail(command, request) | _edit(command, request, before)
    return AuditRecord(now, by, via, action, run, None if request is None else request.id, encode(detail))


def _detail(command: c.Command, request: RequestState | None) -> dict[str, object]:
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
        detail["onBehalfOf"] = decode(request.responses)[-1].get("onBehalfOf")
    return {name: value for name, value in detail.items() if value is not None}


def _edit(command: c.Command, request: RequestState | None, before: RunState | None) -> dict[str, object]:
    """Return what a vote changed in the payload, compared with the previous version."""
    if not isinstance(command, c.Vote) or command.value is None or request is None or before is None:
        return {}
    earlier = next((one for one in before.requests if one.id == request.id), request)
    changes = changes_between(
        decode(payload_of(earlier)),
        decode(payload_of(request)),
        with_marks(decode(request.schema), request.payload, earlier.answer, request.answer),
    )
    named = [{"field": one.field, "from": one.old, "to": one.new} for one in changes[:_CHANGES]]
    more = {"moreChanges": len(changes) - _CHANGES} if len(changes) > _CHANGES else {}
    return {"changes": named, **more} if named else {}


def split_text(record: AuditRecord) -> tuple[AuditRecord, str | None]:
    """Return a record with a digest in place of its erasable details, and the JSON of these; None if it has none.

    The JSON has a salt, so that the digest cannot confirm a guess once the text is deleted.
    """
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
    """The place of a record in the hash chain of the audit log."""

    number: int  # 0 before the first record
    hash: str  # covers this record and all earlier ones


def append_to_chain(
    change_many: Callable[[str, list[Any]], None], records: Iterable[AuditRecord], last: ChainLink
) -> ChainLink:
    """Write records after the `last` stored one, and return the new end of the chain."""
    number, before = last
    rows, texts = [], []
    for record, text in map(split_text, records):
        number += 1
        if text is not None:
            texts.append((number, record.run, text))
        before = chained(before, number, record)
        rows.append((number, *record, before))
    change_many("add_audit", rows)
    if texts:
        change_many("add_audit_text", texts)
    return ChainLink(number, before)


def chained(previous: str, number: int, record: AuditRecord) -> str:
    """Return the hash of a record, which covers the hash of the previous one."""
    return hashlib.sha256(encode([previous, number, *record]).encode()).hexdigest()


def first_altered(rows_of: Callable[[str], Iterable[tuple[Any, ...]]]) -> int | None:
    """Return the number of the first record that was changed, removed or moved; None if the log is intact.

    The chain alone does not reveal that it was truncated or rebuilt entirely. For that, compare the number and hash of
    the newest record with a copy that was kept elsewhere.

    Args:
        rows_of: iterates over the rows of a named query.
    """
    found = _first_break(rows_of("whole_audit")), _first_altered_text(rows_of("whole_audit_texts"))
    return min((number for number in found if number is not None), default=None)


def _first_altered_text(rows: Iterable[tuple[Any, ...]]) -> int | None:
    """Return the first record whose text was changed, or is missing although its run exists."""
    number = 0
    try:
        for number, detail, text, has_run in rows:
            if has_run if text is None else _digest_of(text) != decode_or(detail, dict, {}).get(_TEXT_DIGEST):
                return int(number)
    except (UnicodeDecodeError, CorruptDatabaseError):
        return int(number) + 1  # a later row has bytes that are not valid text
    return None


def _first_break(rows: Iterable[tuple[object, ...]]) -> int | None:
    previous, expected = "", 1
    try:
        for number, *columns, stored in rows:
            record = AuditRecord._make(columns)
            if number != expected or chained(previous, expected, record) != stored:
                return expected
            previous, expected = str(stored), expected + 1
    except (UnicodeDecodeError, CorruptDatabaseError):
        return expected  # the row has bytes that are not valid text
    return None


def entry_of_row(row: tuple[Any, ...]) -> AuditEntry:
    """Return the wire model of a row with the `AUDIT_COLUMNS`."""
    number, at, by, via, action, run, request, detail, hashed, text = row
    return AuditEntry(
        number=number,
        at=to_datetime(at),
        by=by,
        via=via,
        action=action,
        run_id=run,
        request_id=request,
        detail=_with_text(decode_or(detail, dict, {"damaged": True}), text),
        hash=hashed,
    )


def _with_text(detail: dict[str, Any], text: str | None) -> dict[str, Any]:
    """Return the details of a record with its text in place of the digest, or with the reason why that is missing."""
    digest = detail.pop(_TEXT_DIGEST, None)
    if digest is None:
        return detail
    if text is None or _digest_of(text) != digest:
        return {**detail, "erased" if text is None else "damaged": True}
    return detail | {name: value for name, value in decode(text).items() if name in _ERASABLE}
