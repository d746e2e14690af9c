"""Calls the user's callbacks on a run's lifecycle, such as ``on_complete`` and ``on_status_change``.

Functions cannot be stored, so where a callback is called depends on where it was given:

- A *start's* callbacks were passed in the options of one run. They are called in the process that started the run.
- *Declared* callbacks are in the workflow's decorator, and are called on its workers. Several processes may see the
  same event, so each first *claims the event* in the table ``hooks``, and only the winner calls. That is unrelated to
  the claim of a run.

`ChangeRouter` passes each commit to `on_changes`, which queues a call for each event that changes a run's status. One
asyncio task per run, its *runner*, works through that queue: `_call_for_event` chooses the functions, and `call_back`
calls each. So callbacks are called after the commit, at most once, and one at a time for each run.

The functions that decide something, such as ``should_retry``, bypass the queue. `Completer` (`completer.py`) finds them
with `function_of`, and awaits `call_back` itself.
"""

import asyncio
import inspect
import logging
import threading
from collections import deque
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from typing import Any

from osprotocol._client.calling_run import given_run_id
from osprotocol._client.current import CallbackCall, callback_by_thread
from osprotocol._client.run_errors import failed_error
from osprotocol._client.start_labels import callback_labels
from osprotocol._engine.worker.callback_fallback import CallbackFallback
from osprotocol._engine.worker.log_capture import run_of_callback
from osprotocol._engine.worker.tasks import BackgroundTasks
from osprotocol._foundation.clock import loop_s, monotonic_s
from osprotocol._foundation.tasks import start_task
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import starters_of
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime import django_connections
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.spans import enter_run
from osprotocol._runtime.failures import error_info, summary_of, traceback_of
from osprotocol._runtime.redacted_errors import redacted_copy
from osprotocol._starters import callback_starters
from osprotocol._store.operations import Grouped
from osprotocol._store.tallies import Tally, add_tallies
from osprotocol._store.transaction import Change, Transaction
from osprotocol._text.alerts import log_redacted
from osprotocol._values.json import decode, encode
from osprotocol._values.large import expand_placeholder, large_value_in, needs_loading, with_loaded_value
from osprotocol._values.redaction import redact_text
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.protocol.snapshot import ErrorInfo
from osprotocol.workflow import Workflow, any_has_functions, known_workflows

_MAX_MESSAGE_CHARACTERS = 1_000
"""How much of the message of a callback's error the journal stores."""


