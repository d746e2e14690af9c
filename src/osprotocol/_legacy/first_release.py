"""Reproduces how the first release identified calls, retried steps and presented outcomes.

The first release is early 0.1 (commit 376b92e). Workflow code may have passed an error's text or an approval on to a
step, where it became part of the step's digest. So a replay must get such values exactly as they were, or the call
would no longer match its record. The functions are independent, and `_runtime/operations/` calls each where it applies.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, assert_never

from osprotocol._legacy.digests import arguments_digest
from osprotocol._lifecycle import policy
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.identity.sets import call_without_sorting
from osprotocol._values.tagged.exceptions import subclass_with_message
from osprotocol._values.type_metadata import without_metadata
from osprotocol.errors import ApprovalRejectedError, ChildFailedError, InputExpiredError, StepFailedError
from osprotocol.protocol.retry import Retry
from osprotocol.workflow import StepDefinition, step_definition

_RETRY_DEFAULTS: frozendict[str, Any] = frozendict(backoff="none", max_delay_ms=None, jitter=0.0)
"""The defaults of `Retry` in early 0.1, where they differ from today's."""


def step_backoff_us(state: RunState, retry: Retry, n: int, fraction: float) -> int:
    """Return the delay before retry `n` of a step. In a run of the first release, omitted options keep its defaults."""
    if not state.is_from_first_release:
        return policy.step_backoff_us(retry, n, fraction)
    options = {
        name: old_default if name in retry._defaulted else getattr(retry, name)
        for name, old_default in _RETRY_DEFAULTS.items()
    }
    return policy.backoff_us(n, retry.delay_ms, fraction=fraction, **options)


def partial_step(
    history: History, position: str, fn: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> StepDefinition | None:
    """Return the step as the first release defined it for a `functools.partial`, if the journal has it in that form.

    That release ignored the arguments that the partial holds. None means that no such call was recorded at `position`.
    """
    # A retry may have moved the record from its position to the `reusable` or `undone` records.
    records = (history.recorded.get(position), *history.reusable.at(position), *history.undone.at(position))
    steps = (record for record in records if record is not None and record.kind == "step")
    old_calls = {(step.name, step.digest) for step in steps if step.has_bare_digest}
    if not old_calls:
        return None
    definition = step_definition(fn)
    if (definition.options.name, arguments_digest(args, kwargs, first=True)) not in old_calls:
        return None
    return replace(definition, result=step_definition(_untyped).result)


def _untyped() -> Any:
    """Stand in for a partial's function, whose annotations the first release did not read."""


def child_digests(input_json: bytes) -> tuple[str, str]:
    """Return the digests that late 0.1 and the first release gave the input of a child run."""
    plain = without_metadata(input_json)
    return arguments_digest((plain.decode(),), {}), _child_digest(plain)


def has_child_digest(state: RunState, recorded: Recorded, input_json: bytes) -> bool:
    """Return whether 0.1 recorded a child run with this input. That is known even if the child has been deleted."""
    late, _ = child_digests(input_json)
    return recorded.digest == late or is_child_record(state, recorded, input_json)


def is_child_record(state: RunState, recorded: Recorded, input_json: bytes) -> bool:
    """Return whether the first release wrote this record for a child run whose input has the JSON `input_json`."""
    return state.is_from_first_release and recorded.digest == _child_digest(without_metadata(input_json))


def _child_digest(named_input: bytes) -> str:
    """Return the digest that the first release gave the input of a child run.

    `named_input` is a JSON object with at most one field, such as ``{"order":7}``. That release stored the bare value
    of the only parameter (``7``), or ``null`` without one.
    """
    value = named_input.decode().partition(":")[2].removesuffix("}")
    # The JSON text is digested as a single string argument. `first` selects the digest of early 0.1.
    return arguments_digest((value or "null",), {}, first=True)


def payload_serializer[T](state: RunState, serialize: Callable[..., T]) -> Callable[..., T]:
    """Return what writes an approval's payload. The first release did not sort sets, and digested that JSON."""
    return partial(call_without_sorting, serialize) if state.is_from_first_release else serialize


# ------------------------------------------------------------------- outcomes


def is_failure_record(failure: dict[str, Any]) -> bool:
    """Return whether the first release recorded a step's failure. Later releases always store one of these fields.

    The record decides, and not the age of the run, because a new child run may have inherited an old record.
    """
    return "traceback" not in failure and "attributes" not in failure


def declared_error(declared: tuple[type[Exception], ...], failure: dict[str, Any]) -> Exception | None:
    """Rebuild the exception of a failed step by calling its class with the stored arguments, as that release did.

    `declared` has the classes in the step's ``raises=``. Return None if the failure names none of them, or if the
    constructor needs more than was stored.
    """
    error_class = next((candidate for candidate in declared if candidate.__name__ == failure.get("raises")), None)
    try:
        return None if error_class is None else error_class(*failure["args"])
    except TypeError:
        return None


def late_declared_error(error_class: Any, base_class: Any, info: dict[str, Any]) -> Exception | None:
    """Rebuild an exception from a record of late 0.1 (62416b8), exactly as that release did.

    The workflow may have passed the exception's text to a step, so the text must not change. If `error_class` cannot be
    instantiated or printed that way, use a class that has the recorded message. Return None if no class works.
    """
    if error_class is None:
        return None
    try:
        error: Exception = error_class.__new__(error_class, *info["args"])
    except TypeError:
        if base_class in (None, error_class):
            return None
        return late_declared_error(subclass_with_message(base_class, info["message"]), None, info)
    error.__dict__.update(info.get("attributes", {}))
    try:
        str(error)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return late_declared_error(subclass_with_message(error_class, info["message"]), None, info)
    return error


def restore_error_text(error: StepFailedError | ChildFailedError | InputExpiredError | ApprovalRejectedError) -> None:
    """Give an error the message that it had in the first release, which was one line and never truncated."""
    run_id = error.run_id
    match error:
        case StepFailedError():
            tries = f" after {error.attempts} attempts" if error.attempts > 1 else ""
            text = f"step {error.step!r} failed{tries}: {error.error_type}: {error.message} (run {run_id})"
        case ChildFailedError():
            cause = f": {error.error_type}: {error.message}" if error.error_type else ""
            text = f"child run {run_id} of workflow {error.workflow!r} ended {error.status}{cause}"
        case InputExpiredError():
            text = f"run {run_id}: nobody answered {error.prompt!r} within {error.timeout_ms} ms"
        case ApprovalRejectedError():
            text = f"run {run_id}: approval {error.outcome}: {error.reason or 'no reason given'}"
        case _:
            assert_never(error)
    # `_verbatim` replaces the message that the error would compose from its fields.
    error._verbatim = " ".join(text.splitlines())
