"""Builds the paths, bodies and query parameters of the requests that `HttpEngine` sends. Pure.

User values (inputs, answers, payloads) arrive here as JSON text, which may end in type metadata: whitespace that
parsing would drop. So bodies are spliced together from text, and user values are inserted unchanged: see `_merged` and
`_field`. The routes that read these HTTP requests are in `server/routes/`. In names such as `request_path` and
`request_id`, a *request* is instead a run's question to a person.
"""

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from typing import Any
from urllib.parse import quote

from osprotocol._client.bulk import ACTION_BY_COMMAND
from osprotocol._foundation import limits
from osprotocol._foundation.ids import parse_id_suffix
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

_MAX_BATCH_INPUTS = 500
"""The most inputs in one request of `start_many`."""
_MAX_BATCH_BYTES = limits.PAYLOAD_BYTES
"""The most bytes of inputs in one request of `start_many`. A larger input is sent alone."""
_ID = re.compile(r"[a-z0-9][a-z0-9_-]{0,127}", re.ASCII)
"""The form of an id. Other text identifies nothing, and must not become part of a path."""


def is_id(text: str) -> bool:
    """Return whether a text has the form of an id."""
    return _ID.fullmatch(text) is not None


def run_path(run_id: str, suffix: str = "") -> str:
    """Return the path of a run, followed by `suffix`, such as ``/cancel``. The id may be shortened to its end.

    Raises:
        RunNotFoundError: no run can have that id.
    """
    if not is_id(run_id) and not parse_id_suffix(run_id):
        raise RunNotFoundError(run_id)
    return f"/runs/{quote(run_id)}{suffix}"


def request_path(request_id: str, suffix: str = "", kind: str = "request") -> str:
    """Return the path of a run's request to a person, followed by `suffix`, such as ``/approve``.

    `kind` is only the word for the request in the error.

    Raises:
        RequestNotFoundError: no request can have that id.
    """
    if not is_id(request_id):
        # A request's id is the id of its run, a hyphen and a suffix.
        raise RequestNotFoundError(request_id.rpartition("-")[0], request_id, kind)
    return f"/requests/{request_id}{suffix}"


def start_body(workflow: str, input_json: bytes, options: RunOptions | None) -> bytes:
    """Return the body that starts one run.

    Raises:
        NotSupportedError: the options have functions, which cannot be sent.
    """
    return b'{"workflow":%b,"input":%b%b}' % (encode(workflow).encode(), input_json, _options_field(options))


def start_many_bodies(
    workflow: str, inputs: Sequence[bytes], options: RunOptions | None, first: int
) -> Iterator[bytes]:
    """Yield the bodies that start a run for each input, in batches that are small enough for the server.

    `first` is the number of the first input. The server appends each input's number to the idempotency key.

    Raises:
        NotSupportedError: the options have functions, which cannot be sent.
    """
    options_field = _options_field(options)
    start = 0
    while start < len(inputs):
        end = _end_of_batch(inputs, start)
        batch = b",".join(inputs[start:end])
        yield b'{"workflow":%b,"inputs":[%b],"first":%d%b}' % (
            encode(workflow).encode(),
            batch,
            first + start,
            options_field,
        )
        start = end


def _end_of_batch(inputs: Sequence[bytes], start: int) -> int:
    """Return the index after the last input of the batch that begins at `start`."""
    max_end = min(len(inputs), start + _MAX_BATCH_INPUTS)
    batch_bytes = len(inputs[start])  # a batch always takes its first input, however large that is
    for index in range(start + 1, max_end):
        batch_bytes += len(b",") + len(inputs[index])
        if batch_bytes >= _MAX_BATCH_BYTES:
            return index
    return max_end


def _field(name: str, value_json: str) -> bytes:
    """Return a JSON object with one field, whose value is `value_json` unchanged."""
    return f'{{"{name}":{value_json}}}'.encode()


def _merged(*json_objects: bytes) -> bytes:
    """Join JSON objects into one, without parsing them: ``{"a":1}`` and ``{"b":2}`` become ``{"a":1,"b":2}``."""
    contents = [json_object[1:-1] for json_object in json_objects if json_object != b"{}"]
    return b"{" + b",".join(contents) + b"}"


