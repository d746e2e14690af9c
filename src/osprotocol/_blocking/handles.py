"""The objects that the blocking client returns: handles to runs and schedules, requests, and listings.

Each handle is a mirror (see `mirror.py`): it inherits methods that forward to an async object, and defines `_source` to
supply that object on the event loop. A route (see `routes.py`) leads to the client and its loop. The client behind a
route can change, after a fork or a close, so each `_source` rebuilds its object if that belongs to another engine.

A `BlockingExecution` may be created without its async handle. Its `_source` takes the first case that applies:

1. `_error` is set: the start has failed, so raise that error.
2. `_held` has an async handle of the current engine: use it.
3. `_started_run` is set: the *fast path* (`direct.py`) started the run without the loop, and builds the async handle.
4. Otherwise: look the run up by id. That fails while the transaction that started the run is not committed.
"""

import inspect
from collections.abc import Callable, Iterator
from contextvars import copy_context
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any

from osprotocol._blocking.forks import no_fork
from osprotocol._blocking.mirror import Mirror, mirrored
from osprotocol._blocking.mirrors import ExecutionMirror, RequestMirror, ScheduleMirror
from osprotocol._blocking.routes import Route
from osprotocol._client.caller import current_caller
from osprotocol._client.engine_access import engine_of
from osprotocol._client.pagination import Listing
from osprotocol._client.responder import Responder, current_prompt
from osprotocol._foundation import limits
from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.variance import R_co
from osprotocol._schedule import Schedule
from osprotocol.client import Client
from osprotocol.errors import InvalidOptionError, NoClientError, RunNotFoundError, UncommittedRunError
from osprotocol.execution import Execution
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.schedule import ScheduleInfo
from osprotocol.workflow import Workflow
lazy from osprotocol._blocking.direct import DirectStarter, StartedRun


