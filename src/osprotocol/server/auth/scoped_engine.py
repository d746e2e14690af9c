"""Wraps the engine so that it returns only what one *principal*, the authenticated caller, may see.

Routes and pages read through this wrapper (`RequestState` in `server/state.py`), so that each need not apply the two
rules itself:

- *Scoping.* A *limited* principal sees only the workflows in `Principal.workflows`; None there means all. A run of any
  other workflow is *hidden*: it is reported as not found, and `scope.py` removes references to it from visible runs.
- *Redaction.* `redaction.py` masks secrets. Tokens such as API keys are masked for everyone. A *viewer*, who has no
  other role, also has passwords and declared secrets masked (``fully=True``).

Not every method checks that its run is visible. Call `get` before `recent_logs`, `logs`, `steps`, `events`,
`read_events`, `read_heads`, `parts`, `part_batches`, or a forwarded method that takes a run id.

A new method must do three things, in this order: find its run with `get` or `_find_visible`, pass what it has read
through `_scope`, and redact that with ``fully=self._is_viewer``. An `Update` is the state of a run after a read or a
change (see `engine.py`), and `readers.read` calls a function with a `Reader` of the database.
`redact_model` redacts a wire model, and `redact_any` chooses the right function by the value's type.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from inspect import iscoroutinefunction
from typing import Any, cast

from osprotocol._definition.catalog import Catalog
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs.request_files import read_file
from osprotocol._engine.views.checkpoints import ShownCheckpoint, shown_checkpoints
from osprotocol._engine.views.events import events_with_value
from osprotocol._engine.views.failures import read_histogram
from osprotocol._engine.views.lookup import find_each, find_run
from osprotocol._engine.views.outlines import outlines_of, unfinished_children
from osprotocol._engine.views.parts import PartsReader
from osprotocol._engine.views.schedule_details import ScheduleDetails, read_schedule_details
from osprotocol._engine.views.snapshots import StoredUpdate, read_snapshot
from osprotocol._engine.views.statistics import count_owned, read_statistics
from osprotocol._engine.views.step_pages import step_page
from osprotocol._engine.views.stream import StreamReader, as_items, item_of
from osprotocol._engine.views.worker_details import WorkerDetails, owned_run_ids, read_worker_details
from osprotocol._foundation.ids import check_id, check_run_reference, normalize_id
from osprotocol._lifecycle.commands import ControlCommand
from osprotocol._lifecycle.eligibility import identity
from osprotocol._lifecycle.state import RunState
from osprotocol._services.incidents.health_snapshot import take_health_snapshot
from osprotocol._services.incidents.incident import Incident
from osprotocol._services.incidents.rules import find_incidents
from osprotocol._store.reader import Reader
from osprotocol._text.outlines import Outline
from osprotocol._values.large import MAX_INLINE_BYTES, large_value_in
from osprotocol._values.redaction import StreamRedactor, has_token, redact, redact_json, redact_text
from osprotocol.engine import Engine, EventHead, Filter, Listener, RequestFilter, Update
from osprotocol.errors import (
    AmbiguousRunIdError,
    InvalidOptionError,
    NotPermittedError,
    RequestNotFoundError,
    RunNotFoundError,
    UnknownWorkflowError,
    ValueNotFoundError,
)
from osprotocol.protocol._pauses import PauseInfo, PauseKind
from osprotocol.protocol._previews import Holder, bytes_to_inline
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import BulkResult, Event, LogLine, Page, Part, StepRecord, WorkerInfo, WorkflowInfo
from osprotocol.protocol.failures import Failures, Histogram
from osprotocol.protocol.request import Request
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot, in_words
from osprotocol.protocol.statistics import Statistics
from osprotocol.server.auth.permissions import Permission, Principal, permission_to_answer, sees_redacted
from osprotocol.server.auth.redaction import (
    redact_any,
    redact_event,
    redact_model,
    redact_request,
    redact_result,
    redact_update,
)
from osprotocol.server.auth.scope import WorkflowScope

_MAX_PAGES_SCANNED = 20
"""How many pages a list reads in one call while it looks for a visible item."""
_TOKEN_OVERLAP_CHARACTERS = 1_000
"""The overlap between the chunks that `_has_token` scans. It is longer than the prefix that identifies a token."""


class ScopedEngine:
    """The engine as one principal may see it.

    Only viewers get requests and results redacted, because other roles need the exact values to decide and to work
    with. Anything that is not defined here is forwarded to the engine; see `__getattr__`.

    Args:
        engine: the unscoped engine.
        principal: the caller.
    """

    def __init__(self, engine: EmbeddedEngine, principal: Principal) -> None:
        self._engine = engine
        self._principal = principal
        self._is_viewer = sees_redacted(principal)
        """Whether the principal is only a viewer, and so gets full redaction."""
        self._is_limited = principal.workflows is not None
        """Whether the principal sees only certain workflows."""
        self._scope = WorkflowScope(engine, principal)

    def __getattr__(self, name: str) -> Any:
        """Forward an attribute to the engine, redacting the results of coroutine methods by their type.

        Only an `Update` is also scoped, and only after the call has had its effect. Other attributes, including plain
        methods and async generators, are returned unfiltered. So a new engine method that returns data about runs needs
        its own method in this class.
        """
        attribute = getattr(self._engine, name)
        if not iscoroutinefunction(attribute):
            return attribute

        async def call_and_redact(*arguments: Any, **keywords: Any) -> Any:
            result = await attribute(*arguments, **keywords)
            if isinstance(result, Update):
                return await self._visible_update(result)
            return redact_any(result, fully=self._is_viewer)

        return call_and_redact

    async def _visible_update(self, update: Update, requested_id: str | None = None) -> Update:
        """Return an update scoped and redacted for the principal.

        `requested_id` is the id or prefix that the caller gave. The error repeats it, so as not to reveal a hidden
        run's full id.

        Raises:
            RunNotFoundError: the run is hidden from the principal.
        """
        # An update reads from the store on first use. For a remote database, load it now, so that those reads do not
        # block the event loop.
        if isinstance(update, StoredUpdate) and not self._engine.store.is_local:
            await update.preload(self._engine.readers)
        if not self._is_limited:
            visible: Update = redact_any(update, fully=self._is_viewer)
            return visible
        run = update.read()
        if not self._principal.sees(run.workflow):
            raise RunNotFoundError(requested_id or run.id)
        return redact_update(update, await self._scope.run(run), fully=self._is_viewer)

    # ------------------------------------------------------------------ one run

    async def get(self, run_id: str, listener: Listener | None = None) -> Update:
        """Return the current state of the run with this id or id prefix, scoped and redacted.

        The `listener` is called on later changes of the run. It is ignored for a viewer.

        Raises:
            RunNotFoundError: the run does not exist or is hidden from the principal.
        """
        run_id = check_run_reference(run_id)
        try:
            update = await self._engine.get(run_id)
        except AmbiguousRunIdError:
            if self._is_limited:
                raise RunNotFoundError(run_id) from None  # the error would name hidden runs
            raise
        visible = await self._visible_update(update, run_id)
        # The listener is registered only once the run is known to be visible. Its updates are not redacted, so a viewer
        # gets none.
        if listener is not None and not self._is_viewer:
            visible = await self._visible_update(await self._engine.get(update.run_id, listener))
        return visible

    async def find_request(self, request_id: str) -> Request:
        """Return a request, redacted.

        Raises:
            RequestNotFoundError: the request does not exist or is hidden from the principal.
        """
        request_id = check_id(normalize_id(request_id), "request id")
        try:
            request = await self._engine.find_request(request_id)
        except AmbiguousRunIdError:
            if not self._is_limited:
                raise
        else:
            if self._principal.sees(request.workflow):
                visible: Request = redact_any(request, fully=self._is_viewer)
                return visible
        # A hidden request, or an ambiguous id whose error could name hidden runs, is reported as not found. The part of
        # a request's id before the last dash is its run's id.
        raise RequestNotFoundError(request_id.rpartition("-")[0], request_id)

    async def state(self, run_id: str) -> bytes:
        """Return the JSON of the state that a visible run has published, redacted."""
        # `get` raises for a hidden run. Without a limit no run is hidden, which saves that read.
        run_id = (await self.get(run_id)).run_id if self._is_limited else check_run_reference(run_id)
        data = await self._engine.state(run_id)
        return redact_json(data, fully=self._is_viewer)

    def recent_logs(self, run_id: str) -> list[str]:
        """Return a run's recent log lines, scoped and redacted."""
        lines = self._scope.without_child_errors(self._engine.recent_logs(run_id))
        return [redact_text(line, fully=self._is_viewer) for line in lines]

    async def logs(self, run_id: str, after: int, limit: int) -> list[LogLine]:
        """Return a run's stored log lines, scoped and redacted."""
        lines = self._scope.without_child_errors(await self._engine.logs(run_id, after, limit))
        return [redact_any(line, fully=self._is_viewer) for line in lines]

    async def steps(self, run_id: str) -> list[StepRecord]:
        """Return a run's steps, scoped and redacted."""
        return [redact_any(self._scope.step(step), fully=self._is_viewer) for step in await self._engine.steps(run_id)]

    async def step_page(self, run_id: str, after: int, limit: int) -> tuple[list[StepRecord], str | None]:
        """Return a page of a visible run's steps, scoped and redacted, and the next cursor (None on the last page)."""
        page = await self._engine.readers.read(
            lambda reader: step_page(reader, self._find_visible(reader, run_id), after, limit)
        )
        return [redact_any(self._scope.step(step), fully=self._is_viewer) for step in page.items], page.next_cursor

    async def checkpoints(self, run_id: str, limit: int, position: str | None = None) -> list[ShownCheckpoint]:
        """Return the newest checkpoints of a visible run's steps, or only that of the step at `position`.

        `shown_checkpoints` has already redacted them.
        """

        def read(reader: Reader) -> list[ShownCheckpoint]:
            run = self._find_visible(reader, run_id)
            return shown_checkpoints(reader, run, lambda step_position: position in (None, step_position), limit)

        return await self._engine.readers.read(read)

    async def events(self, run_id: str | None, after: int) -> AsyncIterator[Event]:
        """Yield the events after the number `after`, scoped and redacted.

        With a `run_id` of None, this yields the events of all runs, without leaving out hidden runs.
        """
        # `redact_event` masks the secrets that the workflow's schemas declare.
        workflow = await self._workflow_of(run_id)
        async for event in self._engine.events(run_id, after):
            yield redact_event(await self._scope.event(event), fully=self._is_viewer, workflow=workflow)

    async def read_events(self, run_id: str | None, after: int, limit: int) -> list[Event]:
        """Return a batch of events, scoped and redacted."""
        workflow = await self._workflow_of(run_id)
        events = await self._engine.read_events(run_id, after, limit)
        return [
            redact_event(await self._scope.event(event), fully=self._is_viewer, workflow=workflow) for event in events
        ]

    async def read_heads(self, run_id: str, after: int, limit: int) -> list[EventHead]:
        """Return a batch of event heads (events without their possibly large values), scoped and redacted."""
        heads = await self._engine.read_heads(run_id, after, limit)
        if self._is_limited:
            heads = [await self._scope.head(head) for head in heads]
        # There may be thousands of heads, so redact each distinct name only once, and skip data that holds only a start
        # time.
        redacted_by_name = {
            name: redact_text(name, fully=self._is_viewer) for name in {head.name for head in heads} if name
        }
        visible = []
        for head in heads:
            name = redacted_by_name.get(head.name or "")
            may_have_secrets = bool(head.data.keys() - {"startedAt"})
            data = redact(head.data, fully=self._is_viewer) if may_have_secrets else head.data
            is_same = name is head.name and data is head.data
            visible.append(head if is_same else head._replace(name=name, data=data))
        return visible

    async def parts(self, run_id: str) -> AsyncIterator[Part]:
        """Yield a run's parts, redacted."""
        async with aclosing(self.part_batches(run_id)) as batches:
            async for batch in batches:
                for part in batch:
                    yield part

    async def part_batches(self, run_id: str) -> AsyncGenerator[list[Part]]:
        """Yield a run's parts in the batches in which they are read, redacted.

        A secret may be split across parts, so the consecutive text parts of a step are redacted as one text.
        """
        redactor_by_position: dict[str, StreamRedactor] = {}
        # `find` returns the run's stored state. `follow` yields what the reader reads, as the run produces it.
        reader = PartsReader(await self._engine.find(run_id), fully=self._is_viewer)
        async with aclosing(self._engine.follow(reader)) as batches:
            async for batch in batches:
                visible = [redact_model(part, fully=self._is_viewer) for part in batch]
                for index, part in enumerate(batch):
                    # A part's `key` is the position of its step. `ended` marks the end of that step's try.
                    if part.ended:
                        redactor_by_position.pop(part.key, None)
                    elif isinstance(part.data, str):
                        redactor = redactor_by_position.setdefault(part.key, StreamRedactor(fully=self._is_viewer))
                        visible[index] = visible[index].model_copy(update={"data": redactor.add(part.data)})
                if visible:
                    yield visible

    async def stream_items(self, run_id: str, after: str | None) -> AsyncGenerator[list[StreamItem]]:
        """Yield the batches of a visible run's stream after the cursor `after`, scoped and redacted."""
        run = await self._engine.find((await self.get(run_id)).run_id)

        async def convert(event: Event) -> StreamItem:
            visible = redact_event(await self._scope.event(event), fully=self._is_viewer, workflow=run.workflow)
            return await item_of(cast("Engine", self), visible)

        # The third argument says whether to redact fully. `as_items` passes the events in each batch through `convert`.
        batches = self._engine.follow(StreamReader(run, after, self._is_viewer))
        async with aclosing(as_items(batches, convert)) as item_batches:
            async for items in item_batches:
                yield items

    async def whole[H: Holder](self, holder: H) -> H:
        """Return an event, step or request with its large value loaded in place of the preview, and redacted."""
        # `bytes_to_inline` is 0 if there is no large value, or if the value is over 1 MiB and so stays a preview.
        if not bytes_to_inline(holder):
            return holder
        loaded = await self._engine.whole(holder)
        if isinstance(loaded, Event):
            workflow = None
            # If the run was deleted meanwhile, its workflow is unknown, and a viewer gets the whole result masked.
            with suppress(RunNotFoundError):
                workflow = await self._workflow_of(loaded.run_id)
            return cast(H, await asyncio.to_thread(redact_event, loaded, fully=self._is_viewer, workflow=workflow))
        visible: H = await asyncio.to_thread(redact_any, loaded, fully=self._is_viewer)
        return visible

    async def read_value(self, run_id: str, digest: str) -> AsyncIterator[bytes]:
        """Yield the bytes of a large value that a visible run has stored under `digest`.

        - A viewer gets only the run's result, redacted by its schema, and only up to 1 MiB.
        - Other roles get the run's result exactly, and any other value with its tokens redacted.

        Raises:
            NotPermittedError: a viewer requests anything but a result of up to 1 MiB.
            ValueNotFoundError: the value is only the result of a hidden child, or it has a token and is not JSON.
        """
        update = await self.get(run_id)
        if self._is_limited and await self._is_of_hidden_child(update.run_id, digest):
            raise ValueNotFoundError(run_id, digest)
        # The digest and size of the run's result if that is a large value; otherwise None.
        large_result = None if update.result is None else large_value_in(update.result)
        is_result = large_result is not None and large_result.digest == digest
        if self._is_viewer:
            if large_result is None or not is_result or large_result.size > MAX_INLINE_BYTES:
                advice = "viewers can download only results up to 1 MiB; use the role operator, approver or admin"
                raise NotPermittedError(self._principal.name, "download this value", advice)
            data = b"".join([chunk async for chunk in self._engine.read_value(update.run_id, digest)])
            yield await asyncio.to_thread(redact_result, data, update.read().workflow)
            return
        # Scan first, so that a value without tokens can be streamed instead of being loaded into memory.
        if not is_result and await self._has_token(update.run_id, digest):
            data = b"".join([chunk async for chunk in self._engine.read_value(update.run_id, digest)])
            try:
                yield await asyncio.to_thread(redact_json, data, fully=False)
            except ValueError:  # The value is not JSON but a file, and files have their own route.
                raise ValueNotFoundError(update.run_id, digest) from None
            return
        async for chunk in self._engine.read_value(update.run_id, digest):
            yield chunk

    async def _is_of_hidden_child(self, run_id: str, digest: str) -> bool:
        """Return whether a run holds a large value only as the result of a child in a hidden workflow."""
        uses = await self._engine.readers.read(lambda reader: events_with_value(reader, run_id, digest))
        return bool(uses) and all(
            event_type == "child.completed" and not self._principal.sees(name) for event_type, name in uses
        )

    async def read_file(self, request_id: str, digest: str) -> bytes:
        """Return the content of a request's file; see `file_of`."""
        return await self.file_of(await self.find_request(request_id), digest)

    async def file_of(self, request: Request, digest: str) -> bytes:
        """Return the content of a file of a request that `find_request` returned.

        Raises:
            NotPermittedError: the principal is a viewer. Secrets in a file cannot be redacted.
        """
        if self._is_viewer:
            raise NotPermittedError(self._principal.name, "open files", "use the role operator, approver or admin")
        return await read_file(self._engine, request, digest)

    async def _has_token(self, run_id: str, digest: str) -> bool:
        """Return whether a large value contains a token such as an API key, scanning it chunk by chunk."""
        overlap = ""
        async for chunk in self._engine.read_value(run_id, digest):
            text = overlap + chunk.decode("utf-8", "replace")
            if await asyncio.to_thread(has_token, text):
                return True
            overlap = text[-_TOKEN_OVERLAP_CHARACTERS:]
        return False

    async def _workflow_of(self, run_id: str | None) -> str | None:
        """Return a run's workflow for `redact_event`; None without a run, or unless the principal is a viewer.

        Only full redaction uses the workflow's schemas, so other roles save the read.
        """
        if run_id is None or not self._is_viewer:
            return None
        return (await self._engine.get(run_id)).read().workflow

    # ---------------------------------------------------------------- many runs

    def steer(self, run_ids: Sequence[str], command: ControlCommand) -> AsyncIterator[BulkResult]:
        """Apply a control command, such as a cancel, to many runs. A hidden run is reported as not found."""
        # The engine looks up each id with `_find_visible`, which raises for a hidden run.
        return self._engine.steer(run_ids, command, self._find_visible)

    async def set_paused(self, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str) -> PauseInfo:
        """Pause or resume a visible workflow, or a queue if all workflows are visible."""
        if kind == "queue":
            self._principal.check_unlimited("pause or resume a queue")
        elif not self._principal.sees(name):
            raise UnknownWorkflowError(name, tuple(sorted(self._catalog().names)))
        return redact_model(await self._engine.set_paused(kind, name, paused, reason, by), fully=self._is_viewer)

    async def snapshots(self, run_ids: Sequence[str]) -> dict[str, RunSnapshot]:
        """Return the snapshots of runs by the ids given, scoped and redacted. Missing and hidden runs are left out."""

        def read(reader: Reader) -> dict[str, RunSnapshot]:
            state_or_error_by_id = find_each(reader, run_ids, self._find_visible)
            state_by_id = {
                run_id: state for run_id, state in state_or_error_by_id.items() if isinstance(state, RunState)
            }
            # `read_all` works like a loop, but its queries share round trips to the database.
            pairs = reader.read_all(
                lambda run_id: (run_id, read_snapshot(reader, state_by_id[run_id])), list(state_by_id)
            )
            return dict(pairs)

        run_by_id = await self._engine.readers.read(read)
        return {
            run_id: redact_model(await self._scope.run(run), fully=self._is_viewer) for run_id, run in run_by_id.items()
        }

    async def outlines(self, run_ids: Sequence[str]) -> dict[str, Outline]:
        """Return the outlines (short summaries) of runs by id, with redacted titles. Hidden runs are left out."""
        outlines = await self._engine.readers.read(lambda reader: outlines_of(reader, run_ids)) if run_ids else []
        return {outline.id: outline for outline in self._visible_outlines(outlines)}

    async def unfinished_children(self, run_id: str, limit: int) -> tuple[list[Outline], bool]:
        """Return the outlines of a run's oldest `limit` unfinished children, and whether it has more.

        Hidden children count toward the limit, but are left out of the list.
        """
        children = await self._engine.readers.read(lambda reader: unfinished_children(reader, run_id, limit + 1))
        return self._visible_outlines(children[:limit]), len(children) > limit

    def _visible_outlines(self, outlines: Sequence[Outline]) -> list[Outline]:
        visible = (outline for outline in outlines if self._principal.sees(outline.workflow))
        return [outline._replace(title=redact_text(outline.title, fully=self._is_viewer)) for outline in visible]

    def _find_visible(self, reader: Reader, run_id: str) -> RunState:
        """Return the stored state of the run with this id or id prefix.

        Raises:
            RunNotFoundError: the run does not exist or is hidden from the principal.
        """
        try:
            state = find_run(reader, check_run_reference(run_id))
            if self._principal.sees(state.workflow):
                return state
        except AmbiguousRunIdError:  # The error lists the matching runs, which may be hidden.
            if not self._is_limited:
                raise
        raise RunNotFoundError(run_id)

    # -------------------------------------------------------------------- lists

    def workflows(self) -> list[WorkflowInfo]:
        """Return the visible workflows."""
        return self._catalog().describe_all()

    def _catalog(self) -> Catalog:
        """Return the catalog of the visible workflows. This shadows the engine's method, which other modules call."""
        return self._engine._catalog().limited_to(self._principal.workflows)

    async def workers(self) -> list[WorkerInfo]:
        """Return the workers.

        A limited principal gets only the workers that serve its workflows. Their lists of workflows and queues, and
        their counts of runs, leave out what is hidden.
        """
        workers = await self._engine.workers()
        if not self._is_limited:
            return workers
        sees = self._principal.sees
        run_count_by_worker = await self._engine.readers.read(lambda reader: count_owned(reader, sees))
        visible_queues = {info.queue for info in self.workflows()}
        visible_workers = []
        for worker in workers:
            workflows = tuple(filter(sees, worker.workflows))
            child_workflows = tuple(filter(sees, worker.child_workflows))
            if workflows or child_workflows:
                visible_fields = {
                    "workflows": workflows,
                    "child_workflows": child_workflows,
                    "runs": run_count_by_worker[worker.id],
                    "queues": tuple(queue for queue in worker.queues if queue in visible_queues),
                }
                visible_workers.append(worker.model_copy(update=visible_fields))
        return visible_workers

    async def workers_with_details(self) -> list[tuple[WorkerInfo, WorkerDetails]]:
        """Return `workers`, each with its details. A limited principal gets only those of its workflows."""
        workers = await self.workers()
        details_by_worker = await self._engine.readers.read(read_worker_details)
        if self._is_limited:
            details_by_worker = {
                worker_id: details.limited_to(self._principal.sees) for worker_id, details in details_by_worker.items()
            }
        # A worker that joins between the two reads may delete the row of one that has stopped.
        return [(info, details_by_worker[info.id]) for info in workers if info.id in details_by_worker]

    async def runs_of_worker(self, worker_id: str, limit: int) -> tuple[list[RunSnapshot], int]:
        """Return up to `limit` of the visible runs that a worker has claimed, and the total number of such runs."""
        run_ids = await self._engine.readers.read(lambda reader: owned_run_ids(reader, worker_id, self._principal.sees))
        return list((await self.snapshots(run_ids[:limit])).values()), len(run_ids)

    async def schedules(self) -> list[ScheduleInfo]:
        """Return the schedules of the visible workflows, redacted."""
        visible = [schedule for schedule in await self._engine.schedules() if self._principal.sees(schedule.workflow)]
        return [redact_any(schedule, fully=self._is_viewer) for schedule in visible]

    async def schedules_with_details(self) -> list[tuple[ScheduleInfo, ScheduleDetails]]:
        """Return `schedules`, each with its details. A last run of a hidden workflow is left out."""
        schedules = await self.schedules()
        now = self._engine.clock.now()
        details_by_name = await self._engine.readers.read(lambda reader: read_schedule_details(reader, now))

        async def to_visible(details: ScheduleDetails) -> ScheduleDetails:
            run = details.last_run
            if run is None or not self._principal.sees(run.workflow):
                return details._replace(last_run=None)
            return details._replace(last_run=redact_model(await self._scope.run(run), fully=self._is_viewer))

        # A schedule may be deleted between the two reads.
        return [
            (info, await to_visible(details_by_name[info.name])) for info in schedules if info.name in details_by_name
        ]

    async def queues(self) -> list[QueueHealth]:
        """Return the queue health of each visible workflow, with errors scoped and redacted."""
        return self._visible_queues(await self._engine.queues())

    def _visible_queues(self, queues: Sequence[QueueHealth]) -> list[QueueHealth]:
        visible = [queue for queue in queues if self._principal.sees(queue.workflow)]
        return [redact_model(queue, fully=self._is_viewer) for queue in self._scope.without_child_errors(visible)]

    async def incidents(self, workflow: str | None = None) -> tuple[list[Incident], list[QueueHealth], int]:
        """Return the visible incidents (redacted), the queue health as in `queues`, and the number of running workers.

        `workflow` narrows the report to one workflow; None means all visible workflows.
        """
        # A hidden `workflow` leaves an empty list, which selects nothing.
        workflows = self._principal.workflows if workflow is None else list(filter(self._principal.sees, [workflow]))
        health = await take_health_snapshot(self._engine.database, workflows=workflows)
        queues = self._visible_queues(health.queues)
        # Search the scoped queues, so that no incident quotes a hidden error. The permission to manage webhooks stands
        # for being an admin.
        incidents = find_incidents(replace(health, queues=queues), is_admin=self._principal.may(Permission.WEBHOOKS))
        redacted = [
            replace(incident, detail=redact_text(incident.detail, fully=self._is_viewer)) for incident in incidents
        ]
        return redacted, queues, len(health.workers or ())

    async def statistics(self) -> Statistics:
        """Return the statistics of the visible workflows."""
        if not self._is_limited:
            return await self._engine.statistics()
        now = self._engine.clock.now()
        return await self._engine.readers.read(lambda reader: read_statistics(reader, now, self._principal.workflows))

    async def failures(self, filter: Filter, columns: int) -> Failures:
        """Return the failure statistics of the visible workflows. The engine has already redacted their messages."""
        return self._scope.without_child_errors(await self._engine.failures(self._statistics_filter(filter), columns))

    async def histogram(self, filter: Filter, columns: int) -> Histogram:
        """Return the histogram of the visible runs."""
        return await self._engine.histogram(self._statistics_filter(filter), columns)

    async def histograms(self, filters: Sequence[Filter], columns: int) -> list[Histogram]:
        """Return a histogram for each filter. SQLite reads them in parallel, and PostgreSQL in one round trip."""
        engine = self._engine
        scoped_filters = list(map(self._statistics_filter, filters))
        # A local store is SQLite.
        if engine.store.is_local:
            return await asyncio.gather(*(engine.histogram(scoped, columns) for scoped in scoped_filters))
        dialect = engine.store.dialect
        now = engine.clock.now()

        def read(reader: Reader) -> list[Histogram]:
            return reader.read_all(lambda scoped: read_histogram(reader, scoped, columns, dialect, now), scoped_filters)

        return await engine.readers.read(read)

    def _statistics_filter(self, filter: Filter) -> Filter:
        """Validate a filter for statistics, and limit it to the visible workflows.

        Raises:
            NotPermittedError: it names a hidden workflow.
            InvalidOptionError: one of its labels is a secret.
        """
        if filter.workflow is not None and not self._principal.sees(filter.workflow):
            self._principal.check_unlimited("count the runs of this workflow")  # always raises here
        # `redact` returns the same object if it masks nothing. A count by a secret label could confirm a guess of the
        # secret.
        if filter.labels and redact(filter.labels, fully=self._is_viewer) is not filter.labels:
            raise InvalidOptionError("label", "is a secret, and cannot be used to count runs")
        return self._scoped_filter(filter)

    def _scoped_filter(self, filter: Filter) -> Filter:
        """Return a filter that also requires a visible workflow."""
        workflows = self._principal.workflows
        if workflows is None or filter.workflow in workflows:
            return filter
        # Prefer the filter for a single workflow, because an index has its runs in order.
        if filter.workflow is None and len(workflows) == 1:
            return replace(filter, workflow=next(iter(workflows)))
        # If the filter names a hidden workflow, the two conditions together select nothing.
        return replace(filter, workflows=workflows)

    async def list_runs(self, filter: Filter, limit: int, cursor: str | None) -> Page[RunSnapshot]:
        """Return a page of visible runs, redacted. A page before the last may have fewer items than `limit`."""
        if filter.workflow is not None and not self._principal.sees(filter.workflow):
            return Page(items=())
        scoped = self._scoped_filter(filter)

        async def to_visible(run: RunSnapshot) -> RunSnapshot | None:
            visible = redact_model(await self._scope.run(run), fully=self._is_viewer)
            # Omit a run that matches only on redacted text, or a secret could be guessed letter by letter.
            return visible if visible is run or _still_matches(visible, filter) else None

        return await _next_visible_page(
            cursor, lambda page_cursor: self._engine.list_runs(scoped, limit, page_cursor), to_visible
        )

    async def requests(self, filter: RequestFilter, limit: int, cursor: str | None) -> Page[Request]:
        """Return a page of visible requests, redacted. A page before the last may have fewer items than `limit`.

        If the filter asks for the principal's own requests, those that its roles may not answer are left out.
        """
        workflows = self._principal.workflows
        if filter.workflows is not None:
            workflows = frozenset(name for name in filter.workflows if self._principal.sees(name))
        # `strict` says whether the principal is barred from approving runs that they started.
        scoped = replace(filter, strict=self._principal.strict, workflows=workflows)
        # `identity` normalizes a name for comparing.
        is_own_inbox = filter.person is not None and identity(filter.person) == identity(self._principal.name)

        async def to_visible(request: Request) -> Request | None:
            if is_own_inbox and not self._principal.may(permission_to_answer(request.kind)):
                return None
            return redact_request(request, fully=self._is_viewer)

        return await _next_visible_page(
            cursor, lambda page_cursor: self._engine.requests(scoped, limit, page_cursor), to_visible
        )


