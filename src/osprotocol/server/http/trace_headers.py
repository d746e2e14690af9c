"""The ``traceparent`` header of a request: the runs that it starts join the sender's trace."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from starlette.datastructures import Headers
from starlette.types import Scope

from osprotocol._tracing.contexts import from_headers, given_context, is_same_trace
from osprotocol._tracing.provider import caller_context


@contextmanager
def joining_trace(scope: Scope) -> Iterator[None]:
    """Use the request's trace context in the block, unless an application around ours has a span of that trace open."""
    headers = Headers(scope=scope)
    context = from_headers(",".join(headers.getlist("traceparent")), ",".join(headers.getlist("tracestate")))
    token = given_context.set(None if context is None or is_same_trace(context, caller_context()) else context)
    try:
        yield
    finally:
        given_context.reset(token)
