"""Commands as requests: the path and body of each. Values that a run gave go out as the JSON that they came in."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any
from urllib.parse import quote

from osprotocol._client.bulk import ACTION_BY_COMMAND
from osprotocol._foundation import limits
from osprotocol._foundation.ids import id_ending
from osprotocol._lifecycle import commands as c
from osprotocol._values.attachments import contents_of, embed_contents
from osprotocol._values.json import decode, encode
from osprotocol._values.type_metadata import metadata_of
from osprotocol.engine import Filter, Message, NewSchedule, RequestFilter, page_size
from osprotocol.errors import InvalidOptionError, NotSupportedError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.http import CancelBody, DelegateBody, ForkBody, GateBody, ReasonBody, RetryBody, VoteBody
from osprotocol.protocol.run import RunOptions, refuse_connection

# What an id may be made of; anything else names nothing, and must not become part of a path.
_STARTS_AT_ONCE = 500
_BODY_BYTES = limits.PAYLOAD_BYTES
_ID = re.compile(r"[a-z0-9][a-z0-9_-]{0,127}", re.ASCII)


def is_id(text: str) -> bool:
    """Whether something can have that id."""
    return _ID.fullmatch(text) is not None


def run_path(run_id: str, verb: str = "") -> str:
    """Where a run is, or one of its verbs.

    Raises:
        RunNotFoundError: no run can have that id.
    """
    if not is_id(run_id) and not id_ending(run_id):
        raise RunNotFoundError(run_id)
    return f"/runs/{quote(run_id)}{verb}"


def request_path(request_id: str, verb: str = "", kind: str = "request") -> str:
    """Where a request is, or one of its verbs.

    Raises:
        RequestNotFoundError: no request can have that id.
    """
    if not is_id(request_id):
        raise RequestNotFoundError(request_id.rpartition("-")[0], request_id, kind)
    return f"/requests/{request_id}{verb}"


def start_body(workflow: str, data: bytes, options: RunOptions | None) -> bytes:
    """Body of a start.

    Raises:
        NotSupportedError: the options have functions, which do not travel.
    """
    return b'{"workflow":%b,"input":%b%b}' % (encode(workflow).encode(), data, _options(options))


def start_many_bodies(
    workflow: str, inputs: Sequence[bytes], options: RunOptions | None, first: int
) -> Iterator[bytes]:
    """Bodies of a start of many, each small enough to be taken.

    Raises:
        NotSupportedError: the options have functions, which do not travel.
    """
    given, at = _options(options), 0
    while at < len(inputs):
        end, size = at, 0
        while end < min(len(inputs), at + _STARTS_AT_ONCE) and (end == at or size + len(inputs[end]) < _BODY_BYTES):
            size += len(inputs[end]) + 1
            end += 1
        some = b",".join(inputs[at:end])
        yield b'{"workflow":%b,"inputs":[%b],"first":%d%b}' % (encode(workflow).encode(), some, first + at, given)
        at = end


def _options(options: RunOptions | None) -> bytes:
    refuse_connection(options)
    if options is not None and options.has_functions:
        raise NotSupportedError(
            "a function in RunOptions", "http", "use @workflow(options=...) in the code of the server's workers"
        )
    if options is not None and options.limit is not None and options.limit.key_of is not None:
        raise NotSupportedError(
            "a function as the key of a Limit for many runs",
            "http",
            "use @workflow(limit=...) in the code of the server's workers",
        )
    return b"" if options is None else b',"options":' + encode(options.to_wire()).encode()


def message_body(message: Message) -> bytes:
    """Body of a message."""
    told = {"name": message.name, "key": message.key, "id": message.id}
    return encode(told).encode()[:-1] + b',"value":' + message.value.encode() + b"}"


def call_body(call: Message, timeout_ms: int | None) -> bytes:
    """Body of a call."""
    fields = {"name": call.name, "id": call.id, "timeoutMs": timeout_ms}
    return f'{encode(fields)[:-1]},"value":{call.value}}}'.encode()


def schedule_body(new: NewSchedule) -> bytes:
    """Body of a schedule."""
    told = {"name": new.name, "rule": new.rule, "zone": new.zone, "overlap": new.overlap}
    return encode(told).encode()[:-1] + b"," + start_body(new.workflow, new.data, new.options)[1:]


def schedule_path(name: str, verb: str) -> str:
    """Where a verb of a schedule is."""
    return f"/schedules/{quote(name, safe='')}/{verb}"


def body_of(shape: Wire) -> bytes:
    """JSON of a shape, without what was left out."""
    return encode(shape.model_dump(mode="json", by_alias=True, exclude_none=True)).encode()


def bulk_body(run_ids: Sequence[str], command: c.ControlCommand) -> bytes:
    """Body of a bulk action on named runs."""
    options = {name: value for name, value in command._asdict().items() if name in ("reason", "graceful", "again")}
    return encode({"action": ACTION_BY_COMMAND[type(command)].name, "runIds": run_ids, **options}).encode()


def take_over_body(kind: str, after_step: str | None, again: bool) -> bytes:
    """Body of a retry or fork."""
    return body_of(ForkBody(after_step=after_step) if kind == "fork" else RetryBody(again=again))


def request_of_command(run_id: str, command: c.Command) -> tuple[str, bytes]:
    """Path and body of a command.

    Raises:
        NotSupportedError: only the worker that executes a run gives that command.
    """
    match command:
        case c.Pause(following=False):
            return run_path(run_id, "/pause"), body_of(ReasonBody(reason=command.reason))
        case c.Resume(following=False):
            return run_path(run_id, "/resume"), b"{}"
        case c.RetryNow():
            return run_path(run_id, "/retry-now"), b"{}"
        case c.Cancel(following=False):
            return run_path(run_id, "/cancel"), body_of(CancelBody(reason=command.reason, graceful=command.graceful))
        case c.OpenRequest(epoch=None):
            return run_path(run_id, "/requests"), _gate(command)
        case c.Vote():
            verb = "/approve" if command.approved else "/reject"
            body = body_of(VoteBody(reason=command.reason, seen=command.seen, channel=command.channel))
            if command.value is not None:
                body = b'{"value":' + command.value.encode() + (b"," if len(body) > 2 else b"") + body[1:]
            return _answer_path(run_id, command.request_id, verb, "approval"), body
        case c.Respond():
            seen = b"" if command.seen is None else b',"seen":' + encode(command.seen).encode()
            body = b'{"value":' + command.answer.encode() + seen + b"}"
            return _answer_path(run_id, command.request_id, "/respond", "input"), body
        case c.Delegate():
            body = body_of(DelegateBody(to=command.to, reason=command.reason))
            return _answer_path(run_id, command.request_id, "/delegate", "approval"), body
        case _:
            raise NotSupportedError(f"command {type(command).__name__}", "http", "only workers use it")


def _answer_path(run_id: str, request_id: str | None, verb: str, kind: str) -> str:
    if request_id is None:
        return run_path(run_id, verb)
    if request_id.rpartition("-")[0] != run_id:
        raise RequestNotFoundError(run_id, request_id, kind)  # another run's, which this answer is not for
    return request_path(request_id, verb, kind)


def _gate(command: c.OpenRequest) -> bytes:
    if command.kind == "input":
        gate = GateBody(
            kind="input", prompt=command.prompt, schema=decode(command.schema), timeout_ms=command.timeout_ms
        )
        return body_of(gate)
    config = ApprovalConfig(
        timeout_ms=command.timeout_ms,
        auto_approve_on_timeout=command.auto_approve,
        approvers=command.approvers,
        required_approvals=command.required,
        reject_threshold=command.threshold,
        channels=command.channels,
        four_eyes=command.four_eyes,
        not_by=command.not_by,
        remind_ms=command.remind_ms,
        escalate_ms=command.escalate_ms,
        escalate_to=command.escalate_to,
    )
    on_reject: Any = command.on_reject
    schema = decode(command.schema)
    gate = GateBody(kind="approval", prompt=command.prompt, config=config, schema=schema, on_reject=on_reject)
    shown = b"" if command.payload is None else b',"payload":' + _with_contents(command.payload).encode()
    return body_of(gate)[:-1] + shown + b"}"


def _with_contents(payload: str) -> str:
    return encode(embed_contents(payload)) + metadata_of(payload) if contents_of(payload) else payload


def runs_query(filter: Filter, limit: int, cursor: str | None) -> dict[str, Any]:
    """Parameters of the list of runs."""
    return {**_filter_query(filter), "limit": page_size(limit), "cursor": cursor}


def period_query(filter: Filter, columns: int) -> dict[str, Any]:
    """Parameters of what counts runs that ended in a period."""
    return {**_filter_query(filter), "columns": page_size(columns, "columns")}


def _filter_query(filter: Filter) -> dict[str, Any]:
    return {
        "status": [status.value for status in filter.status] or None,
        "workflow": filter.workflow,
        "label": [f"{name}={value}" for name, value in filter.labels.items()] or None,
        "text": filter.text or None,
        "startedAfter": _instant("started_after", filter.started_after),
        "startedBefore": _instant("started_before", filter.started_before),
        "parent": filter.parent_id,
        "continued": _flag(filter.continued),
        "children": _flag(filter.children),
        "endedAfter": _instant("ended_after", filter.ended_after),
        "endedBefore": _instant("ended_before", filter.ended_before),
        "failure": filter.failure,
        "arguments": filter.arguments,
        "retrying": _flag(filter.retrying or None),
    }


def _flag(value: bool | None) -> str | None:
    return None if value is None else str(value).lower()


def _instant(name: str, moment: datetime | None) -> str | None:
    if moment is not None and moment.tzinfo is None:
        raise InvalidOptionError(name, "needs a time zone; add tzinfo, such as datetime.UTC")
    return None if moment is None else moment.isoformat()


def requests_query(filter: RequestFilter, limit: int, cursor: str | None) -> dict[str, Any]:
    """Parameters of the inbox."""
    return {
        "open": "all" if filter.open is None else str(filter.open).lower(),
        "kind": filter.kind,
        "person": filter.person,
        "run": filter.run_id,
        "limit": page_size(limit),
        "cursor": cursor,
    }
