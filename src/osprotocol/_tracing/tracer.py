"""Creates the spans of runs through the OpenTelemetry API. Get a `Tracer` from `current_tracer` in `provider.py`.

A run outlives a process, so a span's parent is passed as a *context*: the text form that `contexts.py` defines. Times
are microseconds since 1970. Samplers, processors and exporters are the application's code and must not fail a run, so
their errors are only logged. OpenTelemetry has a `Context` of its own, in the module imported here as `contexts`. That
is an object which holds the current span.

A replay executes workflow code again, including any spans that the code creates. `Tracer.enter` and
`_UserSpanProcessor` work together to drop those duplicates.
"""

import threading
from collections.abc import Callable, Mapping
from concurrent.futures import Future
from contextvars import ContextVar
from typing import Any, NamedTuple, TypeAlias

from opentelemetry import context as contexts
from opentelemetry import trace
from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator

from osprotocol._foundation.version import __version__
from osprotocol._tracing.contexts import AFTER, UNDER, from_headers, to_headers
from osprotocol._tracing.error_log import ErrorLog

Attributes: TypeAlias = Mapping[str, str | int | float]
_SCOPE = "osprotocol"
_NS_PER_US = 1_000
_W3C = TraceContextTextMapPropagator()
_errors = ErrorLog()


class _TracedCode(NamedTuple):
    """What `Tracer.enter` has set for the workflow or step code that is executing.

    Attributes:
        `attributes`: added to each span that the code starts.
        `is_repeating`: returns whether the code is being replayed at the moment; None if its spans are never dropped.
    """

    attributes: Attributes
    is_repeating: Callable[[], bool] | None


_traced_code: ContextVar[_TracedCode | None] = ContextVar("osprotocol_traced_code", default=None)


class Span:
    """A span that has started.

    Attributes:
        `span`: OpenTelemetry's span.
        `context`: the span's context as text, to pass to its children; None if the provider is disabled.
    """

    def __init__(self, span: trace.Span, started_at: int) -> None:
        self.span = span
        self.context = _text_of(span)
        self._started_at = started_at

    def end(self, at: int, attributes: Attributes | None = None, error_type: str | None = None) -> None:
        """End the span at the instant `at`, and export it.

        For a failure, only the error's type is recorded, because the message may quote the run's data.
        """
        with _errors.guard("cannot export a span"):
            self.span.set_attributes(attributes or {})
            if error_type is not None:
                self.span.set_attribute("error.type", error_type)
                self.span.set_status(trace.StatusCode.ERROR, error_type)
            # The two instants may come from different clocks, and a span must not end before it starts.
            self.span.end(max(at, self._started_at) * _NS_PER_US)