class BlockingExecution(ExecutionMirror[R_co]):
    """The handle to a run, for code without an event loop. It has the members of `Execution`, without ``await``."""

    def __init__(self, route: Route, run_id: str, workflow: Workflow[..., R_co] | None) -> None:
        self._bound_route = route
        self._id = run_id
        self._workflow = workflow
        self._is_committed = False
        """Whether the run is known to have been stored. If so, a missing run was deleted; if not, it is still
        uncommitted. `_hold` sets it, and so do `starts.py` and `django/transactions.py` once they have stored the
        run."""
        self._starter: DirectStarter | None = None
        """The fast path (see `direct.py`) that has started the run; None if it has not. `starts.py` sets it."""
        self._started_run: StartedRun | None = None
        """What `_starter` returned for the run. `starts.py` sets both together."""
        self._error: Exception | None = None
        """Set by `django/transactions.py` if a start that waited for a commit has failed. Using the handle then raises
        it."""
        self._held: list[Execution[R_co]] = []
        """Empty, or the async handle. Freeing an async handle unregisters it from its engine, which only the loop may
        do, but any thread may free this object. So the route keeps this list, and empties it on the loop afterwards."""

    @staticmethod
    def _from_async[T](execution: Execution[T], route: Route) -> BlockingExecution[T]:
        """Return a blocking handle for an async handle. Call this on the loop."""
        handle: BlockingExecution[T] = BlockingExecution(route, execution.id, execution._workflow)
        if execution._is_committed:
            handle._hold(execution)
        return handle

    def _hold(self, execution: Execution[Any]) -> None:
        """Make `execution` the async handle behind this object. Call this on the loop."""
        # The route still refers to the old list, so empty that to free the old async handle here, on the loop.
        self._held.clear()
        self._held = [execution]
        self._is_committed = True
        self._bound_route.clear_when_freed(self._held, self)

    @property
    def _route(self) -> Route:
        return self._bound_route

    async def _source(self, client: Client) -> Execution[R_co]:
        """Return the async handle for the run, and create it first if there is none for this client."""
        if self._error is not None:
            raise self._error
        try:
            if self._started_run is not None and not self._held:
                attached = await self._started_run.attach(engine_of(client), self._workflow)
                # `attached` is None if another engine started the run, before a fork or a close. Check `_held` again,
                # since another call may have set it during the await.
                if attached is not None and not self._held:
                    self._hold(attached)
            # There is no async handle yet, as after a start in a transaction, or it belongs to a client from before a
            # fork or a close.
            if not self._held or engine_of(self._held[0]) is not engine_of(client):
                lookup = client.get(self._id) if self._workflow is None else client.get(self._id, self._workflow)
                self._hold(await lookup)
        except RunNotFoundError as error:
            if not self._is_committed:
                raise UncommittedRunError(self._id) from None
            # Replace the error's message template, because this run did exist.
            vars(error)["_text"] = "run {run_id!r} does not exist any more: keep=, a prune or a person has deleted it"
            raise
        return self._held[0]

    @property
    def id(self) -> str:
        """The id of the run."""
        return self._id

    @property
    def status(self) -> RunStatus:
        """The status of the run; `pending` until the transaction that started it is committed."""
        try:
            status: RunStatus = self._forward(lambda execution: execution.status)
        except UncommittedRunError:
            return RunStatus.PENDING
        return status

    def result(self, timeout: float | timedelta | None = None) -> R_co:
        """Wait until the run ends, and return its result.

        Args:
            timeout: seconds, or a timedelta, to wait. Default: no limit.

        Raises:
            TimeoutError: the run has not ended in time. It continues.
            RunFailedError: the run failed.
            RunTimedOutError: the run failed because it timed out. A subclass of `RunFailedError`.
            RunCancelledError: the run was cancelled.
            UncommittedRunError: the run was started in a transaction that is not committed.
        """
        timeout_s = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
        remaining_s = timeout_s
        # Try the fast path first, which may get a quick result without the event loop.
        started = self._started_run
        if started is not None and self._workflow is not None:
            # After a fork or a close, the route has another starter, and the old connections must not be used. A held
            # async handle already follows the run, so the ordinary path below serves it.
            if self._bound_route.direct() is self._starter and not self._held:
                began_s = monotonic_s()
                started.wait_briefly(timeout_s)
                remaining_s = None if timeout_s is None else timeout_s - (monotonic_s() - began_s)
            if started.result is not None:
                # Loading may import modules and build types, whose locks a child that is forked meanwhile would
                # inherit.
                with no_fork():
                    output: R_co = self._workflow.output.load(started.result)
                return output

        async def result_on_loop(client: Client) -> R_co:
            execution = await self._source(client)
            if timeout is not None:
                # `await_result` does not wait. It registers this caller, so that a failure of the run is logged at INFO
                # instead of ERROR. `execution.result` registers itself, but `wait` does not.
                notices = engine_of(client).notices
                notices.await_result(self._id)
                if not (status := await execution.wait(remaining_s)).is_final:
                    notices.give_up_result(self._id)
                    advice = "; is a worker running for its workflow?" if status is RunStatus.PENDING else ""
                    raise TimeoutError(f"run {self._id} is still {status.value} after {timeout_s:g} s{advice}")
            return await execution.result

        return self._bound_route.call(result_on_loop, waits=True)

    def attend(self, ask: Callable[[BlockingRequest], object]) -> RunStatus:
        """Call `ask` in this thread for each open request, until the run ends. See `Execution.attend`.

        `ask` is not interrupted if another person answers first.
        """
        if inspect.iscoroutinefunction(ask):
            raise InvalidOptionError("ask", "must be a function without 'async' for the blocking client")

        def call_ask(request: BlockingRequest, prompt: Any) -> None:
            # `current_prompt` lets an answer tell `_client/attend.py` that `ask` itself has closed the request. It is
            # set on the loop, so carry it over to this thread.
            variables = copy_context()
            variables.run(current_prompt.set, prompt)
            variables.run(ask, request)

        # `Execution.attend` calls this on the loop. It sends the call back to the thread that waits in this method.
        async def ask_in_caller(request: Request) -> None:
            # The `BlockingCall` (see `call.py`) of the `_forward` below.
            caller = current_caller.get()
            assert caller is not None
            await caller.run(partial(call_ask, BlockingRequest(request, self._bound_route), current_prompt.get()))

        status: RunStatus = self._forward(lambda execution: execution.attend(ask_in_caller), waits=True)
        return status

    def __repr__(self) -> str:
        return f"<blocking execution {self._id}>"


