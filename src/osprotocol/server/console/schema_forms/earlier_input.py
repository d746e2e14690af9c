"""Reads an earlier run's input and labels, to prefill the start form of a new run.

The input is read as the current user sees it, so its secrets are redacted. Each redacted part becomes `HIDDEN`, which
leaves its field empty. Otherwise the new run would get the mask as its input.
"""

from dataclasses import dataclass, field
from typing import Any

from osprotocol._definition.parameters import as_named_fields_by_shape
from osprotocol._lifecycle.schedules import SCHEDULE_LABEL, TICK_LABEL
from osprotocol._values.redaction import MASK
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.events import WorkflowInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.console.schema_forms.prefill import HIDDEN, has_hidden
from osprotocol.server.console.schema_forms.shapes import ABSENT
from osprotocol.server.state import ScopedState

_SCHEDULE_LABELS = (SCHEDULE_LABEL, TICK_LABEL)


@dataclass(frozen=True, slots=True)
class EarlierRun:
    """The values that the start form copies from an earlier run.

    Attributes:
        input: the run's arguments by name, with `HIDDEN` for secrets; `ABSENT` if there are none to copy.
        is_large: whether the input cannot be copied, because it is too large or its event is missing or has no data.
            The form then shows the workflow's defaults.
        labels: the run's labels, except those that a schedule set.
    """

    run: RunSnapshot
    input: Any = ABSENT
    is_large: bool = False
    labels: dict[str, str] = field(default_factory=dict)

    @property
    def has_secrets(self) -> bool:
        """Whether some fields are left empty because they hold secrets."""
        return has_hidden(self.input)


async def read_earlier_run(state: ScopedState, workflow: WorkflowInfo, run_id: str) -> EarlierRun:
    """Read the input and labels to copy from a run.

    Raises:
        RunNotFoundError: the run does not exist.
        InvalidOptionError: the run belongs to another workflow.
    """
    # `get` returns an `Update`, whose `read` returns the run's snapshot.
    run = (await state.engine.get(run_id)).read()
    if run.workflow != workflow.name:
        raise InvalidOptionError("from", f"run {run.id} is one of workflow {run.workflow!r}, not {workflow.name!r}")
    labels = {name: value for name, value in run.labels.items() if name not in _SCHEDULE_LABELS}
    if workflow.input_schema is None:
        return EarlierRun(run, labels=labels)
    schema = workflow.input_schema
    # The input is in the first event of the run's current chapter. `read_events` takes the number after which to begin,
    # and a limit.
    events = await state.engine.read_events(run.id, run.chapter_event - 1, 1)
    if not events or not isinstance(events[0].data, dict) or events[0].large is not None:
        return EarlierRun(run, is_large=True, labels=labels)
    # The form needs arguments by name, so a bare input such as ``7`` is wrapped as ``{"order": 7}``.
    return EarlierRun(run, _hide_redacted(as_named_fields_by_shape(events[0].data.get("input"), schema)), labels=labels)


def _hide_redacted(value: Any) -> Any:
    """Return the value with each redacted part replaced by `HIDDEN`. A redacted key hides its whole object."""
    if isinstance(value, dict):
        if any(MASK in key for key in value):
            return HIDDEN
        return {key: _hide_redacted(part) for key, part in value.items()}
    if isinstance(value, list):
        return [_hide_redacted(part) for part in value]
    return HIDDEN if isinstance(value, str) and MASK in value else value
