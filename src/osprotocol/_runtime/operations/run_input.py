"""Turns a run's stored input into the arguments for the workflow's function.

The input may have been written by other code than this worker has, so it may contain fields that this code does not
know. Either the fields are newer than the code, as during a rolling deploy, or a deploy has removed them. They are
never dropped silently: the run goes to a worker that may know them, a person is asked, or the log gets a warning.
"""

from __future__ import annotations

from functools import partial
from typing import Any, Final

from osprotocol._definition.parameters import Arguments, Parameters
from osprotocol._runtime.calls.compare import INPUT_KEY, AcceptAs, Difference
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.operations.matching.changed_types import check_type_change
from osprotocol._runtime.operations.matching.recorded_calls import load_or_stop
from osprotocol._runtime.signals import Unwind
from osprotocol._values.serialization.provenance import provenance_of
from osprotocol._values.type_metadata import has_metadata
from osprotocol.errors import InvalidValueError

_LONG_INPUT_LENGTH: Final = 2_048
"""The length of an input's JSON from which inspecting and copying a task's arguments has a noticeable cost."""


def load_input(attempt: Attempt, stored: str | bytes) -> Arguments:
    """Return the arguments for the workflow's function, given the JSON of the run's input.

    Raises:
        Unwind: the input does not fit the code, so the run is released to another worker, or asks for attention.
    """
    state, unknown_fields = attempt.claim.state, dict[str, Any]()

    def read(data: str | bytes) -> tuple[Parameters, Arguments]:
        nonlocal stored, unknown_fields
        parameters = attempt.claim.workflow.parameters  # resolves the annotations, which may also fail
        try:
            loaded = parameters.load(data, state.input_digest) if state.chapter == 1 else parameters.load(data)
            return parameters, loaded
        except InvalidValueError as error:
            # The input was written with a declared type, and every argument still has its parameter. Load it again
            # ignoring the unknown fields inside the arguments, which are checked below.
            if provenance_of(data).checksum and not parameters.has_unknown(error):
                return parameters.lenient, parameters.lenient.load(data)
            # Otherwise, the only problem that can be repaired is an argument whose parameter was removed.
            stripped = None if state.is_from_first_release else parameters.without_removed(data, error)
            if stripped is None:
                raise
            stored, unknown_fields = stripped
            return parameters, parameters.load(stored)

    parameters, arguments = load_or_stop(attempt, INPUT_KEY, "input of the run", read, stored)
    if parameters.has_records and not state.is_from_first_release:
        # Only an input that was written with a declared type can be compared with the current type. For any other
        # input, the check of unknown fields below is enough.
        if provenance_of(stored).checksum:
            codec, values = parameters.as_loaded(arguments)
            check_type_change(attempt, INPUT_KEY, codec, stored, values)
        unknown_fields |= parameters.ignored_fields(stored, arguments)
    if unknown_fields:
        _check_unknown_fields(attempt, unknown_fields)
    # For a long input of plain JSON, a task's step parses the text again, which is faster than copying the arguments.
    is_long_task = len(stored) >= _LONG_INPUT_LENGTH and attempt.claim.workflow._is_task and state.chapter == 1
    if is_long_task and parameters.are_plain_json and not has_metadata(stored):
        attempt.caller.note_plain_input(partial(parameters.load, stored, state.input_digest))
    return arguments


def _check_unknown_fields(attempt: Attempt, fields: dict[str, Any]) -> None:
    """Decide whether the code may ignore the input fields that it does not know, given as values by path.

    Unless a person has accepted the input, the run is released if another worker has code that may know the fields. A
    person is asked if the run has not started yet and would lose a value other than None. In all other cases the run
    continues, with a warning if it loses a value.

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
            Difference(
                INPUT_KEY, recorded, asked, text, {"problems": problems}, AcceptAs(INPUT_KEY, None), not must_ask
            )
        )
        raise Unwind
    if would_lose:
        attempt.claim.warn_once(f"the code ignores these unknown fields of the input: {names}")
