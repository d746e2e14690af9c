"""Reads a request's W3C trace headers, so that the runs that the request starts join the sender's trace.

`middleware.py` wraps each request in `joining_trace`, which sets the context variable `caller_context_override`.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from starlette.datastructures import Headers
from starlette.types import Scope

from osprotocol._tracing.contexts import caller_context_override, from_headers, is_same_trace
from osprotocol._tracing.provider import caller_context


@contextmanager
def joining_trace(scope: Scope) -> Iterator[None]:
    """Make the trace context in the request's headers the parent of the runs that start in the block.

    If an application around ours already has a span of that trace open, that span remains the parent.
    """
    headers = Headers(scope=scope)
    context = from_headers(",".join(headers.getlist("traceparent")), ",".join(headers.getlist("tracestate")))
    token = caller_context_override.set(
        None if context is None or is_same_trace(context, caller_context()) else context
    )
    try:
        yield
    finally:
        caller_context_override.reset(token)
