"""Trace contexts as text: as a run stores them, and as HTTP carries them. This needs no OpenTelemetry.

A context is a W3C ``traceparent``, followed by a space and the ``tracestate`` if there is one. A new run stores its
cause instead, as `under` or `after` give it. The first process with a tracer that changes the run replaces that with
the context of the run's start span, so processes without a tracer pass a trace on.
"""

from __future__ import annotations

import re
from contextvars import ContextVar

UNDER, AFTER = "under:", "after:"
_TRACEPARENT = re.compile(r"(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}")
_TRACESTATE = re.compile(r"[ -~]{1,512}")

given_context: ContextVar[str | None] = ContextVar("osprotocol_trace", default=None)
"""The context of a caller in another thread or process, or "" if it has none. It overrides the current span."""


def has_begun(stored: str | None) -> bool:
    """Return whether a run's stored context is that of its start span."""
    return stored is not None and not stored.startswith((UNDER, AFTER))


def under(context: str | None) -> str | None:
    """Return the cause of a run that joins the trace of a caller, or of another run."""
    return f"{UNDER}{context}" if context and has_begun(context) else context or None


def after(stored: str | None) -> str | None:
    """Return the cause of a run or chapter that begins a trace with a link to an earlier one."""
    return None if stored is None else f"{AFTER}{stored.removeprefix(UNDER).removeprefix(AFTER)}"


def is_same_trace(context: str, other: str | None) -> bool:
    """Return whether two contexts have the same trace id."""
    return other is not None and context.split("-")[1] == other.split("-")[1]


def to_headers(context: str | None) -> dict[str, str]:
    """Return the HTTP headers that carry a context."""
    traceparent, _, tracestate = (context or "").partition(" ")
    return {name: value for name, value in (("traceparent", traceparent), ("tracestate", tracestate)) if value}


def from_headers(traceparent: str, tracestate: str) -> str | None:
    """Return the context in HTTP headers. As the standard says, an invalid header counts as none."""
    traceparent = traceparent.strip()
    found = _TRACEPARENT.match(traceparent)
    if found is None:
        return None
    if (rest := traceparent[found.end() :]) and (traceparent.startswith("00") or rest[0] != "-"):
        return None  # only later versions may have more fields
    context = f"00{found[0][2:]}"
    return f"{context} {tracestate}" if _TRACESTATE.fullmatch(tracestate) else context