class Callbacks:
    """Queues and calls the functions in `RunOptions` for one engine. A `key` is always that of a run.

    Args:
        serves: returns whether this process serves a workflow's queue, or the queue that a start chose.
    """

    def __init__(
        self, host: Host, tasks: BackgroundTasks, serves: Callable[[Workflow[..., Any], str | None], bool]
    ) -> None:
        self._host = host
        self._tasks = tasks
        self.options_by_run: dict[str, RunOptions] = {}
        """The options that contain functions, for each unfinished run that this process started, by run id."""
        self.find_options: Callable[[str], RunOptions | None] = self.options_by_run.get
        """Returns the entry of `options_by_run` for a run id. The testing tools replace it, so that the clients of one
        test find each other's options."""
        self._serves = serves
        self.fallback = CallbackFallback(host)
        """Calls declared callbacks in a process that is no worker, if no worker is alive to call them."""
        self._queue_by_run: dict[str, deque[Callable[[], Awaitable[Any]]]] = {}
        """The calls that have yet to be made, by run id."""
        self._runner_by_run: dict[str, asyncio.Task[None]] = {}
        """The task that works through each queue, by run id. It exists only while there are calls."""
        self.run_in_thread: Callable[..., Awaitable[Any]] | None = None
        """If set, calls sync functions on a thread. The blocking client sets it, because its loop serves many
        callers."""
        self.is_secondary: Callable[[], bool] = lambda: False
        """Returns whether another client of this process calls the declared callbacks instead, on its own loop."""

    def on_changes(self, changes: dict[int, Change]) -> None:
        """Queue the callbacks for each committed event that changes a run's status."""
        if not self.may_call:
            return
        for change in changes.values():
            start_options = self.options_by_run.get(change.state.id)
            declared_options = self._declared_options(known_workflows().get(change.state.workflow), change.state.queue)
            if start_options is None and declared_options is None:
                continue
            for event in change.events:
                # Only an event that changes the run's status has one.
                if event.status is None:
                    continue
                if start_options is not None:
                    call = partial(self._call_for_event, start_options, change.state, event, is_declared=False)
                    self._put(change.state.id, call)
                if declared_options is not None and _has_callback_for(declared_options, event.status):
                    self._put_declared(declared_options, change.state, event)
            if change.state.is_final and start_options is not None:
                # The last call for these options is queued, and the run has no later events.
                self.options_by_run.pop(change.state.id, None)

    def _put_declared(self, options: RunOptions, state: RunState, event: Event) -> None:
        """Queue a workflow's declared callbacks for an event.

        A process that is no worker queues a watch instead: `CallbackFallback` (`callback_fallback.py`) queues the real
        call later, and only if no worker is left to make it.
        """
        call = partial(self._call_for_event, options, state, event, is_declared=True)
        is_worker = self._host.key is not None
        if is_worker:
            self._put(state.id, call)
        else:
            call_locally = partial(self._put, state.id, call)
            self._put(state.id, partial(self.fallback.add, state, event, call_locally))

    def _declared_options(self, workflow: Workflow[..., Any] | None, queue: str | None) -> RunOptions | None:
        """Return a workflow's options if they have callbacks that this process should call; otherwise None."""
        if workflow is None or not workflow.options.has_functions:
            return None
        if not self._serves(workflow, queue) or self.is_secondary():
            return None
        return workflow.options

    @property
    def has_runs_with_functions(self) -> bool:
        """Whether this process has started a run with functions in its options that has not ended yet."""
        return bool(self.options_by_run)

    @property
    def may_call(self) -> bool:
        """Whether any run or workflow has callbacks in this process."""
        return bool(self.options_by_run) or any_has_functions()

    def remember_options(self, run_id: str, options: RunOptions | None) -> None:
        """Keep a run's options in this process if they have functions, which cannot be stored."""
        if options is not None and options.has_functions:
            self.options_by_run[run_id] = options

    def function_of(self, attempt: Attempt, option: str, name: str) -> Callable[..., Any] | None:
        """Return the start's function for a retry, timeout or cancel, or else the workflow's; None if there is none.

        Use this only when the function is about to be called. If the start passed one in another process, the run's log
        gets a warning that this worker lacks it.

        Args:
            attempt: the attempt of the run.
            option: the field of `RunOptions`, such as ``retry``.
            name: the field of that option, such as ``should_retry``.
        """
        start_options, declared_options = self.find_options(attempt.claim.id), attempt.claim.workflow.options
        # For example `start_options.retry.should_retry`, where the options or `retry` may be None.
        start_function = getattr(getattr(start_options, option, None), name, None)
        declared_function = getattr(getattr(declared_options, option), name, None)
        # `start_functions` lists the names of the functions that the start passed, in whichever process that was.
        if start_function is None and name in decode(attempt.claim.state.start_functions or "[]"):
            instead = "continues without it" if declared_function is None else "calls that of the workflow instead"
            attempt.claim.warn_once(
                f"this worker does not have the {name} that was passed to the run's start, and {instead}; "
                f"declare it in the decorator, as in @workflow({option}={option.title()}({name}=...))"
            )
        return start_function or declared_function

    async def call_back(
        self, key: int, name: str, function: Callable[..., Any], *args: Any, run: RunState | None = None
    ) -> Any:
        """Call a user's function, sync or async, and return its result.

        If the function raises, the error is logged, recorded as a ``callback.error`` event and counted for incidents.
        The result is then None.

        Args:
            key: the key of the run.
            name: the name of the option that holds the function, for messages.
            function: the user's function.
            *args: its arguments.
            run: the state of the run, which is used if the run has no attempt in this worker.
        """
        # This is a `contextvars.Context` of its own, in which the function is called.
        variables = self._tasks.detached_variables()
        state = self._host.attempts[key].claim.state if key in self._host.attempts else run
        if state is not None:
            # These tie the function to its run: runs that it starts inherit from that run, and its log records name
            # that run.
            variables.run(callback_starters.set, starters_of(state))
            variables.run(callback_labels.set, state.labels)
            variables.run(given_run_id.set, state.id)
            variables.run(run_of_callback.set, state)
            if state.trace_context is not None:
                variables.run(enter_run, state)
        # A sync function is called on the event loop, unless the blocking client or Django needs it on a thread.
        if self.run_in_thread is not None and not inspect.iscoroutinefunction(function):
            function = partial(self.run_in_thread, function)
        elif django_connections.runs_callbacks_in_thread and not inspect.iscoroutinefunction(function):
            function = django_connections.in_orm_thread(function)
        try:
            run_id = None if state is None else state.id
            # While the function occupies this thread, `Watchdog` can name it as what blocks the event loop.
            callback_by_thread[threading.get_ident()] = CallbackCall(name, function, run_id, monotonic_s())
            try:
                value = variables.run(function, *args)
            finally:
                callback_by_thread.pop(threading.get_ident(), None)
            if inspect.isawaitable(value):
                return await django_connections.await_and_close_connections(variables, value)
            return value
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            self._report_error(key, name, state, error)
            return None

    def _report_error(self, key: int, name: str, state: RunState | None, error: Exception) -> None:
        """Log the error of the callback `name`, record it in the journal of the run `key`, and count it."""
        log_fields = {} if state is None else {"run_id": state.id, "workflow": state.workflow}
        summary = redact_text(summary_of(error), fully=True)
        log_redacted(logging.WARNING, "callback %s failed: %s", (name, summary), log_fields, redacted_copy(error))
        info = error_info(error)
        message = info["message"][:_MAX_MESSAGE_CHARACTERS]
        detail = encode({"callback": name, "error": info["type"], "message": message, "traceback": traceback_of(error)})
        self._host.writer.execute_nowait(lambda transaction: transaction.apply(key, c.Note("callback.error", detail)))
        if state is not None:
            now = self._host.clock.now()
            # A tally counts failures for the server's incidents. This one has a single failure, so it begins and ends
            # now.
            tally = Tally("callback", state.workflow, now, now, reason=f"{name} raised {info['type']}")
            self._host.writer.execute_nowait(lambda _: Grouped(add_tallies, tally))

    def enqueue(self, run_id: str, key: int, name: str, function: Callable[[], Any]) -> None:
        """Queue a call of one of a run's functions, behind the run's calls that are already queued."""
        self._put(run_id, partial(self.call_back, key, name, function))

    def _put(self, run_id: str, call: Callable[[], Awaitable[Any]]) -> None:
        self._queue_by_run.setdefault(run_id, deque()).append(call)
        if run_id not in self._runner_by_run:
            self._runner_by_run[run_id] = start_task(self._drain_queue(run_id), context=self._tasks.variables.copy())

    async def wait_until_called(self, run_id: str) -> None:
        """Wait until all queued callbacks of a run have been called."""
        runner = self._runner_by_run.get(run_id)
        # A callback that waits for its own run must not wait for itself.
        if runner is not None and runner is not asyncio.current_task():
            await asyncio.shield(runner)

    async def close(self, timeout_s: float) -> None:
        """Wait for the queued callbacks, and cancel the calls that remain at the timeout."""
        deadline_s = loop_s(self._host.loop) + timeout_s
        await self._wait_for_runners(timeout_s)
        remaining_s = deadline_s - loop_s(self._host.loop)  # The fallback's own wait does not count against it.
        await self.fallback.close()
        # Closing the fallback may have queued calls that no worker was left to make.
        await self._wait_for_runners(remaining_s)
        self.fallback.stop()
        for runner in self._runner_by_run.values():
            runner.cancel()

    async def _wait_for_runners(self, timeout_s: float) -> None:
        if self._runner_by_run:
            await asyncio.wait(list(self._runner_by_run.values()), timeout=timeout_s)

    async def _drain_queue(self, run_id: str) -> None:
        """Make the queued calls of a run in order, until its queue is empty."""
        queue = self._queue_by_run[run_id]
        try:
            while queue:
                call = queue.popleft()
                try:
                    await call()
                except (Exception, asyncio.CancelledError) as error:
                    # Only a cancel of this task ends the loop, and not a `CancelledError` that a callback raises.
                    if self._runner_by_run[run_id].cancelling():
                        raise
                    self._host.writer.errors.report("cannot call a callback", error)
        finally:
            del self._queue_by_run[run_id], self._runner_by_run[run_id]

    async def _call_for_event(self, options: RunOptions, state: RunState, event: Event, *, is_declared: bool) -> None:
        """Call the functions in `options` that an event triggers.

        If the options are declared by the workflow, nothing is called unless this process is the first to claim the
        event.
        """
        # The writer calls `_claim_events` once for all events of a commit, and returns the result for this one.
        if is_declared and not await self._host.writer.execute_grouped(_claim_events, (state.key, event.number)):
            return
        text = event.value or ""
        if options.on_complete is not None and needs_loading(text) and (large_value := large_value_in(text)):
            # The run ended in another process, so the event holds only a placeholder for its large result.
            # The empty tuple lets the read share a snapshot with others.
            data = await self._host.readers.read(lambda reader: reader.large_value(large_value.digest), ())
            event = event._replace(value=with_loaded_value(text, data))
        for name, function, args in _callbacks_for_event(options, state, event):
            await self.call_back(state.key, name, function, *args, run=state)


