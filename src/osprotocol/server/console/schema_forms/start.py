"""Starts a run from the submitted start form of a workflow.

The route in ``pages/workflows.py`` calls `parse_run_options` for the form's fixed fields, and then `start` with the
fields that were generated from the workflow's input schema.
"""

from collections.abc import Mapping
from typing import Any

from osprotocol._definition.parameters import as_named_fields
from osprotocol._foundation import limits
from osprotocol._foundation.durations import read_duration
from osprotocol._values.json import digest, encode
from osprotocol._values.problems import is_shortened
from osprotocol.errors import InvalidOptionError, InvalidValueError
from osprotocol.protocol.run import RunOptions
from osprotocol.protocol.timeout import Timeout
from osprotocol.server.console.schema_forms.fields import Form
from osprotocol.server.console.schema_forms.parsing import ParsedForm, parse_form
from osprotocol.server.console.schema_forms.shapes import ABSENT
from osprotocol.server.console.submitting import Submission
from osprotocol.server.state import ScopedState
from osprotocol.workflow import find_workflow

TIMEOUT_ACTIONS = (
    ("fail", "the run fails"),
    ("cancel", "the run is cancelled"),
    ("continue", "the run continues, with a log entry"),
)
"""The choices for what happens when a run times out: the value of ``on_timeout``, and its label."""
_FIELD_BY_OPTION = {"Timeout.ms": "timeout", "RunOptions.labels": "labels", "RunOptions.idempotency_key": "key"}
"""The form field at which to show an `InvalidOptionError`, by the option that the error names."""


def parse_run_options(entries: Mapping[str, str]) -> tuple[RunOptions | None, list[tuple[str, str]]]:
    """Parse the run options. Return (options, []), or (None, problems) with each invalid field's name and message.

    Args:
        entries: the form's fields, each of which may be empty. ``labels`` has one ``name=value`` per line, ``timeout``
            is a duration such as ``1h30m``, ``on_timeout`` is a value of `TIMEOUT_ACTIONS`, and ``key`` is the
            idempotency key.
    """
    problems: list[tuple[str, str]] = []
    labels: dict[str, str] = {}
    for line in filter(None, map(str.strip, entries["labels"].splitlines())):
        name, separator, value = line.partition("=")
        if not separator or not name.strip():
            problems.append(("labels", f"{line[:60]!r} must have the form name=value"))
        labels[name.strip()] = value.strip()
    text = entries["timeout"].strip().lower()
    seconds = read_duration(text)
    if text and seconds is None:
        problems.append(("timeout", f"{text[:40]!r} is not a duration; use 30s, 5m, 1h30m or 7d"))
    if problems:
        return None, problems
    try:
        timeout = None
        if seconds is not None:
            action: Any = entries["on_timeout"] if entries["on_timeout"] in dict(TIMEOUT_ACTIONS) else "fail"
            timeout = Timeout(ms=round(min(seconds, limits.DURATION_MS) * 1_000), on_timeout=action)
        return RunOptions(timeout=timeout, labels=labels, idempotency_key=entries["key"] or None), []
    except InvalidOptionError as error:
        return None, [(_FIELD_BY_OPTION[error.option], error.problem)]


async def start(state: ScopedState, name: str, form: Form | None, options: RunOptions, nonce: str) -> str:
    """Start a run and return its id. Resubmitting a form returns the same run, unless its entries have changed.

    `name` is the workflow's name, and `form` is None if the workflow takes no input. `nonce` is the random text that
    identifies this copy of the form (see `Submission`).

    Raises:
        InvalidValueError: the input is not valid; the error has the path of each problem.
        UnknownWorkflowError: this server has not loaded the workflow.
    """
    input_json = _input_json(name, form)
    fingerprint = digest(input_json + encode(options.to_wire()).encode())[:16]

    async def start_run() -> str:
        return (await state.engine.start(name, input_json, options)).run_id

    return await Submission(state, nonce, fingerprint).start_once(start_run)


def _input_json(name: str, form: Form | None) -> bytes:
    """Return the input as JSON, validated and serialized by the workflow's parameter types."""
    workflow = find_workflow(name)
    parsed = ParsedForm(ABSENT, ()) if form is None else parse_form(form, is_typed=True)
    fields = {} if form is None or parsed.value is ABSENT else as_named_fields(parsed.value, form.schema)
    # The schema check has cut its list of problems short. Let the parameter types raise instead, because they count all
    # problems.
    if is_shortened(parsed.problems):
        workflow.parameters.read_named(fields)
    if parsed.problems:
        raise InvalidValueError(f"input of workflow {name!r}", parsed.problems)
    text = encode(fields)
    if len(text.encode()) > limits.PAYLOAD_BYTES:
        raise InvalidValueError(f"input of workflow {name!r}", (("$", "is too large"),))
    return workflow.parameters.dump(*workflow.parameters.read_named(fields))
