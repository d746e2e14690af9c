"""Puts the code of a run, its steps and the runs that it starts into the run's trace."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, TypeVar

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.repetition import is_repeating
from osprotocol._runtime.signals import StoppedEarly
from osprotocol._tracing.contexts import has_begun, is_same_trace
from osprotocol._tracing.provider import current_tracer
from osprotocol.protocol.retry import RetryLater

T = TypeVar("T")


def attributes_of(state: RunState) -> dict[str, str | int | float]:
    """Return the attributes of every span of a run."""
    return {"osp.run.id": state.id, "osp.workflow": state.workflow}


def enter_run(state: RunState) -> None:
    """Make the run's span the parent in the current context variables, which belong to its code or to a callback."""
    tracer = current_tracer()
    if tracer is not None and has_begun(state.trace_context):
        tracer.enter(state.trace_context, attributes_of(state), is_repeating)


def parent_here(state: RunState) -> str | None:
    """Return the context of the span that the code of a run has open, or else the run's own."""
    tracer, stored = current_tracer(), state.trace_context
    if tracer is None or stored is None or not has_begun(stored):
        return stored
    current = tracer.current_context()
    return current if is_same_trace(stored, current) else stored


async def traced_try(
    claim: Claim,
    name: str,
    position: str,
    number: int,
    execute: Callable[[Callable[[], None] | None], Coroutine[Any, Any, T]],
) -> T:
    """Execute one try of a step in a span. `execute` gets the function that makes it the step's current span."""
    tracer, parent, clock = current_tracer(), parent_here(claim.state), claim.owner.clock
    if tracer is None or parent is None or not has_begun(parent):
        return await execute(None)
    attributes = attributes_of(claim.state) | {"osp.step.name": name}
    own = attributes | {"osp.step.key": position, "osp.step.try": number, "osp.run.attempt": claim.state.attempt}
    span = tracer.start(f"step {name}", parent, clock.now(), own)
    outcome, error_type = "interrupted", None
    try:
        result = await execute(partial(tracer.enter, span or parent, attributes))
        outcome = "completed"
        return result
    except RetryLater:
        outcome = "postponed"
        raise
    except Exception as error:
        if not isinstance(error, Withdrawn | StoppedEarly):
            outcome, error_type = "failed", type(error).__name__
        raise
    finally:
        if span is not None:
            span.end(clock.now(), {"osp.outcome": outcome}, error_type)
