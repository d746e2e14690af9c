"""Removes the traces of hidden workflows from the runs, events and steps that a limited user sees.

A *principal* (the authenticated caller) may be *limited* to certain workflows; all other workflows and their runs are
*hidden*. A visible run can still reveal hidden ones. It refers to its parent and its children, to what these wait for
and how they ended, and to the runs that hold the slots of its concurrency limit.

`ScopedEngine` and the live streams pass their data through `WorkflowScope`. They decide themselves whether the run as a
whole is visible, and `redaction.py` masks secrets.
"""

from collections.abc import Sequence
from typing import Any, Final

from pydantic import BaseModel

from osprotocol._engine.views.holds import runs_named_in
from osprotocol._lifecycle.saga_records import THREAD_ABANDONED, THREAD_ENDED
from osprotocol._lifecycle.state import START_STEP
from osprotocol._text.status import HIDDEN_FAILURE, without_hidden_child
from osprotocol.engine import Engine, EventHead
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.events import Event, StepRecord
from osprotocol.protocol.snapshot import ErrorInfo, RunSnapshot, Waiting
from osprotocol.server.auth.permissions import Principal

OTHER_WORKFLOW: Final = "another workflow"
"""The text that is shown in place of a hidden workflow's name."""
_HIDDEN_CHILD_ERROR: Final = {"type": "ChildFailedError", "message": HIDDEN_FAILURE}
"""The error that is shown in place of a hidden child's error."""
_CHILD_EVENT_TYPES: Final = ("child.started", "child.completed")
"""The event types whose name is the child run's workflow."""
_STEP_EVENT_TYPES: Final = ("step.started", "step.completed", "step.failed")
"""The event types of steps. A `ctx.start` is recorded as a step named `START_STEP` plus the started workflow."""
_THREAD_EVENT_TYPES: Final = (THREAD_ABANDONED, THREAD_ENDED)
"""The event types about a saga's abandoned threads. Their data may name a step of any descendant run."""
_OWN_VALUE_EVENT_PREFIXES: Final = (
    "run.started", "run.continued", "run.completed", "value.", "patch.", "state.", "call.", "request.",
)  # fmt: skip
"""How the types of the events with only a run's own values begin. These stay exact, because people work with them."""


def may_reference_other_runs(event_type: str) -> bool:
    """Return whether events of a type can contain data of another run. Any error may quote that of a child."""
    return not event_type.startswith(_OWN_VALUE_EVENT_PREFIXES)


