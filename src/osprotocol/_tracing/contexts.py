"""Represents trace contexts as text, as a run stores them and as HTTP carries them, without OpenTelemetry.

A *context* identifies a span. It is a W3C ``traceparent`` (``version-traceid-spanid-flags``), followed by a space and
the ``tracestate`` if there is one.

A new run does not have a span yet, so it stores its *cause*: ``under:CONTEXT`` to become a child of that span, or
``after:CONTEXT`` to begin a new trace with a link to it. The first process with a tracer that changes the run creates
the run's start span, and replaces the cause with that span's context. In this way, processes without a tracer still
pass a trace on.

So a run's *stored* value is one of three: None if it is not traced yet, a cause, or the context of its start span.
"""

import re
from contextvars import ContextVar

UNDER, AFTER = "under:", "after:"
_TRACEPARENT = re.compile(r"(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}")
"""Matches the beginning of a valid ``traceparent``. The standard forbids the version ff, and ids that are all zeros."""
_TRACESTATE = re.compile(r"[ -~]{1,512}")
"""Matches a ``tracestate`` that is kept: up to 512 printable ASCII characters."""

caller_context_override: ContextVar[str | None] = ContextVar("osprotocol_trace", default=None)
"""The context of a caller in another thread or process, which overrides the current span.

An empty string means that the caller has no context. None means that there is no override.
"""


def has_start_span(stored: str | None) -> bool:
    """Return whether a run's stored value is the context of its start span, rather than a cause or None."""
    return stored is not None and not stored.startswith((UNDER, AFTER))


def cause_under(context: str | None) -> str | None:
    """Return the cause for a run that joins the trace of a caller or of another run.

    `context` is the caller's context, or the other run's stored value:

    - A context becomes ``under:CONTEXT``.
    - A cause is returned as it is, because the other run has no span yet.
    - None or an empty string yields None.
    """
    return f"{UNDER}{context}" if context and has_start_span(context) else context or None


def cause_after(stored: str | None) -> str | None:
    """Return the cause for a run or chapter that begins a new trace, linked to what an earlier run has `stored`."""
    return None if stored is None else f"{AFTER}{stored.removeprefix(UNDER).removeprefix(AFTER)}"


def is_same_trace(context: str, other: str | None) -> bool:
    """Return whether two contexts have the same trace id, which is their second field."""
    return other is not None and context.split("-")[1] == other.split("-")[1]


def to_headers(context: str | None) -> dict[str, str]:
    """Return the HTTP headers that carry a context."""
    traceparent, _, tracestate = (context or "").partition(" ")
    return {name: value for name, value in (("traceparent", traceparent), ("tracestate", tracestate)) if value}


def from_headers(traceparent: str, tracestate: str) -> str | None:
    """Return the context in HTTP headers, or None. As the standard requires, an invalid header counts as absent."""
    traceparent = traceparent.strip()
    match = _TRACEPARENT.match(traceparent)
    if match is None:
        return None
    if (rest := traceparent[match.end() :]) and (traceparent.startswith("00") or rest[0] != "-"):
        return None  # only versions after 00 may have more fields, each after a hyphen
    # Only the fields of version 00 are kept, so store that version.
    context = f"00{match[0][2:]}"
    return f"{context} {tracestate}" if _TRACESTATE.fullmatch(tracestate) else context
