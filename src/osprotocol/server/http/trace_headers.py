"""Reads a request's W3C trace headers, so that the runs that the request starts join the sender's trace.

`middleware.py` wraps each request in `joining_trace`, which sets the context variable `given_context`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from starlette.datastructures import Headers
from starlette.types import Scope

from osprotocol._tracing.contexts import from_headers, given_context, is_same_trace
from osprotocol._tracing.provider import caller_context


@contextmanager
def joining_trace(scope: Scope) -> Iterator[None]:
    """Make the trace context in the request's headers the parent of the runs that start in the block.

    If an application around ours already has a span of that trace open, that span remains the parent.
    """
    headers = Headers(scope=scope)
    context = from_headers(",".join(headers.getlist("traceparent")), ",".join(headers.getlist("tracestate")))
    token = given_context.set(None if context is None or is_same_trace(context, caller_context()) else context)
    try:
        yield
    finally:
        given_context.reset(token)
