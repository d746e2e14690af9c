"""The input of a run, so that another one can start with it, or with most of it."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any

from osprotocol._definition.parameters import named_by_shape
from osprotocol._lifecycle.schedules import LABEL, TICK
from osprotocol._values.redaction import MASK
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.console.schema_forms.prefill import HIDDEN, has_hidden
from osprotocol.server.console.schema_forms.shapes import ABSENT
from osprotocol.server.state import ServingFor

_OF_A_SCHEDULE = (LABEL, TICK)


@dataclass(frozen=True, slots=True)
class EarlierRun:
    """What a form takes from a run.

    Attributes:
        input: its arguments by name, with `HIDDEN` for secrets; `ABSENT` if there are none to take.
        is_large: whether the input is too large for a form; this one has the workflow's defaults.
        labels: those that do not come from a schedule.
    """

    run: RunSnapshot
    input: Any = ABSENT
    is_large: bool = False
    labels: dict[str, str] = field(default_factory=dict)

    @property
    def hides(self) -> bool:
        """Whether fields are empty because they have secrets."""
        return has_hidden(self.input)


async def earlier_run(here: ServingFor, workflow: WorkflowInfo, run_id: str) -> EarlierRun:
    """Read what there is to take from a run.

    Raises:
        RunNotFoundError: there is none.
        InvalidOptionError: it is a run of another workflow.
    """
    run = (await here.engine.get(run_id)).read()
    if run.workflow != workflow.name:
        raise InvalidOptionError("from", f"run {run.id} is one of workflow {run.workflow!r}, not {workflow.name!r}")
    labels = {name: value for name, value in run.labels.items() if name not in _OF_A_SCHEDULE}
    if workflow.input_schema is None:
        return EarlierRun(run, labels=labels)
    schema = workflow.input_schema
    events = await here.engine.read_events(run.id, run.chapter_event - 1, 1)
    if not events or not isinstance(events[0].data, dict) or events[0].large is not None:
        return EarlierRun(run, is_large=True, labels=labels)
    return EarlierRun(run, _unmasked(named_by_shape(events[0].data.get("input"), schema)), labels=labels)


def _unmasked(value: Any) -> Any:
    """A value with `HIDDEN` for each part that was redacted."""
    if isinstance(value, dict):
        return HIDDEN if any(MASK in key for key in value) else {key: _unmasked(part) for key, part in value.items()}
    if isinstance(value, list):
        return [_unmasked(part) for part in value]
    return HIDDEN if isinstance(value, str) and MASK in value else value
