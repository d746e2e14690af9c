"""Old releases only: reproduces how the first release identified calls, retried steps and presented outcomes.

The first release is early 0.1 (commit 376b92e). Workflow code may have passed an error's text or an approval on to a
step, where it became part of the step's digest. So a replay must get such values exactly as they were, or the call
would no longer match its record. The functions are independent, and `_runtime/operations/` calls each where it applies.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any, assert_never

from osprotocol._legacy.old_digests import arguments_digest
from osprotocol._lifecycle import policy
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.type_metadata import without_metadata
from osprotocol.errors import ApprovalRejectedError, ChildFailedError, InputExpiredError, StepFailedError
from osprotocol.protocol.retry import Retry
from osprotocol.workflow import StepDefinition, step_definition

RETRY_DEFAULTS: frozendict[str, Any] = frozendict(backoff="none", max_delay_ms=None, jitter=0.0)
"""The defaults of `Retry` in early 0.1, where they differ from today's."""


def step_backoff_of(state: RunState) -> Callable[[Retry, int, float], int]:
    """Return the function that computes the retry delays of a run's steps, by the release that started the run."""
    return step_backoff_us if state.is_from_first_release else policy.step_backoff_us


def step_backoff_us(retry: Retry, n: int, fraction: float) -> int:
    """Return the delay in microseconds before retry `n` of a step, with the defaults of the first release.

    Options that the user omitted mean no backoff, no cap and no jitter. `fraction` is the random number for the jitter.
    """
    # `_defaulted` names the options that the user omitted. They get that release's defaults instead of today's.
    options = {
        name: old_default if name in retry._defaulted else getattr(retry, name)
        for name, old_default in RETRY_DEFAULTS.items()
    }
    return policy.backoff_us(n, retry.delay_ms, fraction=fraction, **options)


def partial_step(
    history: History, position: str, fn: Callable[..., Any], old_digest: Callable[[], str]
) -> StepDefinition | None:
    """Return the step as the first release defined it for a `functools.partial`, if the journal has it in that form.

    That release ignored the arguments that the partial holds. None means that no such call was recorded at `position`.

    Args:
        history: the history of the run.
        position: the position of the call.
        fn: the partial.
        old_digest: returns that release's digest of the remaining arguments. It is called only if needed.
    """
    # A retry may have moved the record from its position to the `reusable` or `undone` records.
    records = (history.recorded.get(position), *history.reusable.at(position), *history.undone.at(position))
    steps = (record for record in records if record is not None and record.kind == "step")
    # An old digest covers only the JSON of the arguments.
    old_calls = {(step.name, step.digest) for step in steps if step.has_old_digest}
    if not old_calls:
        return None
    definition = step_definition(fn)
    if (definition.options.name, old_digest()) not in old_calls:
        return None
    return replace(definition, result=step_definition(_untyped).result)


def _untyped() -> Any:
    """Stand in for a partial's function, whose annotations the first release did not read."""


def is_child_record(state: RunState, recorded: Recorded, input_json: bytes) -> bool:
    """Return whether the first release wrote this record for a child run whose input has the JSON `input_json`."""
    return state.is_from_first_release and recorded.digest == child_digest(without_metadata(input_json))


def child_digest(named_input: bytes) -> str:
    """Return the digest that the first release gave the input of a child run.

    `named_input` is a JSON object with at most one field, such as ``{"order":7}``. That release stored the bare value
    of the only parameter (``7``), or ``null`` without one.
    """
    value = named_input.decode().partition(":")[2].removesuffix("}")
    # The JSON text is digested as a single string argument. `first` selects the digest of early 0.1.
    return arguments_digest((value or "null",), {}, first=True)


# ------------------------------------------------------------------- outcomes


def is_failure_record(failure: dict[str, Any]) -> bool:
    """Return whether the first release recorded a step's failure. Later releases always store one of these fields."""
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
