"""Finds the application's OpenTelemetry tracer, without importing OpenTelemetry.

Tracing is optional, and should cost nothing when unused. So `tracer.py`, which does import OpenTelemetry, is loaded
only once the application has set a tracer provider.
"""

import sys
from typing import TYPE_CHECKING

from osprotocol._tracing.contexts import caller_context_override

if TYPE_CHECKING:
    from osprotocol._tracing.tracer import Tracer

OTEL_TRACE_MODULE = "opentelemetry.trace"
"""The name of OpenTelemetry's tracing module. For speed, hot paths look for it in `sys.modules` before calling here."""


def current_tracer() -> Tracer | None:
    """Return the tracer for the application's provider; None if no provider is set, or if it is disabled."""
    api = sys.modules.get(OTEL_TRACE_MODULE)
    # Other libraries import the API even when tracing is off. Check its private global first, because without a
    # provider, `get_tracer_provider` reads the environment on each call. If a version of the API lacks that global, the
    # default (`api`, which is not None) continues to the public way.
    if api is None or getattr(api, "_TRACER_PROVIDER", api) is None:
        return None
    from osprotocol._tracing.tracer import global_tracer

    return global_tracer()


def caller_context() -> str | None:
    """Return the trace context of the caller's current span, as text (see `contexts.py`); None if there is none."""
    override = caller_context_override.get()
    if override is not None:
        return override or None
    tracer = current_tracer()
    return None if tracer is None else tracer.current_context()