def _options_field(options: RunOptions | None) -> bytes:
    """Return the ``options`` field of a body, with a leading comma; empty if there are no options."""
    # Reject the option `connection`: a server cannot join the caller's database transaction.
    refuse_connection(options)
    if options is None:
        return b""
    if options.has_functions:
        raise NotSupportedError(
            "a function in RunOptions", "http", "use @workflow(options=...) in the code of the server's workers"
        )
    if options.limit is not None and options.limit.key_of is not None:
        raise NotSupportedError(
            "a function as the key of a Limit for many runs",
            "http",
            "use @workflow(limit=...) in the code of the server's workers",
        )
    return b',"options":' + encode(options.to_wire()).encode()


def message_body(message: Message) -> bytes:
    """Return the body that sends a message."""
    fields = {"name": message.name, "key": message.key, "id": message.id}
    return _merged(encode(fields).encode(), _field("value", message.value))


def call_body(call: Message, timeout_ms: int | None) -> bytes:
    """Return the body that sends a call to a run and waits for the reply."""
    fields = {"name": call.name, "id": call.id, "timeoutMs": timeout_ms}
    return _merged(encode(fields).encode(), _field("value", call.value))


def schedule_body(schedule: NewSchedule) -> bytes:
    """Return the body that creates or replaces a schedule: its own fields, followed by those of a start."""
    fields = {"name": schedule.name, "rule": schedule.rule, "zone": schedule.zone, "overlap": schedule.overlap}
    return _merged(encode(fields).encode(), start_body(schedule.workflow, schedule.data, schedule.options))


def schedule_path(name: str, action: str) -> str:
    """Return the path of an action on a schedule, such as ``pause`` or ``trigger``."""
    return f"/schedules/{quote(name, safe='')}/{action}"


def body_of(model: Wire) -> bytes:
    """Return a wire model as JSON, without the fields that are None."""
    return encode(model.model_dump(mode="json", by_alias=True, exclude_none=True)).encode()


def bulk_body(run_ids: Sequence[str], command: c.ControlCommand) -> bytes:
    """Return the body that applies a control command to the listed runs."""
    # Each command has only some of these fields. `by` is not sent, because the token says who acts.
    options = {name: value for name, value in command._asdict().items() if name in ("reason", "graceful", "again")}
    return encode({"action": ACTION_BY_COMMAND[type(command)].name, "runIds": run_ids, **options}).encode()


def retry_or_fork_body(kind: str, after_step: str | None, again: bool) -> bytes:
    """Return the body of a fork if `kind` is ``fork``, otherwise of a retry."""
    return body_of(ForkBody(after_step=after_step) if kind == "fork" else RetryBody(again=again))


def path_and_body_of(run_id: str, command: c.Command) -> tuple[str, bytes]:
    """Return the path and body of the POST request that executes a command.

    Raises:
        NotSupportedError: the command is internal to the engine, so the API has no route for it.
    """
    # `following` marks a command that the engine passes on to a related run, so a client never sends one.
    match command:
        case c.Pause(following=False):
            return run_path(run_id, "/pause"), body_of(ReasonBody(reason=command.reason))
        case c.Resume(following=False):
            return run_path(run_id, "/resume"), b"{}"
        case c.RetryNow():
            return run_path(run_id, "/retry-now"), b"{}"
        case c.Cancel(following=False):
            return run_path(run_id, "/cancel"), body_of(CancelBody(reason=command.reason, graceful=command.graceful))
        # Only a worker has an epoch. Without one, this is a gate: a request that a client adds from outside.
        case c.OpenRequest(epoch=None):
            return run_path(run_id, "/requests"), _gate_body(command)
        case c.Vote():
            verb = "/approve" if command.approved else "/reject"
            body = body_of(VoteBody(reason=command.reason, seen=command.seen, channel=command.channel))
            if command.value is not None:
                body = _merged(_field("value", command.value), body)
            return _answer_path(run_id, command.request_id, verb, "approval"), body
        case c.Respond():
            body = _field("value", command.answer)
            if command.seen is not None:
                body = _merged(body, _field("seen", encode(command.seen)))
            return _answer_path(run_id, command.request_id, "/respond", "input"), body
        case c.Delegate():
            body = body_of(DelegateBody(to=command.to, reason=command.reason))
            return _answer_path(run_id, command.request_id, "/delegate", "approval"), body
        case _:
            raise NotSupportedError(f"command {type(command).__name__}", "http", "only workers use it")


