"""How the first release identified calls, retried steps and presented outcomes, for the runs that it started.

Workflow code may have passed an error's text or an approval on to a step, so a replay must get them exactly as they
were.
"""

from __future__ import annotations

from typing import Any, assert_never

from osprotocol._compat import RETRY_DEFAULTS
from osprotocol._lifecycle.policy import backoff_us
from osprotocol._runtime.compat.old_digests import arguments_digest
from osprotocol.errors import ApprovalRejectedError, ChildFailedError, InputExpiredError, StepFailedError
from osprotocol.protocol.retry import Retry


def step_backoff_us(retry: Retry, n: int, fraction: float) -> int:
    """Return the microseconds before retry `n` of a step. Omitted options mean no backoff, no cap and no jitter."""
    options = {name: old if name in retry._defaulted else getattr(retry, name) for name, old in RETRY_DEFAULTS.items()}
    return backoff_us(n, retry.delay_ms, fraction=fraction, **options)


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