def _claim_events(transaction: Transaction, events: list[tuple[int, int]]) -> list[bool]:
    """Claim events, each given as a run key and an event number. Return for each whether this process got it.

    A run has one row with the number of its last claimed event, so a claim also fails if a later event was claimed.
    """
    ordered = sorted(events)  # Every process locks the rows in the same order, so that none deadlock.
    is_won_by_event = dict(zip(ordered, transaction.try_execute_many("claim_hook", ordered), strict=True))
    return [is_won_by_event[event] for event in events]


def statuses_with_calls(workflows: Iterable[Workflow[..., Any]]) -> frozenset[RunStatus]:
    """Return the statuses for which at least one of the workflows declares a callback."""
    declared = [workflow.options for workflow in workflows if workflow.options.has_functions]
    return frozenset(status for status in RunStatus if any(_has_callback_for(options, status) for options in declared))


def _has_callback_for(options: RunOptions, status: RunStatus) -> bool:
    """Return whether the options have a callback for a change to this status."""
    callback_by_final_status = {
        RunStatus.COMPLETED: options.on_complete,
        RunStatus.FAILED: options.on_failed,
        RunStatus.CANCELLED: options.cancel and options.cancel.after_cancel,
    }
    return options.on_status_change is not None or callback_by_final_status.get(status) is not None


