"""Redacts secrets in the events, requests, steps and other models that the engine returns to a server's users.

`ScopedEngine` calls these functions. `_values/redaction.py` does the masking, and this module knows which schema
applies to which field. There are two levels:

- With ``fully=False``, only *tokens* are masked: texts with the format of a secret, such as API keys. Requests and the
  results of runs stay exact, because people decide and work with them.
- With ``fully=True``, for users who have only the viewer role, fields with names like ``password`` and *declared
  secrets* are masked too. A declared secret is a field that its type marks as secret, such as a `SecretStr`.

A stored value's type metadata says where its declared secrets are. For values that were stored without that, the types
of the code loaded in this process are used as well. To *redact* a value is to replace only the secrets in it with
`MASK`; a value whose secrets cannot be located is masked entirely. `redact` and `redact_model` return the same object
if nothing was masked, and `redact_request` relies on that.
"""

from typing import Any, NamedTuple

from pydantic import BaseModel

from osprotocol._definition.known_steps import results_of_steps
from osprotocol._runtime.stored.markers import is_tool_call
from osprotocol._values.large import format_placeholder
from osprotocol._values.redaction import (
    MASK,
    mask_declared_secrets,
    merge_secrets_schemas,
    redact,
    redact_json,
    redact_text,
)
from osprotocol.engine import Update
from osprotocol.protocol._previews import VALUE_FIELDS
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.events import Event, LogLine, Page, StepRecord
from osprotocol.protocol.large import preview
from osprotocol.protocol.request import Request
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import Workflow, known_workflows


def redact_model[M: BaseModel](model: M, *, fully: bool, skipped: frozenset[str] = frozenset()) -> M:
    """Return a model with its secrets redacted, except in the `skipped` fields; the same object if it has none.

    This uses no schema, so it does not find declared secrets.
    """
    changed = {}
    for name in type(model).model_fields:
        value = getattr(model, name)
        redacted = value if name in skipped else _redact_field(value, fully)
        if redacted is not value:
            changed[name] = redacted
    return model.model_copy(update=changed) if changed else model


def _redact_field(value: Any, fully: bool) -> Any:
    """Return the value of a model's field with its secrets redacted; the same object if it has none."""
    if isinstance(value, BaseModel):
        return redact_model(value, fully=fully)
    if type(value) is str:
        return redact_text(value, fully=fully)
    if isinstance(value, tuple):
        items = tuple(_redact_field(item, fully) for item in value)
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    return redact(value, fully=fully) if isinstance(value, dict | list) else value


def _mask_by_type_metadata(model: Wire, value: Any) -> Any:
    """Mask the declared secrets in a value of `model`, using the type metadata that the model was read with."""
    # Combine the metadata of all the model's values into one schema. None means that there is no schema to start from.
    return mask_declared_secrets(value, merge_secrets_schemas(None, *model._type_metadata))


def redact_event(event: Event, *, fully: bool, workflow: str | None = None) -> Event:
    """Return an event with its secrets redacted.

    Args:
        event: the event.
        fully: whether to redact for a viewer.
        workflow: the name of the run's workflow, whose types declare the secrets in the run's result and in a chapter's
            input. If it is None or its code is not loaded, those values are masked entirely.
    """
    if not fully:
        return redact_model(event, fully=False)
    # 1. Mask the declared secrets that the stored type metadata names. `VALUE_FIELDS` are the keys of user values.
    if event._type_metadata and isinstance(event.data, dict):
        values = {name: _mask_by_type_metadata(event, event.data[name]) for name in VALUE_FIELDS if name in event.data}
        event = event.model_copy(update={"data": event.data | values})
    # 2. Mask tokens, and fields with names like "password".
    redacted = redact_model(event, fully=True)
    if not isinstance(redacted.data, dict):
        return redacted
    # 3. Mask the declared secrets that the types of the loaded code name.
    data = _redact_typed_values(event, redacted.data, workflow)
    # 4. Mask entirely the values whose types are unknown.
    return redacted.model_copy(update={"data": _mask_untyped_values(event, data)})


