"""`Execution`: the handle to a started run.

The engine calls `_on_update` with an `Update` whenever the run changes. The handle keeps the newest update, so its
properties need no query, and wakes the tasks that wait for the run's end. The methods that control the run send a
command through `_execute`. Those that answer or add requests are in `_client/execution_requests.py`.

A handle is made in three moves, as in `_load`: create it, pass its `_on_update` to the engine as the listener, and give
the update that the engine returns to `_begin`. `Update.event` is the number of the run's newest event, and so orders
the updates. `Engine.notices` logs alerts for the person who runs this process (`_text/alerts.py`).
"""

import asyncio
import contextlib
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Awaitable,
    Callable,
    Coroutine,
    Generator,
    Iterator,
)
from contextlib import contextmanager
from datetime import timedelta
from typing import Any, Generic, Literal, cast

from osprotocol._client.attend import RequestAttendant
from osprotocol._client.cancel_verdict import CancelVerdict
from osprotocol._client.execution_requests import ExecutionRequests
from osprotocol._client.gates import Gates
from osprotocol._client.responder import Responder, call_of, check_text, execute, message_of
from osprotocol._client.run_errors import error_of
from osprotocol._foundation import limits
from osprotocol._foundation.variance import R_co
from osprotocol._lifecycle import commands as c
from osprotocol._values.json import decode
from osprotocol._values.large import expand_placeholder, large_value_in
from osprotocol._values.serialization.codec import Codec
from osprotocol.engine import Engine, Update
from osprotocol.errors import (
    CorruptDatabaseError,
    OSProtocolError,
    RunNotFoundError,
    UncommittedRunError,
)
from osprotocol.protocol._options import parse_duration_ms
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import Event, LogLine, Part, StepRecord
from osprotocol.protocol.large import LargeValue
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.protocol.snapshot import ExecutionProgress, RunSnapshot, Waiting
from osprotocol.workflow import OwnCode, Workflow, known_workflows, running

_NOT_YET: Any = None
"""The value of `Execution._update` until the first update arrives, while `start` or `get` creates the handle."""


class _Result(Generic[R_co]):
    """The value of `Execution.result`. Any tasks may await it any number of times; calling it returns a coroutine."""

    __slots__ = ("_execution",)

    def __init__(self, execution: Execution[R_co]) -> None:
        self._execution = execution

    def __await__(self) -> Generator[Any, None, R_co]:
        return self._execution._result().__await__()

    def __call__(self) -> Coroutine[Any, Any, R_co]:
        return self._execution._result()


