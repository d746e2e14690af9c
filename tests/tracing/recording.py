"""The SDK of OpenTelemetry as the application's provider, for one test."""

from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import ReadableSpan, TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter


def span(name: str) -> Any:
    """A span of the user's."""
    return trace.get_tracer("shop").start_as_current_span(name)


class Recording:
    """What was exported."""

    def __init__(self, patches: pytest.MonkeyPatch) -> None:
        self._patches = patches
        self.exporter = InMemorySpanExporter()
        self.configure()

    def configure(self, processor: Any = None, **settings: Any) -> None:
        self.provider = TracerProvider(shutdown_on_exit=False, **settings)
        self.provider.add_span_processor(processor or SimpleSpanProcessor(self.exporter))
        self._patches.setattr(trace, "_TRACER_PROVIDER", self.provider)  # the API sets it once for a process

    @contextmanager
    def off(self) -> Iterator[None]:
        """As in a process without a provider."""
        self._patches.setattr(trace, "_TRACER_PROVIDER", None)
        yield
        self._patches.setattr(trace, "_TRACER_PROVIDER", self.provider)

    @property
    def spans(self) -> tuple[ReadableSpan, ...]:
        return self.exporter.get_finished_spans()

    def named(self, name: str) -> list[Any]:
        return [one for one in self.spans if one.name == name]

    @property
    def paths(self) -> Counter[str]:
        """Each span with its ancestors; an orphan begins with ``?``."""
        by_id = {one.context.span_id: one for one in self.spans}

        def path(one: ReadableSpan | None) -> str:
            if one is None or one.parent is None:
                return "?" if one is None else one.name
            return f"{path(by_id.get(one.parent.span_id))} > {one.name}"

        return Counter(map(path, self.spans))


@pytest.fixture
def traces(monkeypatch: pytest.MonkeyPatch) -> Recording:
    return Recording(monkeypatch)