def _redact_typed_values(event: Event, data: dict[str, Any], workflow: str | None) -> dict[str, Any]:
    """Return `data`, the event's partly redacted data, with its value also redacted by the declared type."""
    match event.type, data:
        case "run.started", {"input": value}:
            # This event is named after the workflow.
            return data | {"input": redact(value, fully=True, schema=_schemas_of(event.name).input)}
        # This event begins a new chapter.
        case "run.continued", {"input": value}:
            return data | {"input": _redact_or_mask(value, workflow, _schemas_of(workflow).input)}
        case "run.completed", {"result": value} if value is not None:
            return data | {"result": _redact_or_mask(value, workflow, _schemas_of(workflow).result)}
        case "step.completed" | "child.completed", {"result": value}:
            kind = event.type.removesuffix(".completed")
            return data | {"result": _redact_operation_result(value, kind, event.name)}
        case "state.published", {"value": value}:
            value = redact(value, fully=True, schema=event.data.get("schema"))
            # Redact the value under its published name, because that name may mark it as secret, as "password" does.
            # The name itself may be redacted too, so take the only value instead of looking it up.
            (value,) = redact({event.name: value}, fully=True).values()
            # Keep the event's original schema, because a large value is redacted with it again once it is loaded.
            return {**event.data, "value": value}
        case _:
            return dict(data)


def _redact_or_mask(value: Any, workflow: str | None, schema: dict[str, Any] | None) -> Any:
    """Redact a value by its schema, or mask it entirely if the workflow's code is not loaded in this process."""
    return redact(value, fully=True, schema=schema) if workflow in known_workflows() else MASK


def _mask_untyped_values(event: Event, data: dict[str, Any]) -> dict[str, Any]:
    """Mask the values in an event's data whose types are unknown here, since their secrets cannot be located."""
    if event.type.startswith(("request.", "call.")):
        return _mask_request_values(data)
    if event.type == "step.failed":  # These fields hold the arguments and attributes of the exception.
        return data | {name: MASK for name in ("args", "attributes", "fields", "own") if data.get(name)}
    # Markers are stored as "patch.taken" events, and this kind of marker records an agent's tool call.
    if event.type == "patch.taken" and is_tool_call(event.name or ""):
        return dict.fromkeys(data, MASK)
    return data


def redact_result(data: bytes, workflow: str) -> bytes:
    """Return the JSON of a run's result, redacted for a viewer."""
    return redact_json(data, fully=True, schema=_schemas_of(workflow).result)


class _WorkflowSchemas(NamedTuple):
    """The JSON Schemas of a workflow's input and result, which say where their declared secrets are."""

    input: dict[str, Any] | None
    result: dict[str, Any] | None


def _schemas_of(workflow: str | None) -> _WorkflowSchemas:
    """Return the schemas of the workflow with this name; both are None if its code is not loaded in this process."""
    definition: Workflow[..., Any] | None = known_workflows().get(workflow or "")
    if definition is None:
        return _WorkflowSchemas(input=None, result=None)
    return _WorkflowSchemas(input=definition.parameters.schema, result=definition.output.schema())


def _redact_operation_result(result: Any, kind: str, name: str | None) -> Any:
    """Redact a result by its declared type. `kind` is "step" or "child", and `name` the step's or workflow's name."""
    if kind == "child":
        return redact(result, fully=True, schema=_schemas_of(name).result)
    # Several loaded steps may share the name, so apply the result type of each.
    for codec in results_of_steps(name):
        try:
            result = redact(result, fully=True, schema=codec.shared_schema(with_extensions=True))
        except Exception:  # noqa: BLE001 - a type's own hooks can fail, and then its secrets are unknown
            return MASK
    return result


def _mask_request_values(data: dict[str, Any]) -> dict[str, Any]:
    """Mask the fields of a request's event data that cannot be redacted without the request's schema."""
    return data | {name: MASK for name in ("digest", "payload", "value") if name in data}


_SCHEMA_FIELDS = ("payload", "original", "answer")
"""The fields that a request's schema describes."""


def redact_request(request: Request, *, fully: bool) -> Request:
    """Return a request redacted for a viewer if `fully` is set, and otherwise unchanged."""
    if not fully:
        return request
    redacted = redact_model(request, fully=True, skipped=frozenset(("schema_", *_SCHEMA_FIELDS)))
    values = {
        # `_redaction_schema` says where the request's declared secrets are.
        name: redact(getattr(request, name), fully=True, schema=request._redaction_schema)
        for name in _SCHEMA_FIELDS
    }
    if request.kind == "attention" and isinstance(values["payload"], dict) and "result" in values["payload"]:
        # This result was produced by earlier code, so its type is unknown.
        values["payload"] = values["payload"] | {"result": MASK}
    changed = {name: value for name, value in values.items() if value is not getattr(request, name)}
    # A request's digest is a hash of what it shows to people. A field that was not masked is still the same object.
    if "payload" in changed or redacted.prompt is not request.prompt:
        changed["digest"] = MASK  # The digest could confirm a guess of a redacted value.
    if request.kind == "approval" and request.schema_ is not None:
        changed["schema_"] = None  # The schema may reveal parts of the payload, and only voters need it.
    if changed:
        redacted = redacted.model_copy(update=changed)
        redacted._gate_type_metadata = ""  # Drop the type metadata, which may contain redacted keys.
    return redacted