class Tracer:
    """Creates spans with one provider. The methods that start a span return None if the provider fails."""

    def __init__(self, provider: trace.TracerProvider) -> None:
        self.provider = provider
        self._tracer: trace.Tracer = trace.NoOpTracer()
        with _errors.guard("cannot use the tracer provider"):
            self._tracer = provider.get_tracer(_SCOPE, __version__)
            # Only the SDK's provider has this method; the API does not define it.
            if hasattr(provider, "add_span_processor"):
                provider.add_span_processor(_UserSpanProcessor())
        self.is_enabled = not isinstance(self._tracer, trace.NoOpTracer)

    @property
    def current_attributes(self) -> Attributes:
        """The attributes that were passed to `enter` for the code that is executing."""
        code = _traced_code.get()
        return {} if code is None else code.attributes

    def current_context(self) -> str | None:
        """Return the context of the current span."""
        return _text_of(trace.get_current_span())

    def start_run(self, name: str, cause: str | None, at: int, attributes: Attributes) -> Span | None:
        """Start the span that is the parent of all other spans of a run.

        `cause` is ``under:CONTEXT`` to join that trace, ``after:CONTEXT`` to begin a new trace with a link to it, or
        None.
        """
        cause = cause or ""
        parent = _span_of(cause.removeprefix(UNDER) if cause.startswith(UNDER) else None)
        linked_context = _span_of(cause.removeprefix(AFTER) if cause.startswith(AFTER) else None).get_span_context()
        links = [trace.Link(linked_context)] if linked_context.is_valid else []
        return self._start(name, parent, at, attributes, kind=trace.SpanKind.PRODUCER, links=links)

    def start(self, name: str, parent: str, at: int, attributes: Attributes) -> Span | None:
        """Start a child span. Return None if the parent was not sampled, regardless of the local sampler."""
        parent_span = _span_of(parent)
        return (
            self._start(name, parent_span, at, attributes)
            if parent_span.get_span_context().trace_flags.sampled
            else None
        )

    def _start(
        self, name: str, parent: trace.Span, at: int, attributes: Attributes, **span_options: Any
    ) -> Span | None:
        # Begin with an empty `Context`, so that the span that happens to be current has no influence.
        parent_context = trace.set_span_in_context(parent, contexts.Context())
        try:
            span = self._tracer.start_span(
                name, parent_context, attributes=attributes, start_time=at * _NS_PER_US, **span_options
            )
        except Exception as error:  # noqa: BLE001 - samplers and processors are the user's code
            _errors.report("cannot start a span", error)
            return None
        return Span(span, at)

    def enter(
        self, parent: Span | str | None, attributes: Attributes, is_repeating: Callable[[], bool] | None = None
    ) -> None:
        """Make `parent` the current span, so that the spans that workflow or step code starts become its children.

        This sets context variables and never resets them, so call it in that code's own `contextvars.Context`. See
        `_TracedCode` for the other arguments.
        """
        contexts.attach(trace.set_span_in_context(parent.span if isinstance(parent, Span) else _span_of(parent)))
        _traced_code.set(_TracedCode(attributes, is_repeating))

    def flush(self) -> Future[None]:
        """Export the provider's buffered spans, and return a future that is done afterward.

        This uses a daemon thread, because exporters ignore the timeout that they are given.
        """
        done: Future[None] = Future()

        def export() -> None:
            with _errors.guard("cannot export spans"):
                if hasattr(self.provider, "force_flush"):
                    self.provider.force_flush()
            done.set_result(None)

        try:
            threading.Thread(target=export, name="osprotocol-flush", daemon=True).start()
        except RuntimeError:  # the interpreter is ending, and then the SDK flushes by itself
            done.set_result(None)
        return done


class _UserSpanProcessor:
    """A span processor that adds the run's attributes to spans started by user code, and drops them during a replay.

    The SDK has no way to drop a span once its sampler has decided. So a replayed span gets an `end` that does nothing,
    which keeps it from being exported. It also reports its parent's context as its own, so that its children appear
    under that parent.
    """

    def on_start(self, span: Any, parent_context: contexts.Context | None = None) -> None:
        code = _traced_code.get()
        # Leave alone the spans from outside a run's code, and the library's own.
        if code is None or getattr(span.instrumentation_scope, "name", None) == _SCOPE:
            return
        if code.is_repeating is not None and code.is_repeating():
            parent = span.parent or trace.INVALID_SPAN_CONTEXT
            span.end, span.get_span_context = self._ignore, lambda: parent
        else:
            span.set_attributes({name: value for name, value in code.attributes.items() if name not in span.attributes})

    def force_flush(self, timeout_millis: int = 0) -> bool:
        return True

    def _ignore(self, *args: Any, **kwargs: Any) -> None:
        pass

    # The SDK calls these on every processor. The SDK may not be installed, so its base class cannot supply them.
    _on_ending = on_end = shutdown = _ignore


_cached_tracer: Tracer | None = None
_creation_lock = threading.Lock()


def global_tracer() -> Tracer | None:
    """Return the tracer of the global provider; None if that is missing or disabled.

    The tracer is created once per provider, under a lock, because creating it adds a span processor.
    """
    global _cached_tracer
    provider = trace.get_tracer_provider()
    # OpenTelemetry returns this placeholder until the application has set a provider.
    if isinstance(provider, trace.ProxyTracerProvider):
        return None
    if _cached_tracer is None or _cached_tracer.provider is not provider:
        with _creation_lock:
            if _cached_tracer is None or _cached_tracer.provider is not provider:
                _cached_tracer = Tracer(provider)
    return _cached_tracer if _cached_tracer.is_enabled else None


def _text_of(span: trace.Span) -> str | None:
    """Return a span's context as text; None if the span is invalid."""
    headers: dict[str, str] = {}
    _W3C.inject(headers, trace.set_span_in_context(span, contexts.Context()))
    return from_headers(headers.get("traceparent", ""), headers.get("tracestate", ""))


def _span_of(context: str | None) -> trace.Span:
    """Return a non-recording span for a context, to use as a parent. For None, return the invalid span: no parent."""
    return trace.get_current_span(_W3C.extract(to_headers(context), contexts.Context()))
