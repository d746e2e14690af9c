"""Redact secrets in the models that an engine returns. `_values.redaction` defines what is hidden from whom.

A value's mark says where its declared secrets are. The types of loaded code cover values that were stored without one.
"""

from __future__ import annotations

from typing import Any, TypeVar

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

M = TypeVar("M", bound=BaseModel)


def redact_model(model: M, *, fully: bool, skipped: frozenset[str] = frozenset()) -> M:
    """Return a model with its secrets redacted; the same object if it has none."""
    changed = {}
    for name in type(model).model_fields:
        value = getattr(model, name)
        redacted = value if name in skipped else _redact_field(value, fully)
        if redacted is not value:
            changed[name] = redacted
    return model.model_copy(update=changed) if changed else model


def _redact_field(value: Any, fully: bool) -> Any:
    if isinstance(value, BaseModel):
        return redact_model(value, fully=fully)
    if type(value) is str:
        return redact_text(value, fully=fully)
    if isinstance(value, tuple):
        items = tuple(_redact_field(item, fully) for item in value)
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    return redact(value, fully=fully) if isinstance(value, dict | list) else value


def _hide_marked(holder: Wire, value: Any) -> Any:
    return mask_declared_secrets(value, merge_secrets_schemas(None, *holder._annexes))


def redact_event(event: Event, *, fully: bool, workflow: str | None = None) -> Event:
    """Return an event with its secrets redacted.

    Args:
        event: the event.
        fully: whether to redact for a viewer.
        workflow: the run's workflow, whose schema marks the secrets in a result. Without it the whole result is masked.
    """
    if not fully:
        return redact_model(event, fully=False)
    if event._annexes and isinstance(event.data, dict):
        values = {name: _hide_marked(event, event.data[name]) for name in VALUE_FIELDS if name in event.data}
        event = event.model_copy(update={"data": event.data | values})
    redacted = redact_model(event, fully=True)
    if not isinstance(redacted.data, dict):
        return redacted
    data = _redact_typed_values(event, redacted.data, workflow)
    return redacted.model_copy(update={"data": _mask_untyped_values(event, data)})


def _redact_typed_values(event: Event, data: dict[str, Any], workflow: str | None) -> dict[str, Any]:
    """Redact the value in an event's data by its declared type."""
    match event.type, data:
        case "run.started", {"input": value}:
            return data | {"input": redact(value, fully=True, schema=_schemas(event.name)[0])}
        case "run.continued", {"input": value}:
            return data | {"input": _redact_if_known(value, workflow, _schemas(workflow)[0])}
        case "run.completed", {"result": value} if value is not None:
            return data | {"result": _redact_if_known(value, workflow, _schemas(workflow)[1])}
        case "step.completed" | "child.completed", {"result": value}:
            return data | {"result": _redact_outcome(value, event.type.partition(".")[0], event.name)}
        case "state.published", {"value": value}:
            value = redact(value, fully=True, schema=event.data.get("schema"))
            (value,) = redact({event.name: value}, fully=True).values()
            return {**event.data, "value": value}  # a large value needs the schema again once it is loaded
        case _:
            return dict(data)


def _redact_if_known(value: Any, workflow: str | None, schema: dict[str, Any] | None) -> Any:
    return redact(value, fully=True, schema=schema) if workflow in known_workflows() else MASK


def _mask_untyped_values(event: Event, data: dict[str, Any]) -> dict[str, Any]:
    """Mask the values in an event's data whose types, which would declare their secrets, are unknown here."""
    if event.type.startswith(("request.", "call.")):
        return _mask_request_values(data)
    if event.type == "step.failed":  # the parts of an exception
        return data | {name: MASK for name in ("args", "attributes", "fields", "own") if data.get(name)}
    if event.type == "patch.taken" and is_tool_call(event.name or ""):
        return dict.fromkeys(data, MASK)
    return data


def redact_result(data: bytes, workflow: str) -> bytes:
    """Return the JSON of a run's result, redacted for a viewer."""
    return redact_json(data, fully=True, schema=_schemas(workflow)[1])


