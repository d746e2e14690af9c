"""The engine over HTTP: the port of `osprotocol.engine` on a server's API."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from functools import wraps
from pathlib import Path
from typing import Any, Concatenate, ParamSpec, TypeVar
from urllib.parse import quote

from osprotocol._definition.catalog import Catalog
from osprotocol._foundation import limits
from osprotocol._foundation.clock import Clock, SystemClock, monotonic_s, to_datetime
from osprotocol._foundation.frozen_time import for_server
from osprotocol._foundation.ids import Ids, check_name
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._http import bodies
from osprotocol._http.address import Address, Token
from osprotocol._http.calls import Calls
from osprotocol._http.logs import RecentLogs
from osprotocol._http.parts import parts_of, stream_of
from osprotocol._http.stream import Stream
from osprotocol._http.updates import METADATA_KEY, ReceivedUpdate, as_promised, load, load_request
from osprotocol._http.watches import Watches
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.votes import check_person, identity
from osprotocol._text.alerts import Alerts
from osprotocol._tracing.error_log import ErrorLog, is_refusal
from osprotocol._values.identity.sets import ReorderedJson
from osprotocol._values.json import encode
from osprotocol._values.notes_field import NOTES
from osprotocol.engine import (
    EventHead,
    Filter,
    Listener,
    Message,
    NewSchedule,
    RequestFilter,
    ScheduleAction,
    Update,
    inherited_starters,
)
from osprotocol.errors import (
    EngineClosedError,
    EngineError,
    ForkedProcessError,
    IdempotencyConflictError,
    InvalidValueError,
    NotPermittedError,
    NotSupportedError,
    StoreError,
    UnreachableError,
    WorkerNotFoundError,
    WrongLoopError,
)
from osprotocol.protocol._pauses import PauseInfo, PauseKind
from osprotocol.protocol._previews import Holder
from osprotocol.protocol._pruning import Removed
from osprotocol.protocol._queues import QueueHealth
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol._wire import Wire
from osprotocol.protocol.cancel import _OWN_TIMEOUT
from osprotocol.protocol.events import BulkResult, Event, LogLine, Page, Part, StepRecord, WorkerInfo, WorkflowInfo
from osprotocol.protocol.failures import Failures, Histogram
from osprotocol.protocol.http import BackfillBody, Me, PruneBody, ReasonBody
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunOptions, no_options
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.protocol.statistics import Statistics
from osprotocol.workflow import Workflow

P = ParamSpec("P")
T = TypeVar("T")
W = TypeVar("W", bound=Wire)


def _asking(
    method: Callable[Concatenate[HttpEngine, P], Awaitable[T]],
) -> Callable[Concatenate[HttpEngine, P], Coroutine[Any, Any, T]]:
    """A method that asks the server: refused when it cannot, and every answer is read `as_promised`."""

    @wraps(method)
    async def ask(engine: HttpEngine, /, *args: P.args, **kwargs: P.kwargs) -> T:
        engine._check_open()
        with as_promised():
            return await method(engine, *args, **kwargs)

    return ask


class HttpEngine:
    """The runs of a server. Make it on the event loop that will use it, then `begin`.

    The server's workers execute the runs; this process only asks. Who acts is the person of the token.

    Args:
        address: where the server is.
        token: who we are.
        clock: tells how long ago something was.
        ids: makes the keys under which a request that is sent again counts once.
    """

    name = "http"
    capabilities: Mapping[str, bool] = {
        "callbacks": False,
        "backup": False,
        "workers": True,
        "evict": True,
        "live_logs": True,
    }

    def __init__(
        self, address: Address, token: Token | None, *, clock: Clock | None = None, ids: Ids | None = None
    ) -> None:
        self.person = ""
        self.calls = Calls(address, token, ids or Ids())
        self.stream = Stream(self.calls, self._is_interested, self._on_message, self._on_open, self._ring)
        self.watches = Watches(self.calls, self.stream.ensure)
        self.clock = clock or SystemClock()
        self.notices = Alerts()
        self._info_by_name: dict[str, WorkflowInfo] = {}
        self._logs = RecentLogs()
        self._reading: dict[str, asyncio.Task[None]] = {}
        self._errors = ErrorLog()
        self._bells: dict[asyncio.Event, str | None] = {}
        self._loop = asyncio.get_running_loop()
        self._process = os.getpid()
        self._closed = False
        self._takes_own_timeout = False

    async def begin(self) -> None:
        """Ask who we are and what can be started.

        Raises:
            NotSignedInError: the server does not know the token. UnreachableError: nobody answers.
        """
        try:
            me = load(Me, await self.calls.get("/me", should_retry=False))
            self.person = me.name
            self.calls.takes_notes = NOTES in me.features
            self._takes_own_timeout = _OWN_TIMEOUT in me.features
            await self._load_workflows()
        except (ValueError, TypeError, LookupError, AttributeError):
            raise EngineError(
                self.calls.address.url, "not an 'osp serve' server: its response has an unknown form"
            ) from None

    async def _items(self, kind: type[W], path: str) -> list[W]:
        """All of a list that has no pages."""
        return [load(kind, one) for one in (await self.calls.get(path))["items"]]

    def _check_open(self) -> None:
        if self._closed:
            raise EngineClosedError()
        if os.getpid() != self._process:
            raise ForkedProcessError()
        if asyncio.get_running_loop() is not self._loop:
            raise WrongLoopError()

    # --------------------------------------------------------------------- live

    def _is_interested(self) -> bool:
        return bool(self.watches) or bool(self._bells)

    def _on_open(self) -> None:
        self.watches.ask_all()
        self._ring()

    def _ring(self) -> None:
        """Whoever reads events reads again."""
        for bell in self._bells:
            bell.set()

    def _on_message(self, kind: str, told: Any) -> None:
        if kind == "log":
            run_id = told.pop("runId")
            if run_id in self.watches:
                self._logs.add(run_id, [load(LogLine, told)])
        elif isinstance(told, dict) and "number" in told and "runId" in told:
            self.watches.on_event(told)
            for bell, run_id in self._bells.items():
                if run_id is None or run_id == told["runId"]:
                    bell.set()

    def _updated(self, detail: dict[str, Any], listener: Listener | None, mark: int, reply: Any = None) -> Update:
        update = ReceivedUpdate(detail, reply=reply)
        self.watches.tell(detail)
        if listener is not None and not update.status.is_final:
            self.watches.add(update.run_id, update.event, listener, mark)
        return update

    # --------------------------------------------------------------- the verbs

    @_asking
    async def start(
        self,
        workflow: Workflow[..., Any] | str,
        data: bytes,
        options: RunOptions | None,
        listener: Listener | None = None,
    ) -> Update:
        name = workflow if isinstance(workflow, str) else workflow.name
        if options is not None and not isinstance(workflow, str):
            options = workflow._keyed(options, data)
        mark = self.watches.mark()
        try:
            detail = await self._as_starters(
                options, lambda sent: self.calls.post("/runs", bodies.start_body(name, data, sent))
            )
        except IdempotencyConflictError:
            if not isinstance(data, ReorderedJson):
                raise
            return await self.start(workflow, data.unsorted_json, options, listener)
        return self._updated(detail, listener, mark, reply=detail["id"])

    @_asking
    async def start_many(
        self, workflow: Workflow[..., Any], inputs: Sequence[bytes], options: RunOptions | None, first: int = 0
    ) -> list[str]:
        async def post(sent: RunOptions | None) -> list[str]:
            ids: list[str] = []
            for body in bodies.start_many_bodies(workflow.name, inputs, sent, first):
                ids += (await self.calls.post("/runs/many", body))["runIds"]
            return ids

        return await self._as_starters(options, post)

    @_asking
    async def check_start(
        self, workflow: Workflow[..., Any], inputs: Sequence[bytes], options: RunOptions, *, is_many: bool
    ) -> None:
        """Raise what a start would raise because of its workflow or options, without storing anything."""
        bodies.start_body(workflow.name, b"", options if is_many else workflow._keyed(options, inputs[0]))
        if workflow.name not in self._info_by_name:
            await self._load_workflows()  # the server may have been deployed since
        self._catalog().require(workflow.name)

    async def _load_workflows(self) -> None:
        self._info_by_name = {info.name: info for info in await self._items(WorkflowInfo, "/workflows")}

    def _as_server_takes(self, options: RunOptions) -> RunOptions:
        """Return options that the server accepts, and log it if they have lost their own cleanup limit."""
        if self._takes_own_timeout or not options._has_own_ten_seconds:
            return options
        problem = NotSupportedError("Cancel.has_own_timeout", "http", "upgrade the server, or set 10_001")
        self._errors.report("the server takes graceful_timeout_ms=10_000 for the default", problem)
        return options._with_default_cleanup_timeout()

    async def _as_starters(self, options: RunOptions | None, post: Callable[[RunOptions | None], Awaitable[T]]) -> T:
        """Post a start, in a step or callback with the starters of its run."""
        options = options and self._as_server_takes(options)
        if options is not None and (options.start_at or options.expires):
            start_at = for_server(options.start_at, self.clock)
            options = replace(options, start_at=start_at, expires=for_server(options.expires, self.clock))
        given, inherited = options or no_options(), inherited_starters()
        if not inherited:
            return await post(options)
        try:
            return await post(replace(given, by=tuple(dict.fromkeys((*given.starters, *inherited)))))
        except InvalidValueError as error:
            if given.by is not None or [path for path, _ in error.problems] != ["$.options.by"]:
                raise
        problem = NotSupportedError("RunOptions.by", "http", "upgrade the server, so that four_eyes excludes them")
        self._errors.report("a run that a step starts does not get the starters of the step's run", problem)
        return await post(options)

    @_asking
    async def take_over(
        self,
        run_id: str,
        kind: str,
        after_step: str | None,
        listener: Listener | None = None,
        *,
        again: bool = False,
        by: str | None = None,
    ) -> Update:
        mark = self.watches.mark()
        path = bodies.run_path(run_id, f"/{kind}")
        body, token = bodies.take_over_body(kind, after_step, again), await self._token_for(by or self.person)
        detail = await self.calls.post(path, body, token=token)
        return self._updated(detail, listener, mark, reply=detail["id"])

    @_asking
    async def execute(self, run_id: str, command: c.Command) -> Update:
        path, body = bodies.request_of_command(run_id, command)
        answer = await self.calls.post(path, body, token=await self._token_for(getattr(command, "by", self.person)))
        if isinstance(command, c.Pause | c.Resume | c.Cancel | c.RetryNow):  # answered with the run itself
            return self._updated(answer, None, 0, reply=True)
        detail = await self.calls.get(bodies.run_path(run_id))
        return self._updated(detail, None, 0, reply=load_request(answer))

    async def steer(self, run_ids: Sequence[str], command: c.ControlCommand) -> AsyncIterator[BulkResult]:
        for at in range(0, len(run_ids), limits.PAGE_SIZE):
            for result in await self._steer_page(run_ids[at : at + limits.PAGE_SIZE], command):
                yield result

    @_asking
    async def _steer_page(self, run_ids: Sequence[str], command: c.ControlCommand) -> list[BulkResult]:
        body, token = bodies.bulk_body(run_ids, command), await self._token_for(command.by)
        return [load(BulkResult, one) for one in (await self.calls.post("/runs/bulk", body, token=token))["items"]]

    async def _token_for(self, by: str) -> Token | None:
        """The token of who acts: over HTTP that is the signed-in person and nobody else.

        Raises:
            NotPermittedError: it is somebody else.
        """
        if check_person(by) != identity(self.person):
            raise NotPermittedError(self.person, f"act as {by!r}", f"connect with a token of {by} instead")
        return None

    @_asking
    async def send(self, message: Message, run_id: str | None = None) -> int:
        path = "/messages" if run_id is None else bodies.run_path(run_id, "/messages")
        token = await self._token_for(message.by or self.person)
        return int((await self.calls.post(path, bodies.message_body(message), token=token))["runs"])

    @_asking
    async def call(self, run_id: str, call: Message, timeout_s: float | None) -> bytes:
        began_s = monotonic_s()
        while True:
            left_ms = None if timeout_s is None else max(1, round(1_000 * (began_s + timeout_s - monotonic_s())))
            try:
                found = await self.calls.post(bodies.run_path(run_id, "/calls"), bodies.call_body(call, left_ms))
            except UnreachableError:
                if timeout_s is not None and monotonic_s() >= began_s + timeout_s:
                    raise
                continue  # `post` has paused, and the call's id makes it safe to repeat
            if not found["pending"]:
                return f"{encode(found['result'])}{found.get(METADATA_KEY, '')}".encode()

    @_asking
    async def state(self, run_id: str) -> bytes:
        found = await self.calls.get(bodies.run_path(run_id, "/state"))
        return f"{encode(found['state'])}{found.get(METADATA_KEY, '')}".encode()

    @_asking
    async def schedules(self) -> list[ScheduleInfo]:
        return await self._items(ScheduleInfo, "/schedules")

    @_asking
    async def set_schedule(self, schedule: NewSchedule, by: str | None) -> ScheduleInfo:
        schedule = schedule._replace(options=self._as_server_takes(schedule.options))
        return await self._schedule("/schedules", bodies.schedule_body(schedule), by)

    @_asking
    async def change_schedule(self, name: str, action: ScheduleAction, by: str | None) -> ScheduleInfo:
        return await self._schedule(bodies.schedule_path(name, action), b"{}", by)

    async def _schedule(self, path: str, body: bytes, by: str | None) -> ScheduleInfo:
        return load(ScheduleInfo, await self.calls.post(path, body, token=await self._token_for(by or self.person)))

    @_asking
    async def backfill(self, name: str, start: datetime, end: datetime, by: str | None) -> list[str]:
        body, token = bodies.body_of(BackfillBody(start=start, end=end)), await self._token_for(by or self.person)
        answer = await self.calls.post(bodies.schedule_path(name, "backfill"), body, token=token)
        return [str(one) for one in answer["runIds"]]

    @_asking
    async def trigger(self, name: str, by: str | None) -> str:
        token = await self._token_for(by or self.person)
        detail = await self.calls.post(bodies.schedule_path(name, "trigger"), b"{}", token=token)
        return str(detail["id"])

    @_asking
    async def get(self, run_id: str, listener: Listener | None = None) -> Update:
        path, mark = bodies.run_path(run_id), self.watches.mark()
        detail, lines = await asyncio.gather(
            self.calls.get(path), self.calls.get(path + "/logs", _newest(limits.LOG_LINES_IN_MEMORY))
        )
        self._logs.add(detail["id"], [load(LogLine, line) for line in lines["items"]])
        return self._updated(detail, listener, mark)

    @_asking
    async def list_runs(self, filter: Filter, limit: int, cursor: str | None) -> Page[RunSnapshot]:
        page = await self.calls.get("/runs", bodies.runs_query(filter, limit, cursor))
        return Page(items=tuple(load(RunSnapshot, one) for one in page["items"]), next_cursor=page["nextCursor"])

    @_asking
    async def requests(self, filter: RequestFilter, limit: int, cursor: str | None) -> Page[Request]:
        page = await self.calls.get("/requests", bodies.requests_query(filter, limit, cursor))
        return Page(items=tuple(map(load_request, page["items"])), next_cursor=page["nextCursor"])

    @_asking
    async def find_request(self, request_id: str) -> Request:
        found = await self.calls.get(bodies.request_path(request_id))
        request = load_request(found)
        request._annex = found.get(METADATA_KEY, "")
        return request

    def recent_logs(self, run_id: str) -> list[str]:
        """What is known at once; that it was wanted brings what came since, for the next time."""
        if not self._closed and run_id not in self._reading:
            self._reading[run_id] = start_task(self._read_logs(run_id), self._loop)
        return self._logs.newest(run_id)

    async def _read_logs(self, run_id: str) -> None:
        last = self._logs.last(run_id)
        try:
            await self.logs(run_id, last, limits.PAGE_SIZE if last else -limits.LOG_LINES_IN_MEMORY)
        except Exception as error:  # noqa: BLE001 - the next one who wants them asks again
            if not is_refusal(error):
                self._errors.report("cannot read the log of a run", error)
        finally:
            del self._reading[run_id]

    @_asking
    async def logs(self, run_id: str, after: int, limit: int) -> list[LogLine]:
        lines = [load(LogLine, line) for line in await self._numbered(bodies.run_path(run_id, "/logs"), after, limit)]
        self._logs.add(run_id, lines)
        return lines

    async def _numbered(self, path: str, after: int, limit: int) -> list[dict[str, Any]]:
        """What there is at a path above a number, at most `limit`; a negative `limit` gives the newest ones."""
        if limit < 0:
            if -limit > limits.PAGE_SIZE:
                return (await self._numbered(path, 0, limits.NUMBER))[limit:]
            return list((await self.calls.get(path, _newest(-limit)))["items"])
        found: list[dict[str, Any]] = []
        while len(found) < limit:
            size = min(limit - len(found), limits.PAGE_SIZE)
            page = await self.calls.get(path, {"after": after, "limit": size})
            found += page["items"]
            if page["nextCursor"] is None:
                break
            after = page["nextCursor"]
        return found

    @_asking
    async def steps(self, run_id: str) -> list[StepRecord]:
        return await self._items(StepRecord, bodies.run_path(run_id, "/steps"))

    async def events(self, run_id: str | None, after: int) -> AsyncIterator[Event]:
        self._check_open()
        if run_id is not None:
            run_id = ReceivedUpdate(await self.calls.get(bodies.run_path(run_id))).run_id
        bell, first = asyncio.Event(), after
        self._bells[bell] = run_id
        self.stream.ensure()
        try:
            while not self._closed:
                bell.clear()
                found: list[Event] = []
                try:
                    found = await self._next_events(run_id, after)
                    if not found and run_id is not None and await self._has_ended(run_id, after, first):
                        return
                except UnreachableError:
                    pass  # the stream rings when there is a server again
                for event in found:
                    after = event.cursor if run_id is None else event.number
                    yield event
                if not found:
                    await bell.wait()
            raise EngineClosedError()
        finally:
            del self._bells[bell]

    @_asking
    async def _next_events(self, run_id: str | None, after: int) -> list[Event]:
        """The next page of events that is not empty, if there is one. The server bounds the bytes of a page."""
        path = "/events" if run_id is None else bodies.run_path(run_id, "/events")
        while True:
            page = await self.calls.get(path, {"after": after, "limit": limits.PAGE_SIZE})
            if page["items"] or page["nextCursor"] is None:
                return [load(Event, one) for one in page["items"]]
            after = page["nextCursor"]

    @_asking
    async def _has_ended(self, run_id: str, after: int, first: int) -> bool:
        update = ReceivedUpdate(await self.calls.get(bodies.run_path(run_id)))
        if after > max(first, update.event):
            raise StoreError("the database", "a failover has lost events of this stream; read them again")
        return update.status.is_final and after >= update.event

    @_asking
    async def read_events(self, run_id: str | None, after: int, limit: int) -> list[Event]:
        path = "/events" if run_id is None else bodies.run_path(run_id, "/events")
        return [load(Event, one) for one in await self._numbered(path, after, limit)]

    async def read_heads(self, run_id: str, after: int, limit: int) -> list[EventHead]:
        found = await self.read_events(run_id, after, limit)
        return [EventHead(one.number, one.type, one.at, one.status, one.key, one.name, one.data or {}) for one in found]

    def parts(self, run_id: str) -> AsyncIterator[Part]:
        self._check_open()
        return parts_of(self.calls, run_id)

    def stream_items(self, run_id: str, after: str | None) -> AsyncGenerator[list[StreamItem]]:
        """The items of a run's stream after a cursor."""
        return stream_of(self.calls, run_id, after)

    async def whole(self, holder: Holder) -> Holder:
        return holder  # the server has put the value in

    async def read_value(self, run_id: str, digest: str) -> AsyncIterator[bytes]:
        self._check_open()
        path = bodies.run_path(run_id, f"/values/{quote(digest, safe='')}")
        yield await self.calls.download(path, digest)

    async def read_file(self, request_id: str, digest: str) -> bytes:
        self._check_open()
        return await self.calls.download_file(bodies.request_path(request_id, f"/files/{quote(digest, safe='')}"))

    async def settled(self, run_id: str) -> None:
        """Nothing to wait for: callbacks live in the server's processes."""

    # -------------------------------------------------------------- maintenance

    @_asking
    async def delete(self, run_id: str) -> None:
        await self.calls.delete(bodies.run_path(run_id))

    async def prune(self, older_than: datetime | timedelta, only: Filter | None = None) -> int:
        return (await self.prune_and_report(older_than, only or Filter(), False)).runs

    @_asking
    async def prune_and_report(self, older_than: datetime | timedelta, only: Filter, started: bool) -> Removed:
        if isinstance(older_than, timedelta):
            older_than = to_datetime(self.clock.now()) - older_than
        body = PruneBody(
            older_than=older_than, workflow=only.workflow, labels=dict(only.labels) or None, started=started or None
        )
        return load(Removed, await self.calls.post("/runs/prune", bodies.body_of(body)))

    async def backup(self, target: Path) -> None:
        raise NotSupportedError("backup", "http", "run 'osp backup' on the server's machine")

    def workflows(self) -> list[WorkflowInfo]:
        return list(self._info_by_name.values())

    def _catalog(self) -> Catalog:
        return Catalog(self._info_by_name, self._info_by_name.__getitem__)

    @_asking
    async def queues(self) -> list[QueueHealth]:
        return await self._items(QueueHealth, "/queues")

    @_asking
    async def statistics(self) -> Statistics:
        return load(Statistics, await self.calls.get("/statistics"))

    @_asking
    async def failures(self, filter: Filter, columns: int) -> Failures:
        return load(Failures, await self.calls.get("/statistics/failures", bodies.period_query(filter, columns)))

    @_asking
    async def histogram(self, filter: Filter, columns: int) -> Histogram:
        return load(Histogram, await self.calls.get("/statistics/histogram", bodies.period_query(filter, columns)))

    @_asking
    async def problems(self) -> list[str]:
        try:
            await self.calls.get("/workers")
        except UnreachableError as error:
            return [str(error)]
        return []

    @_asking
    async def workers(self) -> list[WorkerInfo]:
        return await self._items(WorkerInfo, "/workers")

    @_asking
    async def set_paused(self, kind: PauseKind, name: str, paused: bool, reason: str | None, by: str) -> PauseInfo:
        path = f"/{kind}s/{check_name(name, f'{kind} name')}/{'pause' if paused else 'resume'}"
        body, token = bodies.body_of(ReasonBody(reason=reason)), await self._token_for(by)
        return load(PauseInfo, await self.calls.post(path, body, token=token))

    @_asking
    async def evict(self, worker_id: str) -> int:
        if not bodies.is_id(worker_id):
            raise WorkerNotFoundError(worker_id)
        return int((await self.calls.post(f"/workers/{worker_id}/evict"))["runs"])

    async def close(self) -> None:
        if self._closed:
            return
        self._closed = True
        self.notices.close()
        self._ring()
        await self.calls.stop()  # first: a connection that is made while its task is cancelled would stay open
        await cancel_all(*self._reading.values())
        await self.stream.close()
        await self.watches.close()
        await self.calls.close()


def _newest(limit: int) -> dict[str, Any]:
    return {"newest": "true", "limit": limit}