class WorkflowScope:
    """Limits data to one principal's workflows. Methods return the same object when there is nothing to remove.

    Args:
        engine: the unscoped engine, for looking up the workflow of a referenced run.
        principal: the user or token that will see the data.
    """

    def __init__(self, engine: Engine, principal: Principal) -> None:
        self._engine = engine
        self._principal = principal
        self._is_limited = principal.workflows is not None
        # `_is_hidden` caches its last answer, since the runs of a list often have the same parent, or wait for the same
        # run.
        self._last_run_id = ""
        self._is_last_run_hidden = False

    async def run(self, run: RunSnapshot) -> RunSnapshot:
        """Return a run without its references to runs of hidden workflows."""
        if not self._is_limited:
            return run
        # `stuck` is a text that says why the run does not continue, and it may name other runs. `runs_named_in` returns
        # their ids, and a replacement text that names no run.
        ids_in_stuck, anonymous_stuck = runs_named_in(run.stuck or "")
        referenced = {run.parent_id, *(wait.run_id for wait in run.waiting_on), *ids_in_stuck}
        hidden_ids = {run_id for run_id in referenced if run_id is not None and await self._is_hidden(run_id)}
        # `retrying` describes the failed try that is being retried, so it may quote a child's error too.
        error, retrying = self.without_child_errors((run.error, run.retrying))
        if not hidden_ids and error is run.error and retrying is run.retrying:
            return run
        changes = {
            "parent_id": None if run.parent_id in hidden_ids else run.parent_id,
            "waiting_on": _visible_waits(run.waiting_on, hidden_ids),
            "stuck": run.stuck if hidden_ids.isdisjoint(ids_in_stuck) else anonymous_stuck,
            "error": error,
            "retrying": retrying,
        }
        return run.model_copy(update=changes)

    async def event(self, event: Event) -> Event:
        """Return an event without its data about hidden runs. Of a hidden child, only the status and start remain."""
        if not self._is_limited or not may_reference_other_runs(event.type):
            return event
        original_data = event.data if isinstance(event.data, dict) else {}
        name, data = await self._visible_name_and_data(event.type, event.name, original_data)
        if name is event.name and data is original_data:
            return event
        # Drop `large` too, the reference by which a hidden large value could be loaded.
        return event.model_copy(update={"name": name, "data": data, "large": None})

    async def head(self, head: EventHead) -> EventHead:
        """Filter an event head, which is an event without its possibly large values, in the same way as `event`."""
        if not self._is_limited or not may_reference_other_runs(head.type):
            return head
        name, data = await self._visible_name_and_data(head.type, head.name, head.data)
        return head if name is head.name and data is head.data else head._replace(name=name, data=data)

    def step(self, step: StepRecord) -> StepRecord:
        """Return a step record without the name, result and error of a hidden run that it started."""
        if self._starts_hidden_run(step.name):
            return step.model_copy(update={"name": START_STEP + OTHER_WORKFLOW, "result": None, "error": None})
        # The name of a child's record is the child's workflow.
        is_hidden_child = step.kind == "child" and not self._principal.sees(step.name)
        if not is_hidden_child:
            error, arguments = self.without_child_errors((step.error, step.arguments))
            is_same = error is step.error and arguments is step.arguments
            return step if is_same else step.model_copy(update={"error": error, "arguments": arguments})
        error = None if step.error is None else ErrorInfo.model_validate(_HIDDEN_CHILD_ERROR)
        changes = {"name": OTHER_WORKFLOW, "title": None, "result": None, "large": None, "error": error}
        return step.model_copy(update=changes)

    def _starts_hidden_run(self, step_name: str | None) -> bool:
        """Return whether a step's name is that of a `ctx.start` of a hidden workflow."""
        return (
            step_name is not None
            and step_name.startswith(START_STEP)
            and not self._principal.sees(step_name.removeprefix(START_STEP))
        )

    def without_child_errors[V](self, value: V) -> V:
        """Replace each string in a value that quotes the error or traceback of a child in a hidden workflow."""
        scrubbed: V = self._scrub(value) if self._is_limited else value
        return scrubbed

    def _scrub(self, value: Any) -> Any:
        """Replace each quoted error of a hidden child in a nested value. Return the same object if nothing changes.

        `without_hidden_child` in `_text/status.py` recognizes such a quotation in one string.
        """
        if isinstance(value, str):
            return without_hidden_child(value, self._principal.sees)
        if isinstance(value, list | tuple):
            items = [self._scrub(item) for item in value]
            return (
                value
                if all(scrubbed is original for scrubbed, original in zip(items, value, strict=True))
                else type(value)(items)
            )
        if not isinstance(value, dict | BaseModel):
            return value
        changes = {
            name: scrubbed
            for name, original in dict(value).items()
            if (scrubbed := self._scrub(original)) is not original
        }
        if not changes:
            return value
        return value | changes if isinstance(value, dict) else value.model_copy(update=changes)

    async def _visible_name_and_data(
        self, event_type: str, name: str | None, data: dict[str, Any]
    ) -> tuple[str | None, dict[str, Any]]:
        """Return an event's name and data without references to hidden runs; the same objects if there are none.

        Callers compare by identity to see whether anything was removed.
        """
        if event_type in _THREAD_EVENT_TYPES:
            return name, {}  # It is not known which run the data names, so drop all of it.
        if event_type in _STEP_EVENT_TYPES and self._starts_hidden_run(name):
            return START_STEP + OTHER_WORKFLOW, {}
        if event_type == "step.completed":
            return name, data  # A step's result is one of the run's own values.
        if event_type in _CHILD_EVENT_TYPES and not self._principal.sees(name or ""):
            visible_data: dict[str, Any] = {key: data[key] for key in ("status", "startedAt") if key in data}
            if data.get("error"):
                visible_data["error"] = _HIDDEN_CHILD_ERROR
            return OTHER_WORKFLOW, visible_data
        if await self._has_id_of_hidden_child(event_type, data):
            data = {key: value for key, value in data.items() if key != "runId"}
        return name, self._scrub(data)

    async def _has_id_of_hidden_child(self, event_type: str, data: dict[str, Any]) -> bool:
        """Return whether an event that does not name a child's workflow has the id of a hidden child."""
        is_about_unnamed_child = event_type.startswith("child.") and event_type not in _CHILD_EVENT_TYPES
        return is_about_unnamed_child and "runId" in data and await self._is_hidden(data["runId"])

    async def _is_hidden(self, run_id: str) -> bool:
        """Return whether the run with this id belongs to a hidden workflow."""
        if run_id != self._last_run_id:
            try:
                workflow = (await self._engine.get(run_id)).read().workflow
            except RunNotFoundError:
                return False  # the id of a deleted run reveals nothing
            self._last_run_id = run_id
            self._is_last_run_hidden = not self._principal.sees(workflow)
        return self._is_last_run_hidden


def _visible_waits(waits: Sequence[Waiting], hidden_ids: set[str]) -> tuple[Waiting, ...]:
    """Drop the waits of hidden children. A wait for a slot (kind "place") stays, without a hidden holder's id."""
    visible = []
    for wait in waits:
        if wait.run_id not in hidden_ids:
            visible.append(wait)
        elif wait.kind == "place":
            visible.append(wait.model_copy(update={"run_id": None}))
    return tuple(visible)
