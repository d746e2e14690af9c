"""How the first release identified calls, retried steps and presented outcomes, for the runs that it started.

Workflow code may have passed an error's text or an approval on to a step, so a replay must get them exactly as they
were.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, assert_never

from osprotocol._compat import RETRY_DEFAULTS
from osprotocol._lifecycle import policy
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.compat.old_digests import arguments_digest
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.type_metadata import without_metadata
from osprotocol.errors import ApprovalRejectedError, ChildFailedError, InputExpiredError, StepFailedError
from osprotocol.protocol.retry import Retry
from osprotocol.workflow import StepDefinition, step_definition


def step_backoff_of(state: RunState) -> Callable[[Retry, int, float], int]:
    """Return the function that gives the retry delays of a run's steps."""
    return step_backoff_us if state.is_from_first_release else policy.step_backoff_us


def step_backoff_us(retry: Retry, n: int, fraction: float) -> int:
    """Return the microseconds before retry `n` of a step. Omitted options mean no backoff, no cap and no jitter."""
    options = {name: old if name in retry._defaulted else getattr(retry, name) for name, old in RETRY_DEFAULTS.items()}
    return policy.backoff_us(n, retry.delay_ms, fraction=fraction, **options)


def partial_step(
    history: History, position: str, fn: Callable[..., Any], old_digest: Callable[[], str]
) -> StepDefinition | None:
    """Return the step that the first release made of a `functools.partial`, if the journal has a call in that form.

    That release ignored the arguments that the partial holds. `old_digest` returns its digest of the others.
    """
    records = (history.recorded.get(position), *history.reusable.at(position), *history.undone.at(position))
    steps = (record for record in records if record is not None and record.kind == "step")
    old_calls = {(step.name, step.digest) for step in steps if step.has_old_digest}
    if not old_calls:
        return None
    definition = step_definition(fn)
    if (definition.options.name, old_digest()) not in old_calls:
        return None
    return replace(definition, result=step_definition(_untyped).result)


def _untyped() -> Any:
    """Stand in for a partial's function, whose annotations the first release did not read."""


def recorded_child(state: RunState, recorded: Recorded, data: bytes) -> bool:
    """Return whether a record is the one that the first release wrote for a child run with this input."""
    return state.is_from_first_release and recorded.digest == child_digest(without_metadata(data))


def child_digest(named_input: bytes) -> str:
    """Return the digest of a child run's input, which was the bare value of its only parameter, or null."""
    value = named_input.decode().partition(":")[2].removesuffix("}")
    return arguments_digest((value or "null",), {}, first=True)


# ------------------------------------------------------------------- outcomes


def recorded_failure(info: dict[str, Any]) -> bool:
    """Return whether the first release recorded a step's failure. Later releases always store one of these fields."""
    return "traceback" not in info and "attributes" not in info


def declared_error(declared: tuple[type[Exception], ...], info: dict[str, Any]) -> Exception | None:
    """Rebuild a declared exception with its constructor. Return None if that needs more than was stored."""
    kind = next((kind for kind in declared if kind.__name__ == info.get("raises")), None)
    try:
        return None if kind is None else kind(*info["args"])
    except TypeError:
        return None


def restore_text(error: StepFailedError | ChildFailedError | InputExpiredError | ApprovalRejectedError) -> None:
    """Restore the text that the first release gave an error, which was never truncated."""
    run_id = error.run_id
    match error:
        case StepFailedError():
            tries = f" after {error.attempts} attempts" if error.attempts > 1 else ""
            text = f"step {error.step!r} failed{tries}: {error.error_type}: {error.message} (run {run_id})"
        case ChildFailedError():
            why = f": {error.error_type}: {error.message}" if error.error_type else ""
            text = f"child run {run_id} of workflow {error.workflow!r} ended {error.status}{why}"
        case InputExpiredError():
            text = f"run {run_id}: nobody answered {error.prompt!r} within {error.timeout_ms} ms"
        case ApprovalRejectedError():
            text = f"run {run_id}: approval {error.outcome}: {error.reason or 'no reason given'}"
        case _:
            assert_never(error)
    error._verbatim = " ".join(text.splitlines())
