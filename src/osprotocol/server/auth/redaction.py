"""Blacking out secrets in what an engine answers. What is blacked out for whom is in `_redaction`."""

from __future__ import annotations

from typing import Any, TypeVar

from pydantic import BaseModel

from osprotocol._values.large import text_of
from osprotocol._values.redaction import MASK, redact, redact_json, redact_text
from osprotocol.engine import Update
from osprotocol.protocol.events import Event, LogLine, Page, StepRecord
from osprotocol.protocol.large import preview
from osprotocol.protocol.request import Request
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.workflow import Workflow, known_workflows

M = TypeVar("M", bound=BaseModel)


def clean_model(model: M, *, fully: bool, skipped: frozenset[str] = frozenset()) -> M:
    """A shape without secrets; the same object when there is nothing to black out."""
    changed = {}
    for name in type(model).model_fields:
        value = getattr(model, name)
        clean = value if name in skipped else _clean(value, fully)
        if clean is not value:
            changed[name] = clean
    return model.model_copy(update=changed) if changed else model


def _clean(value: Any, fully: bool) -> Any:
    if isinstance(value, BaseModel):
        return clean_model(value, fully=fully)
    if type(value) is str:
        return redact_text(value, fully=fully)
    if isinstance(value, tuple):
        items = tuple(_clean(item, fully) for item in value)
        return value if all(new is old for new, old in zip(items, value, strict=True)) else items
    return redact(value, fully=fully) if isinstance(value, dict | list) else value


def clean_event(event: Event, *, fully: bool, workflow: str | None = None) -> Event:
    """An event without secrets.

    Args:
        event: it.
        fully: for somebody who may only look.
        workflow: of its run, whose schema tells what is secret in a result; without it all of a result is.
    """
    clean = clean_model(event, fully=fully)
    if not fully or not isinstance(clean.data, dict):
        return clean
    data = dict(clean.data)
    if event.type == "run.started" and "input" in data:
        data["input"] = redact(data["input"], fully=True, schema=_schemas(event.name)[0])
    elif event.type == "run.continued" and "input" in data:
        known = workflow in known_workflows()
        data["input"] = redact(data["input"], fully=True, schema=_schemas(workflow)[0]) if known else MASK
    elif event.type == "run.completed" and data.get("result") is not None:
        known = workflow in known_workflows()
        data["result"] = redact(data["result"], fully=True, schema=_schemas(workflow)[1]) if known else MASK
    elif event.type.startswith("request."):
        data = _without_answer(data)
    return clean.model_copy(update={"data": data})


def clean_result(data: bytes, workflow: str) -> bytes:
    """JSON of a run's result as a viewer may see it."""
    return redact_json(data, fully=True, schema=_schemas(workflow)[1])


def _schemas(workflow: str | None) -> tuple[dict[str, Any] | None, dict[str, Any] | None]:
    known: Workflow[..., Any] | None = known_workflows().get(workflow or "")
    return (None, None) if known is None else (known.info.input_schema, known.info.output_schema)


def _without_answer(told: dict[str, Any]) -> dict[str, Any]:
    """What the journal tells of a request, without what only the schema in the request could judge."""
    return told | {name: MASK for name in ("digest", "payload", "value") if name in told}


_VALUES = ("payload", "original", "answer")
"""What the schema of a request is about."""


def clean_request(request: Request, *, fully: bool) -> Request:
    """A question as it may be seen; `fully` as for somebody who may only look."""
    if not fully:
        return request
    clean = clean_model(request, fully=True, skipped=frozenset(("schema_", *_VALUES)))
    values = {name: redact(getattr(request, name), fully=True, schema=request.schema_) for name in _VALUES}
    changed = {name: value for name, value in values.items() if value is not getattr(request, name)}
    if "payload" in changed or clean.prompt is not request.prompt:
        changed["digest"] = MASK  # by which a guess of what is blacked out could be proved
    if request.kind == "approval" and request.schema_ is not None:
        changed["schema_"] = None  # it may name parts of the payload, and only voters need it
    if changed:
        clean = clean.model_copy(update=changed)
        clean._annex = ""  # it may have keys that are blacked out
    return clean


def clean_schedule(schedule: ScheduleInfo, *, fully: bool) -> ScheduleInfo:
    """A schedule as it may be seen: its input as that of its runs."""
    given = redact(schedule.input, fully=fully, schema=_schemas(schedule.workflow)[0] if fully else None)
    return schedule.model_copy(update={"input": given})


class _CleanUpdate(Update):
    """An update without what may not be seen; `run` stands in for its snapshot."""

    __slots__ = ("_fully", "_run", "_update")

    def __init__(self, update: Update, *, fully: bool, run: RunSnapshot | None = None) -> None:
        self._update, self._fully, self._run = update, fully, run
        self.run_id, self.status, self.event, self.result = update.run_id, update.status, update.event, update.result
        if fully and self.result is not None:
            schema = _schemas(update.read().workflow)[1]
            shown, large = preview(self.result)
            if large is not None:
                self.result = text_of(large.digest, large.size, redact(shown, fully=True, schema=schema))
            else:
                self.result = redact_json(self.result.encode(), fully=True, schema=schema).decode()
        reply = update.reply
        self.reply = clean_request(reply, fully=fully) if isinstance(reply, Request) else reply

    def read(self) -> RunSnapshot:
        return clean_model(self._run or self._update.read(), fully=self._fully)

    def requests(self) -> list[Request]:
        return [clean_request(request, fully=self._fully) for request in self._update.requests()]

    def events(self) -> list[Event]:
        return [clean_event(event, fully=self._fully) for event in self._update.events()]


def clean_update(update: Update, run: RunSnapshot, *, fully: bool) -> Update:
    """An update without secrets, with another snapshot of its run."""
    return _CleanUpdate(update, fully=fully, run=run)


def clean(value: Any, *, fully: bool) -> Any:
    """What an engine answered, cleaned; counts, workers and the like have no secrets."""
    match value:
        case Update():
            return _CleanUpdate(value, fully=fully)
        case Request():
            return clean_request(value, fully=fully)
        case ScheduleInfo():
            return clean_schedule(value, fully=fully)
        case StepRecord(kind="request", result=dict() as told) if fully:
            return clean_model(value.model_copy(update={"result": _without_answer(told)}), fully=True)
        case RunSnapshot() | LogLine() | StepRecord():
            return clean_model(value, fully=fully)
        case Page():
            return Page(items=tuple(clean(item, fully=fully) for item in value.items), next_cursor=value.next_cursor)
        case list():
            return [clean(item, fully=fully) for item in value]
        case _:
            return value
