"""Exports the OpenTelemetry spans that mark the start of a run, the end of each wait, and the end of the run.

A run moves between processes, and a span cannot be continued in another process. So there is no span for a whole run. A
short *start span* is the parent of the later spans, and its context is stored in `RunState.trace_context`. Each chapter
has a start span of its own. The process that commits a change exports its span after the commit, so a change that was
rolled back has no span, and none is exported twice.

Until the start span begins, `RunState.trace_context` may hold the context of whatever caused the run. `has_start_span`
in `_tracing/contexts.py` tells the two apart.
"""

import asyncio
from typing import TYPE_CHECKING

from osprotocol._foundation.clock import US_PER_MS, US_PER_S, Clock
from osprotocol._lifecycle.chapters import CONTINUED
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._runtime.core.spans import attributes_of
from osprotocol._store.dirty_run import DirtyRun
from osprotocol._store.transaction import Change, Transaction
from osprotocol._tracing.contexts import has_start_span
from osprotocol._tracing.error_log import ErrorLog
from osprotocol._tracing.provider import current_tracer
from osprotocol._values.json import decode

if TYPE_CHECKING:
    from osprotocol._tracing.tracer import Span, Tracer

_FLUSH_S = 2.0
"""How long `RunSpans.flush` waits.

It is less than the time that a shutdown has for cleaning up (`CLEANUP_S` in `_foundation/exit.py`), so that an
unresponsive collector leaves time for the rest.
"""
_FINAL_EVENT_TYPES = ("run.completed", "run.failed", "run.cancelled")


class RunSpans:
    """Turns the commits of one engine into spans.

    The engine calls `before_commit` inside each transaction, and `on_commit` after it. Commits happen one at a time, so
    `before_commit` can leave data in the attributes for `on_commit`, which clears them. What a failed commit has left
    is cleared by the next `on_commit`.
    """

    def __init__(self, clock: Clock, errors: ErrorLog) -> None:
        self._clock = clock
        self._errors = errors
        self._start_span_by_context: dict[str | None, Span] = {}
        """The start spans that were begun for this commit, by their trace context."""
        self._earlier_context_by_key: dict[int, str | None] = {}
        """For the key of each run that begins a new chapter, the trace context of the chapter that ends."""
        self._request_by_event: dict[tuple[int, int], RequestState] = {}
        """The requests whose answers reach the code in this commit, by the run's key and the event's number."""

    def before_commit(self, transaction: Transaction) -> None:
        """Begin the traces of the changed runs that have none yet, and store their contexts in this transaction.

        Also read the requests that `on_commit` will need, because it cannot query the store.
        """
        tracer = current_tracer()
        if tracer is None:
            return
        for run in transaction.dirty_runs:
            if not run.events or (run.before is not None and run.before.is_final):
                continue
            if not has_start_span(run.state.trace_context):
                with self._errors.guard(f"cannot trace workflow {run.state.workflow!r}"):
                    self._begin(tracer, run, transaction.now)
            # The answers in a new run are copies, made by a retry or fork, and get no spans.
            for event in () if run.is_new else run.events:
                if event.type == "request.completed":
                    for row in transaction.rows("request_at", run.state.key, event.position):
                        self._request_by_event[run.state.key, event.number] = RequestState._make(row)

    def _begin(self, tracer: Tracer, run: DirtyRun, now: int) -> None:
        """Begin the start span of a run or of its new chapter, and put the span's context into the run's row."""
        state, verb = run.state, "start"
        attributes = attributes_of(state)
        if state.parent_id is not None:
            attributes["osp.run.parent_id"] = state.parent_id
        if state.origin is not None:
            origin = decode(state.origin)
            verb, attributes["osp.run.source_id"] = origin["kind"], origin["runId"]
        # `state.chapter` is the number of the event that began the current chapter, so it is 1 in the first chapter. A
        # chapter that a retry or fork has copied from its source is not a continuation of this run.
        if not run.is_new and state.chapter > 1 and not state.is_copied:
            verb = "continue"
            self._earlier_context_by_key[state.key] = None if run.before is None else run.before.trace_context
        span = tracer.start_run(f"{verb} {state.workflow}", state.trace_context, now, attributes)
        if span is not None and span.context is not None:
            self._start_span_by_context[span.context] = span
            run.state, run.has_changed_row = state.replace(trace_context=span.context), True

    def on_commit(self, changes: dict[int, Change]) -> None:
        """Export the spans of what this process has committed."""
        tracer = current_tracer()
        if tracer is None:
            return
        for state, events in changes.values():
            with self._errors.guard(f"cannot trace workflow {state.workflow!r}"):
                self._export(tracer, state, events)
        self._start_span_by_context.clear()
        self._earlier_context_by_key.clear()
        self._request_by_event.clear()

    def _export(self, tracer: Tracer, state: RunState, events: list[Event]) -> None:
        """Export a run's start span if this commit began it, and a span for each end of a wait or the run."""
        start = self._start_span_by_context.get(state.trace_context)
        if start is not None:
            start.end(self._clock.now())
        # `state.event` is the number of the run's last event, so a run is new if this commit has all its events.
        is_new = state.event == len(events)
        # The events before the start of a new chapter belong to the trace of the earlier chapter.
        is_continued = not is_new and any(event.type == CONTINUED for event in events)
        parent = self._earlier_context_by_key.get(state.key) if is_continued else state.trace_context
        for event in events:
            if event.type == CONTINUED:
                parent = state.trace_context
            elif is_new and event.type not in _FINAL_EVENT_TYPES:
                continue  # The waits in a new run are copies, made by a retry or fork.
            elif parent is not None and has_start_span(parent):
                self._export_instant_span(tracer, parent, state, event)

    def _export_instant_span(self, tracer: Tracer, parent: str, state: RunState, event: Event) -> None:
        """Export a span without duration under `parent` if the event ends a wait or the run.

        The time that has passed is in the attribute ``osp.elapsed_s``.
        """
        attributes, error_type = attributes_of(state), None
        if event.type in _FINAL_EVENT_TYPES:
            name, elapsed_us = f"end {state.workflow}", event.at - state.created_at
            attributes["osp.outcome"] = state.status.value
            if event.type == "run.failed":
                error_type = decode(state.error)["type"]
        elif event.type == "sleep.completed":
            # The digest of a sleep is its duration in milliseconds.
            name, elapsed_us = "sleep", int(event.digest or 0) * US_PER_MS
        elif (request := self._request_ended_by(state, event)) is not None:
            name, elapsed_us = f"wait {request.kind}", (request.closed_at or event.at) - request.opened_at
            attributes |= {"osp.request.id": request.id, "osp.outcome": request.status}
        else:
            return
        span = tracer.start(name, parent, event.at, attributes | {"osp.elapsed_s": elapsed_us / US_PER_S})
        if span is not None:
            span.end(event.at, error_type=error_type)

    def _request_ended_by(self, state: RunState, event: Event) -> RequestState | None:
        """Return the request whose wait this event ends; None for any other event.

        A wait ends when the answer reaches the code. The code never sees a gate (a request that was opened from
        outside), so that wait ends when the gate closes.
        """
        if event.type == "request.closed" and event.position is None:
            request_id = decode(event.value)["requestId"]
            return next((request for request in state.requests if request.id == request_id), None)
        return self._request_by_event.get((state.key, event.number))

    async def flush(self) -> None:
        """Export the buffered spans, because the process may end without running its `atexit` functions."""
        tracer = current_tracer()
        if tracer is not None:
            await asyncio.wait([asyncio.wrap_future(tracer.flush())], timeout=_FLUSH_S)