def redact_schedule(schedule: ScheduleInfo, *, fully: bool) -> ScheduleInfo:
    """Return a schedule with its input redacted like the input of its runs."""
    if fully:
        masked = _mask_by_type_metadata(schedule, schedule.input)
        redacted = redact(masked, fully=True, schema=_schemas_of(schedule.workflow).input)
    else:
        redacted = redact(schedule.input, fully=False, schema=None)
    return schedule.model_copy(update={"input": redacted})


def unredacted(update: Update) -> Update:
    """Return the original update behind a redacted view, for running the engine's rules. Never show it to the user."""
    return update._update if isinstance(update, _RedactedUpdate) else update


class _RedactedUpdate(Update):
    """A view of an update that redacts the snapshot, requests and events when they are read.

    An `Update` (see `engine.py`) is the state of a run that the engine returns after a read or a change.

    If `run` is given, it replaces the update's snapshot. `ScopedEngine` passes a snapshot without references to hidden
    runs.
    """

    __slots__ = ("_fully", "_run", "_update")

    def __init__(self, update: Update, *, fully: bool, run: RunSnapshot | None = None) -> None:
        self._update = update
        self._fully = fully
        self._run = run
        self.may_rewind = update.may_rewind
        self.run_id = update.run_id
        self.status = update.status
        self.event = update.event
        self.result = update.result
        if fully and self.result is not None:
            self.result = _redact_stored_result(self.result, update.read().workflow)
        reply = update.reply
        self.reply = redact_request(reply, fully=fully) if isinstance(reply, Request) else reply

    def read(self) -> RunSnapshot:
        return redact_model(self._run or self._update.read(), fully=self._fully)

    def requests(self) -> list[Request]:
        return [redact_request(request, fully=self._fully) for request in self._update.requests()]

    def events(self) -> list[Event]:
        return [redact_event(event, fully=self._fully) for event in self._update.events()]


def _redact_stored_result(result: str, workflow: str) -> str:
    """Return the stored JSON of a run's result, redacted for a viewer."""
    schema = _schemas_of(workflow).result
    preview_value, large = preview(result)
    if large is None:
        return redact_json(result.encode(), fully=True, schema=schema).decode()
    # A large result is only a placeholder here, so redact the preview inside it.
    return format_placeholder(large.digest, large.size, redact(preview_value, fully=True, schema=schema))


def redact_update(update: Update, run: RunSnapshot, *, fully: bool) -> Update:
    """Return a redacted update with `run` as its snapshot."""
    return _RedactedUpdate(update, fully=fully, run=run)


def redact_any(value: Any, *, fully: bool) -> Any:
    """Redact any return value of an engine, by its type.

    A type that is not listed here, such as a count or a worker, is returned unchanged. So add a case for each new type
    that can hold user data.
    """
    match value:
        case Update():
            return _RedactedUpdate(value, fully=fully)
        case Request():
            return redact_request(value, fully=fully)
        case ScheduleInfo():
            return redact_schedule(value, fully=fully)
        # A `StepRecord` describes any operation. That of a request has the request's event data as its result.
        case StepRecord(kind="request", result=dict() as data) if fully:
            return redact_model(value.model_copy(update={"result": _mask_request_values(data)}), fully=True)
        case StepRecord(kind="step" | "child") if fully and value.result is not None:
            result = _redact_operation_result(_mask_by_type_metadata(value, value.result), value.kind, value.name)
            return redact_model(value.model_copy(update={"result": result}), fully=True)
        case RunSnapshot() | LogLine() | StepRecord():
            return redact_model(value, fully=fully)
        case Page():
            return Page(
                items=tuple(redact_any(item, fully=fully) for item in value.items), next_cursor=value.next_cursor
            )
        case list():
            return [redact_any(item, fully=fully) for item in value]
        case _:
            return value
