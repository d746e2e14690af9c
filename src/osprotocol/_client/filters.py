"""Convert the filter arguments that users write, as for `Client.runs`, to the `Filter` that an engine takes."""

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any

from osprotocol._foundation.ids import normalize_id
from osprotocol.engine import Filter
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunStatus
from osprotocol.workflow import Workflow

Labels = Mapping[str, str] | str | Sequence[str]
Statuses = RunStatus | str | Sequence[RunStatus | str]


def filter_of(
    status: Statuses | None = None,
    workflow: str | Workflow[..., Any] | None = None,
    label: Labels | None = None,
    text: str | None = None,
    started_after: datetime | None = None,
    started_before: datetime | None = None,
    parent: str | None = None,
    ended_after: datetime | None = None,
    ended_before: datetime | None = None,
    failure: str | None = None,
    continued: bool | None = None,
    children: bool | None = None,
    arguments: str | None = None,
) -> Filter:
    """Validate the arguments of `Client.runs`, and return them as a `Filter`. None means no restriction.

    `Filter` in `engine.py` says what each argument selects. `status` and `label` take one value or several.

    Raises:
        InvalidOptionError: an argument is not valid.
    """
    if status is None:
        status = ()
    requested: Sequence[RunStatus | str] = (status,) if isinstance(status, str) else status
    try:
        statuses = tuple(RunStatus(each) for each in requested)
    except ValueError as error:
        valid_names = ", ".join(each.value for each in RunStatus)
        raise InvalidOptionError("status", f"{error}; use one of {valid_names}") from None
    if arguments is not None and (type(arguments) is not str or not arguments.strip()):
        raise InvalidOptionError("arguments", f"must be a text to search for, not {arguments!r:.60}")
    workflow_name = workflow.name if isinstance(workflow, Workflow) else workflow
    return Filter(
        status=statuses,
        workflow=workflow_name,
        labels=_labels(label),
        text=text,
        started_after=started_after,
        started_before=started_before,
        parent_id=parent and normalize_id(parent),
        continued=continued,
        children=children,
        ended_after=ended_after,
        ended_before=ended_before,
        failure=failure,
        arguments=arguments,
    )


def _labels(label: Labels | None) -> Mapping[str, str]:
    """Return labels as a mapping. They may also be given as ``"name=value"``, or as a list of such strings."""
    if label is None or isinstance(label, Mapping):
        return label or {}
    pairs = [text.partition("=") for text in ((label,) if isinstance(label, str) else label)]
    value_by_name: dict[str, str] = {}
    for name, sign, value in pairs:
        if not sign or not name:
            raise InvalidOptionError("label", f"{name!r} must have the form NAME=VALUE")
        if value_by_name.setdefault(name, value) != value:
            raise InvalidOptionError(
                "label", f"{name!r} has two values, but a run has one; list, change or prune once for each"
            )
    return value_by_name
