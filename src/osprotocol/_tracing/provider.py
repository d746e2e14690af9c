"""Finds the application's tracer provider, without importing OpenTelemetry."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from osprotocol._tracing.contexts import given_context

if TYPE_CHECKING:
    from osprotocol._tracing.tracer import Tracer

API = "opentelemetry.trace"
"""Paths that every run takes look for this in `sys.modules` before they call anything here."""


def current_tracer() -> Tracer | None:
    """Return the tracer of the application's provider; None as long as it has not set one."""
    api = sys.modules.get(API)
    # Libraries import the API anyway. Without a provider, `get_tracer_provider` reads the environment each time.
    if api is None or getattr(api, "_TRACER_PROVIDER", api) is None:
        return None
    from osprotocol._tracing.tracer import global_tracer

    return global_tracer()


def caller_context() -> str | None:
    """Return the context of the span in which the caller is."""
    given = given_context.get()
    if given is not None:
        return given or None
    tracer = current_tracer()
    return None if tracer is None else tracer.current_context()