def _answer_path(run_id: str, request_id: str | None, suffix: str, kind: str) -> str:
    """Return the path for answering a request. Without `request_id`, the server chooses the run's open request.

    `kind` is only the word for the request in the error.
    """
    if request_id is None:
        return run_path(run_id, suffix)
    if request_id.rpartition("-")[0] != run_id:
        raise RequestNotFoundError(run_id, request_id, kind)  # it belongs to another run
    return request_path(request_id, suffix, kind)


def _gate_body(command: c.OpenRequest) -> bytes:
    """Return the body that opens a *gate*: an input or approval request that a client adds to a run."""
    if command.kind == "input":
        gate = GateBody(
            kind="input", prompt=command.prompt, schema=decode(command.schema), timeout_ms=command.timeout_ms
        )
        return body_of(gate)
    config = ApprovalConfig(
        timeout_ms=command.timeout_ms,
        auto_approve_on_timeout=command.auto_approve,
        approvers=command.approvers or None,
        required_approvals=command.required,
        reject_threshold=command.threshold,
        channels=command.channels,
        four_eyes=command.four_eyes,
        not_by=command.not_by,
        remind_ms=command.remind_ms,
        escalate_ms=command.escalate_ms,
        escalate_to=command.escalate_to,
    )
    # `Any` is only for the type checker.
    on_reject: Any = command.on_reject
    schema = decode(command.schema)
    gate = GateBody(kind="approval", prompt=command.prompt, config=config, schema=schema, on_reject=on_reject)
    if command.payload is None:
        return body_of(gate)
    payload_field = _field("payload", _with_file_contents(command.payload))
    return _merged(body_of(gate), payload_field)


def _with_file_contents(payload: str) -> str:
    """Return a payload with the contents of its files embedded in the JSON, keeping its type metadata."""
    return encode(embed_contents(payload)) + metadata_of(payload) if contents_of(payload) else payload


def runs_query(filter: Filter, limit: int, cursor: str | None) -> dict[str, Any]:
    """Return the query parameters for a page of runs. `Transport.get` leaves out those that are None."""
    return {**_filter_query(filter), "limit": page_size(limit), "cursor": cursor}


def period_query(filter: Filter, columns: int) -> dict[str, Any]:
    """Return the query parameters for statistics of ended runs. `columns` is the number of time buckets."""
    return {**_filter_query(filter), "columns": page_size(columns, "columns")}


def _filter_query(filter: Filter) -> dict[str, Any]:
    return {
        "status": [status.value for status in filter.status] or None,
        "workflow": filter.workflow,
        "label": [f"{name}={value}" for name, value in filter.labels.items()] or None,
        "text": filter.text or None,
        "startedAfter": _format_instant("started_after", filter.started_after),
        "startedBefore": _format_instant("started_before", filter.started_before),
        "parent": filter.parent_id,
        "continued": _format_bool(filter.continued),
        "children": _format_bool(filter.children),
        "endedAfter": _format_instant("ended_after", filter.ended_after),
        "endedBefore": _format_instant("ended_before", filter.ended_before),
        "failure": filter.failure,
        "arguments": filter.arguments,
        # False means no restriction here, so it is left out.
        "retrying": _format_bool(filter.retrying or None),
    }


def _format_bool(value: bool | None) -> str | None:
    return None if value is None else str(value).lower()


def _format_instant(option: str, moment: datetime | None) -> str | None:
    """Return an instant in ISO 8601, or None for None. `option` names it in the error for a missing time zone."""
    if moment is not None and moment.tzinfo is None:
        raise InvalidOptionError(option, "needs a time zone; add tzinfo, such as datetime.UTC")
    return None if moment is None else moment.isoformat()


def requests_query(filter: RequestFilter, limit: int, cursor: str | None) -> dict[str, Any]:
    """Return the query parameters for a page of requests to people."""
    return {
        "open": "all" if filter.open is None else str(filter.open).lower(),
        "kind": filter.kind,
        "person": filter.person,
        "run": filter.run_id,
        "limit": page_size(limit),
        "cursor": cursor,
    }