class BlockingRequest(RequestMirror):
    """A `Request` whose methods block. It has the same fields."""

    def __init__(self, request: Request, route: Route | None) -> None:
        self._request = request
        self._bound_route = route

    @property
    def _route(self) -> Route:
        if self._bound_route is None:
            raise NoClientError(f"request {self._request.id} was not read with a client")
        return self._bound_route

    async def _source(self, client: Client) -> Request:
        """Return the request, or a copy that answers through `client` if the request was read with another client."""
        # The responder is the request's link to an engine, through which its methods send answers.
        responder: Any = self._request._responder
        if responder is not None and engine_of(responder) is engine_of(client):
            return self._request
        return Responder(engine_of(client), self._request.run_id).bind(self._request.model_copy())

    @property
    def seen(self) -> str:
        """The revision and digest. Pass it with an answer to make sure that the request has not changed."""
        return self._request.seen

    if not TYPE_CHECKING:  # Hide this from type checkers, which would otherwise accept every attribute name.

        def __getattr__(self, name: str) -> Any:
            if name.startswith("_"):
                raise AttributeError(name)
            return getattr(self._request, name)

    def __dir__(self) -> list[str]:
        return [*super().__dir__(), *Request.model_fields]

    def __eq__(self, other: object) -> bool:
        return self._request == (other._request if isinstance(other, BlockingRequest) else other)

    __hash__ = None  # type: ignore[assignment]

    def __reduce__(self) -> tuple[Any, ...]:
        # A route cannot be pickled, so the copy has the fields but cannot be answered.
        return BlockingRequest, (self._request, None)

    def __repr__(self) -> str:
        return f"Blocking{self._request!r}"


class BlockingSchedule(ScheduleMirror):
    """The handle to a schedule, whose methods block. It has the members of `Schedule`."""

    def __init__(self, schedule: Schedule, route: Route) -> None:
        self._schedule = schedule
        self._bound_route = route

    @property
    def _route(self) -> Route:
        return self._bound_route

    async def _source(self, client: Client) -> Schedule:
        if engine_of(self._schedule) is not engine_of(client):
            self._schedule = Schedule(engine_of(client), self._schedule.info)
        return self._schedule

    @property
    def info(self) -> ScheduleInfo:
        """The schedule as this process last saw it."""
        return self._schedule.info

    def __repr__(self) -> str:
        return repr(self._schedule)


class BlockingListing[T]:
    """One page of a list. A ``for`` loop continues through all later pages.

    Attributes:
        items: the items of the page.
        next_cursor: leads to the next page; None on the last one.
    """

    def __init__(self, route: Route, make: Callable[[Client], Listing[Any]]) -> None:
        self._route = route
        self._make_listing = make
        self.items: tuple[T, ...]
        self.items, self.next_cursor = self._read(cursor=None)

    def _read(self, cursor: str | None) -> tuple[tuple[T, ...], str | None]:
        """Return the items of the page at `cursor` and the cursor of the next page. None reads the first page."""

        async def read(client: Client) -> tuple[tuple[T, ...], str | None]:
            listing = self._make_listing(client)
            page = await (listing if cursor is None else listing._read(limits.PAGE_SIZE, cursor))
            return mirrored(page.items, self._route), page.next_cursor

        return self._route.call(read)

    def __iter__(self) -> Iterator[T]:
        yield from self.items
        cursor = self.next_cursor
        while cursor is not None:
            items, cursor = self._read(cursor)
            yield from items

    def __bool__(self) -> bool:
        return bool(self.items) or self.next_cursor is not None

    def __repr__(self) -> str:
        return f"BlockingListing(items={self.items!r}, next_cursor={self.next_cursor!r})"


# `mirror.py` cannot import this module, so register the classes that it needs.
Mirror.converters |= {Execution: BlockingExecution._from_async, Request: BlockingRequest, Schedule: BlockingSchedule}
Mirror.listing = BlockingListing
