"""Turns a run's stored input into the arguments for the workflow's function.

The input may have been written by other code than this worker has, so it may contain fields that this code does not
know. Either the fields are newer than the code, as during a rolling deploy, or a deploy has removed them. They are
never dropped silently: the run goes to a worker that may know them, a person is asked, or the log gets a warning.
"""

from functools import partial
from typing import Any, Final, NamedTuple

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


class _LoadedInput(NamedTuple):
    """The result of `_read_input`.

    Attributes:
        parameters: the workflow's parameters that have loaded the input; perhaps `Parameters.lenient`, a copy that
            ignores unknown fields.
        arguments: the arguments for the workflow's function.
        json: the JSON that was loaded, which lacks the `removed_arguments`.
        removed_arguments: the stored arguments whose parameters no longer exist, by path.
    """

    parameters: Parameters
    arguments: Arguments
    json: str | bytes
    removed_arguments: dict[str, Any]


def load_input(attempt: Attempt, stored: str | bytes) -> Arguments:
    """Return the arguments for the workflow's function, given the JSON of the run's input.

    Raises:
        Unwind: the input does not fit the code, so the run is released to another worker, or asks for attention.
    """
    state = attempt.claim.state
    # `load_or_stop` calls `_read_input`, and turns its error into a mismatch. Removed arguments count as unknown
    # fields.
    parameters, arguments, data, unknown_fields = load_or_stop(
        attempt, INPUT_KEY, "input of the run", partial(_read_input, attempt), stored
    )
    # `has_records`: some parameter's type has named fields, as a dataclass or a model does.
    if parameters.has_records and not state.is_from_first_release:
        # Only an input that was written with a declared type can be compared with the current type. For any other
        # input, the check of unknown fields below is enough.
        # The checksum identifies that declared type.
        if provenance_of(data).checksum:
            codec, values = parameters.as_loaded(arguments)
            check_type_change(attempt, INPUT_KEY, codec, data, values)
        unknown_fields |= parameters.ignored_fields(data, arguments)
    if unknown_fields:
        _check_unknown_fields(attempt, unknown_fields)
    # For a long input of plain JSON, a task's step parses the text again, which is faster than copying the arguments.
    is_long_task = len(data) >= _LONG_INPUT_LENGTH and attempt.claim.workflow._is_task and state.chapter == 1
    if is_long_task and parameters.are_plain_json and not has_metadata(data):
        attempt.caller.note_plain_input(partial(parameters.load, data, state.input_digest))
    return arguments


def _read_input(attempt: Attempt, data: str | bytes) -> _LoadedInput:
    """Load the JSON of an input, and tolerate unknown fields and removed parameters, which the caller then checks.

    Raises:
        InvalidValueError: the input has other problems.
    """
    state = attempt.claim.state
    parameters = attempt.claim.workflow.parameters  # resolves the annotations, which may also fail
    try:
        # `input_digest` describes the input of the first chapter only.
        arguments = parameters.load(data, state.input_digest) if state.chapter == 1 else parameters.load(data)
        return _LoadedInput(parameters, arguments, data, {})
    except InvalidValueError as error:
        # If the input was written with a declared type, and every argument still has its parameter, load it again
        # ignoring the unknown fields inside the arguments.
        has_declared_type = provenance_of(data).checksum
        if has_declared_type and not parameters.has_unknown_argument(error):
            return _LoadedInput(parameters.lenient, parameters.lenient.load(data), data, {})
        # Otherwise, the only problem that can be repaired is an argument whose parameter was removed.
        stripped = None if state.is_from_first_release else parameters.without_removed(data, error)
        if stripped is None:
            raise
        remaining_json, removed_arguments = stripped
        return _LoadedInput(parameters, parameters.load(remaining_json), remaining_json, removed_arguments)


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
    # `covers_input`: a person has accepted the input. `codes_elsewhere` has the other workers' versions of the input
    # that have not mismatched yet.
    if not history.accepts.covers_input and (must_ask or attempt.codes_elsewhere(for_input=True)):
        text = f"The input of the run has fields that the code does not know, and would lose: {names}"
        problems = [{"path": path, "message": "is not a field of its type"} for path in fields]
        difference = Difference(
            key=INPUT_KEY,
            recorded=f"an input with {names}",
            asked="an input without them",
            text=text,
            values={"problems": problems},
            # What a person's answer ``accept`` records.
            accept=AcceptAs(INPUT_KEY, digest=None),
            # If True, the run is only released for the other worker, and nobody is asked.
            may_replace=not must_ask,
        )
        attempt.stop_for_mismatch(difference)
        raise Unwind
    if would_lose:
        attempt.claim.warn_once(f"the code ignores these unknown fields of the input: {names}")