async def _next_visible_page[T: (RunSnapshot, Request)](
    cursor: str | None, read: Callable[[str | None], Awaitable[Page[T]]], to_visible: Callable[[T], Awaitable[T | None]]
) -> Page[T]:
    """Read pages from `cursor` on until one has a visible item, and return its visible items.

    `to_visible` returns an item as the principal may see it, or None to omit it. After `_MAX_PAGES_SCANNED` pages
    without a visible item, the result is an empty page with a cursor, from which the client can continue.
    """
    for _ in range(_MAX_PAGES_SCANNED):
        page = await read(cursor)
        items = [visible for item in page.items if (visible := await to_visible(item)) is not None]
        cursor = page.next_cursor
        if items or cursor is None:
            return Page(items=tuple(items), next_cursor=cursor)
    return Page(items=(), next_cursor=cursor)


def _still_matches(run: RunSnapshot, filter: Filter) -> bool:
    """Return whether a redacted run still matches the labels and the text of a filter.

    This repeats the engine's search on the fields that the principal sees.
    """
    searched_texts = [run.id, run.title, run.workflow, in_words(run.workflow), run.progress.message or ""]
    searched_texts += [*run.labels, *run.labels.values()]
    if run.error is not None:
        searched_texts += [run.error.type, run.error.message]
    has_labels = all(run.labels.get(name) == value for name, value in (filter.labels or {}).items())
    return has_labels and any((filter.text or "").lower() in text.lower() for text in searched_texts)