class Execution(ExecutionRequests, Generic[R_co]):
    """The handle to a started run: await its result, watch it, control it and answer its requests.

    `status`, `progress` and `waiting_on` are live in the process that executes the run. Elsewhere they are up to 50 ms
    old.
    """

    def __init__(self, engine: Engine, workflow: Workflow[..., R_co] | None = None) -> None:
        self._engine = engine
        self._workflow = workflow
        self._update: Update = _NOT_YET
        # The stored JSON of the result, once an update has carried it.
        self._value: str | None = None
        # One future for each task that waits for the run's end.
        self._waiting: tuple[asyncio.Future[None], ...] = ()
        # Whether the engine has stopped sending updates, because the run was deleted, the client closed or its token
        # was rejected.
        self._is_gone = False
        # False after a start in the caller's transaction, until a read has found the run. `_run.py` sets it.
        self._is_committed = True
        # The queues of the open `_listening` blocks.
        self._interested: tuple[asyncio.Queue[Update], ...] = ()

    @staticmethod
    async def _load(engine: Engine, run_id: str, workflow: Workflow[..., Any] | None = None) -> Execution[Any]:
        """Return the handle to a stored run. Its `workflow` defaults to the one of that name in this process."""
        execution: Execution[Any] = Execution(engine, workflow)
        update = await engine.get(run_id, execution._on_update)
        if workflow is None:
            execution._workflow = known_workflows().get(update.read().workflow)
        execution._begin(update)
        return execution

    def _begin(self, update: Update) -> None:
        """Take the update that the engine returned when the handle was created."""
        # While the run was being read, the listener may already have received a newer or an older update.
        if self._update is _NOT_YET or update.event > self._update.event:
            self._on_update(update)

    def _on_update(self, update: Update | None) -> None:
        """Take a change of the run, and wake the tasks that wait for it. None means that no more updates will come."""
        if update is None:
            self._is_gone = True
            self._wake()
            for queue in self._interested:
                # Repeat the last update, only to wake the queue's reader.
                queue.put_nowait(self._update)
            return
        self._is_gone = False
        if self._update is not _NOT_YET and update.event < self._update.event:
            # An update with a lower event number is stale, unless a failover of the database has lost the later events.
            is_rewound = not self.status.is_final and (update.may_rewind or update.status.is_final)
            if not is_rewound:
                return  # a newer update has overtaken it
        self._update = update
        if update.result is not None:
            self._value = update.result
        if self._waiting and update.status in FINAL_STATUSES:
            self._wake()
        for queue in self._interested:
            queue.put_nowait(update)
        if self._waiting and update.status is RunStatus.AWAITING:
            self._report_attention(update)

    @contextmanager
    def _listening(self) -> Iterator[asyncio.Queue[Update]]:
        """Yield a queue that receives every update of the run until the block ends."""
        queue: asyncio.Queue[Update] = asyncio.Queue()
        self._interested = (*self._interested, queue)
        try:
            yield queue
        finally:
            self._interested = tuple(other for other in self._interested if other is not queue)

    def _report_attention(self, update: Update) -> None:
        """Alert the process that awaits the run if the run or a child needs attention, which nobody else may notice."""
        requests = update.requests()
        waits = [(update.run_id, request.id, request.prompt) for request in requests if request.kind == "attention"]
        # Only a run without open requests of its own is searched for child runs that need attention.
        for run_id, request_id, prompt in waits if requests else update.attention_below():
            self._engine.notices.needs_attention(run_id, request_id, prompt)

    def _wake(self) -> None:
        """Wake every task that waits in `_finished`."""
        waiting, self._waiting = self._waiting, ()
        for future in waiting:
            if not future.done():  # whoever waited may have been cancelled
                future.set_result(None)

    # ------------------------------------------------------------------- reading

    @property
    def id(self) -> str:
        """The id of the run."""
        return self._update.run_id

    @property
    def status(self) -> RunStatus:
        """The status of the run."""
        return self._update.status

    @property
    def snapshot(self) -> RunSnapshot:
        """All fields of the run, as this process last saw them."""
        return self._update.read()

    @property
    def progress(self) -> ExecutionProgress:
        """The progress that the run reported."""
        return self.snapshot.progress

    @property
    def attempt(self) -> int:
        """The number of the current attempt, from 1; 0 before the first."""
        return self.snapshot.attempt

    @property
    def cancelling(self) -> bool:
        """Whether the run is being cancelled."""
        return self.snapshot.cancelling

    @property
    def waiting_on(self) -> tuple[Waiting, ...]:
        """What the run is waiting for, such as open requests or a resume."""
        return self.snapshot.waiting_on

    @property
    def logs(self) -> list[str]:
        """The newest log lines, at most `LOG_LINES_IN_MEMORY`. For all lines, use `read_logs`."""
        return self._engine.recent_logs(self.id)

    @property
    def requests(self) -> list[Request]:
        """The open requests, oldest first."""
        return list(map(self._responder.bind, self._update.requests()))

    @property
    def result(self) -> _Result[R_co]:
        """The result of the run: ``await execution.result``. For `asyncio.create_task`, use ``execution.result()``.

        Cancelling a task that awaits the result does not cancel the run.

        Example:
            ```python
            execution = await checkout.start(7)
            parcel = await execution.result
            print(parcel)  # parcel 7
            ```

        Raises:
            RunFailedError: the run failed.
            RunTimedOutError: the run failed because it timed out. A subclass of `RunFailedError`.
            RunCancelledError: the run was cancelled.
            UncommittedRunError: the run was started in a transaction that is not committed.
            EngineClosedError: the client was closed. The run continues when a worker connects.
        """
        return _Result(self)

    async def send(self, name: str, value: Any = None, *, id: str | None = None, by: str | None = None) -> bool:
        """Send a message to this run. Returns True if the run was waiting for it. See `Client.send`.

        Example:
            ```python
            execution = await chat.start()
            await execution.send("text", "Hello")
            print(await execution.result)  # You said: Hello
            ```

        Args:
            name: the name that the run passes to `Context.wait_for_message`.
            value: a JSON value, or a value that pydantic can convert to JSON.
            id: your own id, for deduplication. Messages with the same name and id count only once.
            by: the sender. Default: `Client.person`.

        Raises:
            InvalidTransitionError: the run has ended.
            InvalidAnswerError: the run is waiting for this message, but the value does not fit its type.
        """
        # A message to one run needs no key, hence "". The engine returns how many runs were waiting.
        return await self._engine.send(message_of(name, value, "", id, by), self.id) > 0

    async def call(
        self, name: str, value: Any = None, *, timeout: float | timedelta | None = None, id: str | None = None
    ) -> Any:
        """Call the run, and return its reply once that is durable. The run reads it with `Context.wait_for_call`.

        If the run is already waiting for the call, it counts as read on arrival, even during a pause or without a
        worker. A retry or fork may read the call again, but does not change its first reply. The timeout counts real
        time, even in tests.

        Example:
            ```python
            execution = await cart.start()
            items = await execution.call("add", "tea", timeout=10)
            print(items)  # ['tea']
            ```

        Args:
            name: name of the call.
            value: what the run receives.
            timeout: seconds, or a timedelta, to wait. An unread call is then withdrawn. Default: no limit.
            id: your own id. The run reads a call with the same name and id once, and repetitions get the same answer.

        Raises:
            CallError: the call was rejected, had a wrong type or timed out, or the run ended without replying.
        """
        timeout_ms = parse_duration_ms(timeout, "call.timeout", least=1)
        reply = await self._engine.call(self.id, call_of(name, value, id), timeout_ms and timeout_ms / 1_000)
        return Codec[Any](Any, "reply").load(reply)

    async def state(self) -> dict[str, Any]:
        """Return what the run has set with `Context.publish`. This needs no worker, and works after the run's end.

        Example:
            ```python
            execution = await client.get(run_id)
            state = await execution.state()
            print(state)  # {'stage': 'review'}
            ```
        """
        return Codec[dict[str, Any]](Any, "state").load(await self._engine.state(self.id))

    async def refresh(self) -> Execution[R_co]:
        """Read the current state of the run from the database or server."""
        self._on_update(await self._engine.get(self.id))
        return self

    async def wait(self, timeout: float | timedelta | None = None) -> RunStatus:
        """Wait until the run ends, and return its status.

        Example:
            ```python
            execution = await checkout.start(7)
            status = await execution.wait(timeout=timedelta(minutes=5))
            print(status)  # completed
            ```

        Args:
            timeout: seconds, or a timedelta, after which this returns the current status. Default: no limit.
        """
        seconds = timeout.total_seconds() if isinstance(timeout, timedelta) else timeout
        try:
            async with asyncio.timeout(seconds):
                await self._finished(has_timeout=seconds is not None)
        except TimeoutError:
            pass
        return self.status

    async def _finished(self, *, has_timeout: bool = False) -> None:
        """Wait until the run has ended, and its callbacks in this process have been called.

        `has_timeout` says that the caller stops waiting by itself, so the test client need not watch for a stuck run.
        """
        if not self._is_committed:
            await self._check_committed()
        while self._update.status not in FINAL_STATUSES:
            if self._is_gone:
                # This raises the reason, if that still applies. Otherwise it subscribes to the run again.
                self._on_update(await self._engine.get(self.id, self._on_update))
                continue
            if not self._waiting and self._update.status is RunStatus.AWAITING:
                self._report_attention(self._update)
            future = asyncio.get_running_loop().create_future()
            self._waiting = (*self._waiting, future)
            # Two optional hooks learn that a wait begins. The test client uses `on_wait` to detect a stuck run.
            if self._engine.notices.on_pending is not None:
                self._engine.notices.on_pending()
            if self._engine.notices.on_wait is not None and not has_timeout:
                self._engine.notices.on_wait(self, future)
            # `running` is None outside a run, an `OwnCode` in workflow code, and otherwise the calling step.
            if (step := running.get()) is None or isinstance(step, OwnCode):
                await future
                continue
            # Tell the runtime that the step waits for this run (True), and later that it no longer does (False).
            step._note_wait(self.id, True)
            try:
                await future
            finally:
                step._note_wait(self.id, False)
        # Wait for the callbacks, such as `on_complete`.
        await self._engine.settled(self._update.run_id)

    async def _check_committed(self) -> None:
        """Raise `UncommittedRunError` instead of waiting for a run that the caller's open transaction holds back."""
        try:
            await self.refresh()
        except RunNotFoundError:
            raise UncommittedRunError(self.id) from None
        self._is_committed = True

    async def _result(self) -> R_co:
        """Wait for the run's end, and return its result or raise its error."""
        # Only a note for the alerts: this caller will see a failure of the run, unless it gives up.
        self._engine.notices.await_result(self._update.run_id)
        try:
            await self._finished()
        except asyncio.CancelledError:
            self._engine.notices.give_up_result(self.id)
            raise
        if self._update.status is RunStatus.COMPLETED:
            # Not every update of a completed run carries the result.
            if self._value is None:
                await self.refresh()
            value = self._value
            if value is None:
                raise CorruptDatabaseError(f"journal of run {self.id}", "the record of its result is damaged")
            # A large result is stored separately. If the placeholder cannot be expanded here, read it from the engine.
            data = expand_placeholder(value)
            if data is value and (large := large_value_in(value)) is not None:
                data = await self._read(large.digest)
            output: R_co = (Codec(Any, "result") if self._workflow is None else self._workflow.output).load(data)
            return output
        raise error_of(self.snapshot)

    async def read_value(self, large: LargeValue) -> Any:
        """Read a large value in full, as plain JSON. Over 1 MiB, events, steps and requests have only a preview.

        Args:
            large: the `large` field of an event, step or request.

        Raises:
            ValueNotFoundError: this run has no such value.
        """
        return decode(await self._read(large.digest))

    async def _read(self, digest: str) -> bytes:
        """Return the stored JSON of a large value of the run."""
        return b"".join([chunk async for chunk in self._engine.read_value(self.id, digest)])

    async def steps(self) -> list[StepRecord]:
        """List the steps, sleeps, requests and child runs of the run in the order in which they started.

        Example:
            ```python
            execution = await checkout.start(7)
            await execution.wait()
            for step in await execution.steps():
                print(step.name, step.status)  # charge completed, then ship completed
            ```
        """
        return [await self._engine.whole(step) for step in await self._engine.steps(self.id)]

    async def read_logs(self, after: int = 0, limit: int = limits.PAGE_SIZE) -> list[LogLine]:
        """Return log lines with a number above `after`, oldest first.

        The log also has what the run's code writes with `logging`. By default, that is your own code's records from
        ``INFO`` up, and a library's warnings and errors. An installed package counts as your code if it defines a
        workflow, a task or a step. What a thread logs after its run has ended is left out.

        Example:
            ```python
            execution = await checkout.start(7)
            await execution.wait()
            lines = await execution.read_logs()
            print("charging" in [line.message for line in lines])  # True
            ```

        Args:
            after: the `number` of the last line that you have. Default: read from the start.
            limit: the most lines to return. Default: `PAGE_SIZE`, which is 200.
        """
        return await self._engine.logs(self.id, after, limit)

    async def events(self, after: int = 0) -> AsyncIterator[Event]:
        """Yield the events with a number above `after`, then new ones until the run ends.

        After each event, the properties of this handle are at least as new as the event.

        Example:
            ```python
            execution = await checkout.start(7)
            async for event in execution.events():
                print(event.type)  # run.started, then ..., then run.completed
            ```

        Args:
            after: the `number` of the last event that you have. Default: read from the start.
        """
        events = cast("AsyncGenerator[Event]", self._engine.events(self.id, after))
        async with contextlib.aclosing(events):
            async for event in events:
                if event.number > self._update.event:  # the event has arrived before its update
                    with contextlib.suppress(OSProtocolError):
                        await self.refresh()
                yield await self._engine.whole(event)

    async def parts(self) -> AsyncIterator[Part]:
        """Yield what the running steps send with `current_step().send`, until the run ends.

        It starts with what the running steps have already sent. When `part.ended` is true, drop the parts of that step:
        its result replaces them, or the step runs again. There is no backpressure: a slow reader misses parts.
        """
        parts = cast("AsyncGenerator[Part]", self._engine.parts(self.id))
        async with contextlib.aclosing(parts):
            async for part in parts:
                yield part

    async def stream(self, after: str | None = None) -> AsyncIterator[StreamItem]:
        """Yield the run's parts, requests and their outcomes, published state and end, in order.

        A request appears again after an edit or an invalid answer. Waits for messages and calls do not appear. A crash
        of PostgreSQL can delete a run's last parts without a ``gap``.

        Example:
            ```python
            execution = await write_poem.start()
            async for item in execution.stream():
                if item.kind == "part":
                    print(item.data)  # Roses are red
            ```

        Survives a crash: every item and its cursor; parts only with ``@workflow(keep_stream=True)``.

        Args:
            after: the `cursor` of the last item that you have. Default: read from the start.

        Raises:
            InvalidValueError: `after` is not a cursor of this run.
        """
        async with contextlib.aclosing(self._engine.stream_items(self.id, after)) as batches:
            async for batch in batches:
                for item in batch:
                    if item.kind in ("request", "outcome", "end") and not self.status.is_final:
                        with contextlib.suppress(OSProtocolError):
                            await self.refresh()  # the caller may act on this handle at once
                    yield item

    # ------------------------------------------------------------------ steering

    async def _execute(self, command: c.Command) -> Any:
        """Send a command to the run, take the resulting update, and return the command's reply."""
        update = await execute(self._engine, self.id, command)
        self._on_update(update)
        return update.reply

    async def pause(self, reason: str | None = None, *, by: str | None = None) -> None:
        """Pause the run and its child runs. Running steps finish, and nothing new starts.

        Once the running steps have finished, sleeps, retry delays and the run's timeout stop counting, unless the
        timeout has ``clock="wall"``. Open requests still escalate and expire on time, and can still be answered.

        Example:
            ```python
            execution = await client.get(run_id)
            await execution.pause("checking the facts")
            await execution.resume()
            ```

        Args:
            reason: recorded with the pause.
            by: who pauses. Default: `Client.person`.

        Survives a crash: the pause.

        Raises:
            InvalidTransitionError: the run is already paused, is being cancelled, or has ended.
        """
        await self._execute(c.Pause(by or self._engine.person, check_text(reason, "reason")))

    async def resume(self, *, by: str | None = None) -> None:
        """Resume a paused run. Open requests stay open.

        Example:
            ```python
            execution = await client.get(run_id)
            await execution.pause()
            await execution.resume(by="ann")
            ```

        Args:
            by: who resumes. Default: `Client.person`.

        Raises:
            InvalidTransitionError: the run is not paused.
        """
        await self._execute(c.Resume(by or self._engine.person))

    async def retry_now(self, *, by: str | None = None) -> None:
        """Skip the delay before the next attempt of the run, or of each of its steps that is retrying.

        It adds no attempt, and shortens no sleep. For a run that has failed, use `retry`.

        If a child run is retrying, call this on the child, not on its parent.

        Args:
            by: who skips the delay. Default: `Client.person`.

        Survives a crash: that the delay was skipped.

        Raises:
            InvalidTransitionError: the run is not retrying, or is paused.
        """
        await self._execute(c.RetryNow(by or self._engine.person))

    async def cancel(
        self, reason: str | None = None, *, by: str | None = None, graceful: bool | None = None
    ) -> Literal["cancelled", "cancelling"]:
        """Cancel the run. Returns `cancelled`, or `cancelling` while its cleanup code is running.

        Example:
            ```python
            execution = await client.get(run_id)
            await execution.cancel("no longer needed")
            print(await execution.wait())  # cancelled
            ```

        Args:
            reason: recorded with the run. Overrides `Cancel.reason`.
            by: who cancels. Default: `Client.person`.
            graceful: False ends the run immediately, without cleanup or undos. Default: `Cancel.graceful`.

        Survives a crash: the cancellation, its reason and its deadline.

        Raises:
            InvalidTransitionError: the run has already ended.
            CancelVetoedError: `before_cancel` returned False.
        """
        with self._listening() as queue:
            command = c.Cancel(by or self._engine.person, check_text(reason, "reason"), graceful)
            # The reply "asked" means that the run's `before_cancel` has yet to allow or veto the cancel.
            if await self._execute(command) == "asked":
                await CancelVerdict(queue).wait()
        return "cancelled" if self.status is RunStatus.CANCELLED else "cancelling"

    async def retry(self, *, again: bool = False, by: str | None = None) -> Execution[R_co]:
        """Retry a failed or cancelled run as a new run. Completed steps are kept, and failed ones run again.

        Approvals are kept too, except in a second retry, which requests them again like `fork`.
        It keeps its options, but takes a longer timeout from the deployed decorator, unless its start set one.

        Rejected and undecided requests start over, without their votes. A wait for a message or a person that lost a
        race opens again, and can win. A step that returned after a timeout or cancel, without having seen `cancelled`,
        keeps its result if that was stored before the retry began.

        Example:
            ```python
            failed = await client.get(failed_run_id)
            execution = await failed.retry()
            print(await execution.result)  # tea restocked
            ```

        Args:
            again: retry the run even if it already has a `successor` from an earlier retry or fork.
            by: who retries. Default: `Client.person`.

        Raises:
            AlreadyRetriedError: the run already has a successor.
            InvalidTransitionError: the run has not failed or been cancelled, or its cleanup steps have run.
        """
        # A retry has no `after_step`.
        return await self._take_over("retry", None, again, by)

    async def fork(self, after_step: str | None = None, *, by: str | None = None) -> Execution[R_co]:
        """Start a new run that keeps the journal of this run up to a completed step.

        The new run requests the kept approvals again, unless one vote was enough and `by` may cast it. Kept steps
        that follow these approvals do not run again. Its options and timeout are those that a `retry` gets.

        A fork repeats every later step with a new idempotency key, even one with ``at_most_once``, so it can pay twice.
        Child runs with approvals are forked too, and ask again. Approvals of earlier chapters are not requested again.

        Example:
            ```python
            original = await checkout.start(7)
            await original.wait()
            execution = await original.fork(after_step="charge")  # ships again, but does not charge again
            print(await execution.result)  # parcel 7
            ```

        Args:
            after_step: key or unique name of the last step to keep. Default: keep only the input.
            by: who forks. Default: `Client.person`.

        Raises:
            InvalidOptionError: `after_step` does not name exactly one completed step.
        """
        # False is `again`, which applies only to a retry.
        return await self._take_over("fork", after_step, False, by)

    async def _take_over(self, kind: str, after_step: str | None, again: bool, by: str | None) -> Execution[R_co]:
        """Start the successor of the run, and return its handle. `kind` is ``retry`` or ``fork``."""
        execution: Execution[R_co] = Execution(self._engine, self._workflow)
        listener = execution._on_update
        execution._begin(await self._engine.take_over(self.id, kind, after_step, listener, again=again, by=by))
        if self.status.is_final or self.snapshot.successor != execution.id:
            await self.refresh()  # a final run gets no updates, so read its new `successor`
        return execution

    # ----------------------------------------------------------------- answering

    @property
    def _responder(self) -> Responder:
        """The object through which a `Request` of this run sends its answer."""
        return Responder(self._engine, self.id, self._on_update)

    async def attend(self, ask: Callable[[Request], Awaitable[object]]) -> RunStatus:
        """Call `ask` for each open request of the run, one at a time, until the run ends. Returns the final status.

        `ask` can answer with `request.approve()`, `request.reject()` or `request.respond(value)`. If it does not
        answer, the request stays open for other people. Requests of child runs are included. After a restart of the
        program, `ask` is called only for requests that are still open.

        `ask` is cancelled if another person answers first or the request expires. It is called again if the answer
        was rejected; `request.message` says why.

        To handle requests concurrently, let `ask` start an asyncio task and return.

        Example:
            ```python
            async def ask(request: Request) -> None:
                print(request.prompt)  # Publish Tokyo?
                await request.approve(by="ann")

            execution = await publish.start("Tokyo")
            print(await execution.attend(ask))  # completed
            ```

        Args:
            ask: an async function, or a function that returns an awaitable. If it raises an exception, `attend` ends
                with that exception, and the run stays as it is.

        Raises:
            RunNotFoundError: the run was deleted.
        """
        with self._listening() as updates:
            attending = RequestAttendant(
                self._engine, ask, updates, latest=lambda: self._update, on_answer=self._on_update
            )
            return await attending.run_until(self.wait)

    @property
    def _gates(self) -> Gates:
        """The object with which the methods of `ExecutionRequests` add requests to the run from outside."""
        return Gates(self._engine, lambda: self._update, self._listening, self._execute, self._read)

    def __repr__(self) -> str:
        return f"<execution {self.id} {self.status.value}>"
