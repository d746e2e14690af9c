"""Loads the input of a run. It may have fields that the code does not know: they are newer, or were removed."""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from osprotocol._definition.parameters import Arguments, Parameters
from osprotocol._runtime.calls.compare import INPUT, AcceptAs, Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.operations.matching.changed_types import check_type
from osprotocol._runtime.operations.matching.recorded_calls import load
from osprotocol._runtime.signals import Unwind
from osprotocol._values.serialization.provenance import provenance_of
from osprotocol._values.type_metadata import has_metadata
from osprotocol.errors import InvalidValueError

_LONG_INPUT: Final = 2_048
"""The length from which inspecting and copying a task's input is a noticeable cost."""


def load_input(attempt: Attempt, stored: str | bytes) -> Arguments:
    """Return the arguments for the workflow's function.

    Raises:
        Unwind: the input does not fit, so the run is released to another worker, or asks for attention.
    """
    state, unknown = attempt.claim.state, dict[str, Any]()

    def read(data: str | bytes) -> tuple[Parameters, Arguments]:
        nonlocal stored, unknown
        parameters = attempt.claim.workflow.parameters  # resolves annotations, which may fail too
        try:
            found = parameters.load(data, state.input_digest) if state.chapter == 1 else parameters.load(data)
            return parameters, found
        except InvalidValueError as error:
            if provenance_of(data).checksum and not parameters.has_unknown(error):
                return parameters.lenient, parameters.lenient.load(data)
            rest = None if state.is_from_first_release else parameters.without_removed(data, error)
            if rest is None:
                raise
            stored, unknown = rest
            return parameters, parameters.load(stored)

    parameters, arguments = load(attempt, INPUT, "input of the run", read, stored)
    if parameters.has_records and not state.is_from_first_release:
        if provenance_of(stored).checksum:  # of any other, the unknown fields below say enough
            codec, values = parameters.as_loaded(arguments)
            check_type(attempt, INPUT, codec, stored, values)
        unknown |= parameters.ignored_fields(stored, arguments)
    if unknown:
        _check_unknown_fields(attempt, unknown)
    is_long_task = len(stored) >= _LONG_INPUT and attempt.claim.workflow._is_task and state.chapter == 1
    if is_long_task and parameters.are_plain_json and not has_metadata(stored):
        attempt.caller.note_plain_input(partial(parameters.load, stored, state.input_digest))
    return arguments


def _check_unknown_fields(attempt: Attempt, fields: dict[str, Any]) -> None:
    """Ignore unknown input fields only if no other worker may know them, and the run has started or loses nothing.

    Raises:
        Unwind: the run is released to another worker, or asks for attention.
    """
    history, names = attempt.history, ", ".join(fields)
    has_started = history.has_operations or attempt.claim.state.attempt > 1
    would_lose = any(value is not None for value in fields.values())
    must_ask = would_lose and not has_started and attempt.claim.state.cancel == "none"
    if not history.accepts.covers_input and (must_ask or attempt.codes_elsewhere(for_input=True)):
        text = f"The input of the run has fields that the code does not know, and would lose: {names}"
        problems = [{"path": path, "message": "is not a field of its type"} for path in fields]
        recorded, asked = f"an input with {names}", "an input without them"
        attempt.stop_for_mismatch(
            Difference(INPUT, recorded, asked, text, {"problems": problems}, AcceptAs(INPUT, None), not must_ask)
        )
        raise Unwind
    if would_lose:
        attempt.claim.warn_once(f"the code ignores these unknown fields of the input: {names}")