def _callbacks_for_event(
    options: RunOptions, state: RunState, event: Event
) -> Iterable[tuple[str, Callable[..., Any], tuple[Any, ...]]]:
    """Yield the name, function and arguments of each callback that an event triggers, in the order of calling."""
    if options.on_status_change is not None:
        yield "on_status_change", options.on_status_change, (event.status,)
    if event.status is RunStatus.COMPLETED and options.on_complete is not None:
        workflow = known_workflows().get(state.workflow)
        data = expand_placeholder(event.value or "null")
        # Without the workflow's code, the result's type is unknown, and it is loaded as `Any`.
        value = (Codec(Any, "result") if workflow is None else workflow.output).load(data)
        yield "on_complete", options.on_complete, (value,)
    if event.status is RunStatus.FAILED and options.on_failed is not None:
        yield "on_failed", options.on_failed, (failed_error(state.id, state.attempt, ErrorInfo(**decode(event.value))),)
    if event.status is RunStatus.CANCELLED and options.cancel is not None and options.cancel.after_cancel is not None:
        function = options.cancel.after_cancel
        arguments = (state.cancel_reason,) if _takes_argument(function) else ()
        yield "after_cancel", function, arguments


def _takes_argument(function: Callable[..., Any]) -> bool:
    """Return whether a function can be called with one positional argument. Without a signature, assume so."""
    try:
        inspect.signature(function, follow_wrapped=False).bind(None)
    except Exception as error:  # noqa: BLE001 - some functions have no signature that can be read
        return not isinstance(error, TypeError)
    return True


def reject_functions(options: RunOptions | None, queue: str | None = None) -> None:
    """Reject the functions in a start's options that only the run's worker could call.

    Call this if the run will execute in another process, which cannot receive functions.

    Args:
        options: the options of the start.
        queue: the run's queue, which this worker does not serve; None if this client executes no runs at all.

    Raises:
        InvalidOptionError: the options contain such a function.
    """
    if options is None:
        return
    runs = "runs (worker=False)" if queue is None else f"the runs of queue {queue!r}"
    for name, function in (
        ("Cancel.before_cancel", options.cancel and options.cancel.before_cancel),
        ("Retry.should_retry", options.retry and options.retry.should_retry),
        ("Retry.on_retry", options.retry and options.retry.on_retry),
        ("Timeout.on_timeout_callback", options.timeout and options.timeout.on_timeout_callback),
    ):
        if function is not None:
            raise InvalidOptionError(
                name, f"cannot be a function, because this client does not execute {runs}; "
                "use @workflow(options=...) instead"
            )  # fmt: skip