def _schemas(workflow: str | None) -> tuple[dict[str, Any] | None, dict[str, Any] | None]:
    known: Workflow[..., Any] | None = known_workflows().get(workflow or "")
    return (None, None) if known is None else (known.parameters.schema, known.output.schema())


def _redact_outcome(result: Any, kind: str, name: str | None) -> Any:
    """Redact the result of a step or child run by its declared type."""
    if kind == "child":
        return redact(result, fully=True, schema=_schemas(name)[1])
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
        name: redact(getattr(request, name), fully=True, schema=request._redaction_schema) for name in _SCHEMA_FIELDS
    }
    if request.kind == "attention" and isinstance(values["payload"], dict) and "result" in values["payload"]:
        values["payload"] = values["payload"] | {"result": MASK}  # earlier code made it, so its type is unknown
    changed = {name: value for name, value in values.items() if value is not getattr(request, name)}
    if "payload" in changed or redacted.prompt is not request.prompt:
        changed["digest"] = MASK  # it could confirm a guess of a redacted value
    if request.kind == "approval" and request.schema_ is not None:
        changed["schema_"] = None  # it may reveal parts of the payload, and only voters need it
    if changed:
        redacted = redacted.model_copy(update=changed)
        redacted._annex = ""  # it may contain redacted keys
    return redacted


def redact_schedule(schedule: ScheduleInfo, *, fully: bool) -> ScheduleInfo:
    """Return a schedule with its input redacted like the input of its runs."""
    given = _hide_marked(schedule, schedule.input) if fully else schedule.input
    redacted = redact(given, fully=fully, schema=_schemas(schedule.workflow)[0] if fully else None)
    return schedule.model_copy(update={"input": redacted})


def unredacted(update: Update) -> Update:
    """Return the update behind a redacted view, for the engine's rules. Nothing of it may reach the principal."""
    return update._update if isinstance(update, _RedactedUpdate) else update


class _RedactedUpdate(Update):
    """A redacted view of an update. If `run` is given, it replaces the snapshot."""

    __slots__ = ("_fully", "_run", "_update")

    def __init__(self, update: Update, *, fully: bool, run: RunSnapshot | None = None) -> None:
        self._update, self._fully, self._run = update, fully, run
        self.may_rewind = update.may_rewind
        self.run_id, self.status, self.event, self.result = update.run_id, update.status, update.event, update.result
        if fully and self.result is not None:
            schema = _schemas(update.read().workflow)[1]
            preview_value, large = preview(self.result)
            if large is not None:
                self.result = format_placeholder(
                    large.digest, large.size, redact(preview_value, fully=True, schema=schema)
                )
            else:
                self.result = redact_json(self.result.encode(), fully=True, schema=schema).decode()
        reply = update.reply
        self.reply = redact_request(reply, fully=fully) if isinstance(reply, Request) else reply

    def read(self) -> RunSnapshot:
        return redact_model(self._run or self._update.read(), fully=self._fully)

    def requests(self) -> list[Request]:
        return [redact_request(request, fully=self._fully) for request in self._update.requests()]

    def events(self) -> list[Event]:
        return [redact_event(event, fully=self._fully) for event in self._update.events()]


def redact_update(update: Update, run: RunSnapshot, *, fully: bool) -> Update:
    """Return a redacted update with `run` as its snapshot."""
    return _RedactedUpdate(update, fully=fully, run=run)


def redact_any(value: Any, *, fully: bool) -> Any:
    """Redact any return value of an engine. Counts, workers and the like have no secrets and are returned unchanged."""
    match value:
        case Update():
            return _RedactedUpdate(value, fully=fully)
        case Request():
            return redact_request(value, fully=fully)
        case ScheduleInfo():
            return redact_schedule(value, fully=fully)
        case StepRecord(kind="request", result=dict() as data) if fully:
            return redact_model(value.model_copy(update={"result": _mask_request_values(data)}), fully=True)
        case StepRecord(kind="step" | "child") if fully and value.result is not None:
            result = _redact_outcome(_hide_marked(value, value.result), value.kind, value.name)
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
