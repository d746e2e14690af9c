"""Puts a run's code, its steps and the runs that it starts into the run's trace.

A run may execute in several processes, so the context of its span is stored in `RunState.trace_context`. This module
makes that span the parent of what the code does, and creates a span for each try of a step. Without a tracer, or before
the run's span has begun, nothing is traced. `_engine/runs/spans.py` has the spans for starts, waits and ends.
"""

from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any

from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.branches import Withdrawn
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.repetition import is_repeating
from osprotocol._runtime.signals import StoppedEarly
from osprotocol._tracing.contexts import has_start_span, is_same_trace
from osprotocol._tracing.provider import current_tracer
from osprotocol.protocol.retry import RetryLater


def attributes_of(state: RunState) -> dict[str, str | int | float]:
    """Return the attributes that every span of a run has."""
    return {"osp.run.id": state.id, "osp.workflow": state.workflow}


def enter_run(state: RunState) -> None:
    """Make the run's span the parent of new spans in the current context, which is that of its code or a callback."""
    tracer = current_tracer()
    if tracer is not None and has_start_span(state.trace_context):
        # The tracer asks `is_repeating`, to drop the spans that replayed code would create a second time.
        tracer.enter(state.trace_context, attributes_of(state), is_repeating)


def current_parent_context(state: RunState) -> str | None:
    """Return the trace context of the span that the run's code has open, or else the run's own trace context.

    An open span of another trace is ignored. The result is None if the run has no stored trace context.
    """
    tracer, stored = current_tracer(), state.trace_context
    if tracer is None or stored is None or not has_start_span(stored):
        return stored
    current = tracer.current_context()
    return current if is_same_trace(stored, current) else stored


async def traced_try[T](
    claim: Claim,
    name: str,
    position: str,
    number: int,
    execute: Callable[[Callable[[], None] | None], Coroutine[Any, Any, T]],
) -> T:
    """Execute one try of a step in a span, and return the try's result.

    Args:
        claim: the claim on the step's run.
        name: the name of the step.
        position: the position of the step.
        number: the number of the try.
        execute: performs the try. It receives a function that makes the span current in the step's context, or None if
            nothing is traced.
    """
    tracer, parent, clock = current_tracer(), current_parent_context(claim.state), claim.owner.clock
    if tracer is None or parent is None or not has_start_span(parent):
        return await execute(None)
    attributes = attributes_of(claim.state) | {"osp.step.name": name}
    try_attributes: dict[str, str | int | float] = attributes | {
        "osp.step.key": position,
        "osp.step.try": number,
        "osp.run.attempt": claim.state.attempt,
    }
    span = tracer.start(f"step {name}", parent, clock.now(), try_attributes)
    # This outcome stays if a `BaseException`, such as a cancel, ends the try.
    outcome, error_type = "interrupted", None
    try:
        # `span` is None if the tracer has created none. The step's own spans then go under `parent`.
        result = await execute(partial(tracer.enter, span or parent, attributes))
        outcome = "completed"
        return result
    except RetryLater:
        outcome = "postponed"
        raise
    except Exception as error:
        # These two errors mean that the engine has stopped the step, which counts as interrupted and not as failed.
        if not isinstance(error, Withdrawn | StoppedEarly):
            outcome, error_type = "failed", type(error).__name__
        raise
    finally:
        if span is not None:
            span.end(clock.now(), {"osp.outcome": outcome}, error_type)
