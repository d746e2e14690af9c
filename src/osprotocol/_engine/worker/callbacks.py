"""User callbacks on a run's lifecycle. They are called after the commit, at most once, and one at a time per run."""

from __future__ import annotations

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
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime import django_connections
from osprotocol._runtime.core.attempt import Attempt, Host
from osprotocol._runtime.core.spans import enter_run
from osprotocol._runtime.failures import error_info, summary_of, traceback_of
from osprotocol._runtime.redacted_errors import redacted_copy
from osprotocol._store.tallies import Tally, add_tallies
from osprotocol._store.transaction import Change, Grouped, Transaction
from osprotocol._text.alerts import log_redacted
from osprotocol._values.json import decode, encode
from osprotocol._values.large import expanded, large_value_in, needs_loading, with_loaded_value
from osprotocol._values.redaction import redact_text
from osprotocol._values.serialization.codec import Codec
from osprotocol.engine import callback_starters
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.protocol.snapshot import ErrorInfo
from osprotocol.workflow import Workflow, any_has_functions, known_workflows


class Callbacks:
    """Calls the functions of `RunOptions`: a start's in the process that made it, a workflow's on its workers."""

    def __init__(
        self, host: Host, tasks: BackgroundTasks, serves: Callable[[Workflow[..., Any], str | None], bool]
    ) -> None:
        self._host = host
        self._tasks = tasks
        self.options_by_run: dict[str, RunOptions] = {}
        """Options with functions, of runs that this process started."""
        self.find_options: Callable[[str], RunOptions | None] = self.options_by_run.get
        """Returns those of a run. The clients of one test also find each other's."""
        self._serves = serves
        self.standby = CallbackFallback(host)
        self._queues: dict[str, deque[Callable[[], Awaitable[Any]]]] = {}
        self._runners: dict[str, asyncio.Task[None]] = {}
        self.off_the_loop: Callable[..., Awaitable[Any]] | None = None
        """Calls the plain functions, for a client whose loop serves many callers."""
        self.is_secondary: Callable[[], bool] = lambda: False
        """Whether another client of this process calls the functions of workflows, on its own loop."""

    def on_changes(self, changes: dict[int, Change]) -> None:
        """Queue the callbacks for committed changes."""
        if not self.may_call:
            return
        for change in changes.values():
            given = self.options_by_run.get(change.state.id)
            defined = self._functions_of(known_workflows().get(change.state.workflow), change.state.queue)
            if given is None and defined is None:
                continue
            for event in change.events:
                if event.status is None:
                    continue
                if given is not None:
                    self._put(change.state.id, partial(self._call_for_event, given, False, change.state, event))
                if defined is not None and _has_call(defined, event.status):
                    self._put_declared(defined, change.state, event)
            if change.state.is_final and given is not None:
                # Their last call is queued, and the run has no later events.
                self.options_by_run.pop(change.state.id, None)

    def _put_declared(self, options: RunOptions, state: RunState, event: Event) -> None:
        call = partial(self._call_for_event, options, True, state, event)
        is_worker = self._host.key is not None
        if is_worker:
            self._put(state.id, call)
        else:
            self._put(
                state.id, partial(self.standby.add, state, event, call_locally=partial(self._put, state.id, call))
            )

    def _functions_of(self, workflow: Workflow[..., Any] | None, queue: str | None) -> RunOptions | None:
        is_ours = workflow is not None and workflow.options.has_functions and self._serves(workflow, queue)
        return workflow.options if workflow is not None and is_ours and not self.is_secondary() else None

    @property
    def has_runs_with_functions(self) -> bool:
        """Whether an unfinished run was started here with functions in its options."""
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
        """Return a function of a run's timeout, retry or cancel: that of its start, else that of its workflow.

        Ask only to call it: if the start gave one that this worker lacks, the run's log gets a warning.
        """
        given, default = self.find_options(attempt.claim.id), attempt.claim.workflow.options
        of_start = getattr(getattr(given, option, None), name, None)
        declared = getattr(getattr(default, option), name, None)
        if of_start is None and name in decode(attempt.claim.state.start_functions or "[]"):
            instead = "continues without it" if declared is None else "calls that of the workflow instead"
            attempt.claim.warn_once(
                f"this worker does not have the {name} that was passed to the run's start, and {instead}; "
                f"declare it in the decorator, as in @workflow({option}={option.title()}({name}=...))"
            )
        return of_start or declared

    async def call_back(
        self, key: int, name: str, function: Callable[..., Any], *args: Any, run: RunState | None = None
    ) -> Any:
        """Call a user's function, plain or async. If it raises, record an event and return None."""
        variables = self._tasks.detached_variables()
        state = self._host.attempts[key].claim.state if key in self._host.attempts else run
        if state is not None:
            variables.run(callback_starters.set, parse_policy(state.policy).starters)
            variables.run(callback_labels.set, state.labels)
            variables.run(given_run_id.set, state.id)
            variables.run(run_of_callback.set, state)
            if state.trace_context is not None:
                variables.run(enter_run, state)
        if self.off_the_loop is not None and not inspect.iscoroutinefunction(function):
            function = partial(self.off_the_loop, function)
        elif django_connections.runs_callbacks_in_thread and not inspect.iscoroutinefunction(function):
            function = django_connections.off_the_loop(function)
        try:
            run_id = None if state is None else state.id
            callback_by_thread[threading.get_ident()] = CallbackCall(name, function, run_id, monotonic_s())
            try:
                value = variables.run(function, *args)
            finally:
                callback_by_thread.pop(threading.get_ident(), None)
            return await django_connections.released_async(variables, value) if inspect.isawaitable(value) else value
        except Exception as error:  # noqa: BLE001 - the user's code may raise anything
            about = {} if state is None else {"run_id": state.id, "workflow": state.workflow}
            summary = redact_text(summary_of(error), fully=True)
            log_redacted(logging.WARNING, "callback %s failed: %s", (name, summary), about, redacted_copy(error))
            info = error_info(error)
            detail = encode({"callback": name, "error": info["type"], "message": info["message"][:1_000],
                           "traceback": traceback_of(error)})  # fmt: skip
            self._host.writer.put_quietly(lambda transaction: transaction.apply(key, c.Note("callback.error", detail)))
            if state is not None:
                now = self._host.clock.now()
                tally = Tally("callback", state.workflow, now, now, reason=f"{name} raised {info['type']}")
                self._host.writer.put_quietly(lambda _: Grouped(add_tallies, tally))
            return None

    def enqueue(self, run_id: str, key: int, name: str, function: Callable[[], Any]) -> None:
        """Queue a call of one of a run's functions, behind those that are already queued."""
        self._put(run_id, partial(self.call_back, key, name, function))

    def _put(self, run_id: str, call: Callable[[], Awaitable[Any]]) -> None:
        self._queues.setdefault(run_id, deque()).append(call)
        if run_id not in self._runners:
            self._runners[run_id] = start_task(self._run(run_id), context=self._tasks.variables.copy())

    async def settled(self, run_id: str) -> None:
        """Wait until all queued callbacks of a run have been called."""
        runner = self._runners.get(run_id)
        if runner is not None and runner is not asyncio.current_task():
            await asyncio.shield(runner)

    async def close(self, timeout_s: float) -> None:
        """Wait for the queued callbacks, and cancel those that remain at the timeout."""
        deadline_s = loop_s(self._host.loop) + timeout_s
        await self._wait_for_runners(timeout_s)
        left_s = deadline_s - loop_s(self._host.loop)
        await self.standby.close()
        await self._wait_for_runners(left_s)  # those that no worker was left to call
        self.standby.stop()
        for runner in self._runners.values():
            runner.cancel()

    async def _wait_for_runners(self, timeout_s: float) -> None:
        if self._runners:
            await asyncio.wait(list(self._runners.values()), timeout=timeout_s)

    async def _run(self, run_id: str) -> None:
        queue = self._queues[run_id]
        try:
            while queue:
                call = queue.popleft()
                try:
                    await call()
                except (Exception, asyncio.CancelledError) as error:
                    if self._runners[run_id].cancelling():
                        raise
                    self._host.writer.errors.report("cannot call a callback", error)
        finally:
            del self._queues[run_id], self._runners[run_id]

    async def _call_for_event(self, options: RunOptions, shared: bool, state: RunState, event: Event) -> None:
        if shared and not await self._host.writer.execute_grouped(_claim, (state.key, event.number)):
            return
        text = event.value or ""
        if options.on_complete is not None and needs_loading(text) and (found := large_value_in(text)):
            data = await self._host.readers.read(lambda reader: reader.value(found.digest), ())  # it ended elsewhere
            event = event._replace(value=with_loaded_value(text, data))
        for name, function, args in _calls(options, state, event):
            await self.call_back(state.key, name, function, *args, run=state)


def _claim(transaction: Transaction, events: list[tuple[int, int]]) -> list[bool]:
    """Return for some events whether this process calls the workflow's functions: the first to claim one does."""
    ordered = sorted(events)  # as in every process, so that they do not deadlock
    is_ours = dict(zip(ordered, transaction.try_each("claim_hook", ordered), strict=True))
    return [is_ours[event] for event in events]


def statuses_with_calls(workflows: Iterable[Workflow[..., Any]]) -> frozenset[RunStatus]:
    """Return the statuses for which any of some workflows declares a callback."""
    declared = [workflow.options for workflow in workflows if workflow.options.has_functions]
    return frozenset(status for status in RunStatus if any(_has_call(options, status) for options in declared))


def _has_call(options: RunOptions, status: RunStatus) -> bool:
    at_end = {
        RunStatus.COMPLETED: options.on_complete,
        RunStatus.FAILED: options.on_failed,
        RunStatus.CANCELLED: options.cancel and options.cancel.after_cancel,
    }
    return options.on_status_change is not None or at_end.get(status) is not None


def _calls(
    options: RunOptions, state: RunState, event: Event
) -> Iterable[tuple[str, Callable[..., Any], tuple[Any, ...]]]:
    if options.on_status_change is not None:
        yield "on_status_change", options.on_status_change, (event.status,)
    if event.status is RunStatus.COMPLETED and options.on_complete is not None:
        workflow = known_workflows().get(state.workflow)
        data = expanded(event.value or "null")
        value = (Codec(Any, "result") if workflow is None else workflow.output).load(data)
        yield "on_complete", options.on_complete, (value,)
    if event.status is RunStatus.FAILED and options.on_failed is not None:
        yield "on_failed", options.on_failed, (failed_error(state.id, state.attempt, ErrorInfo(**decode(event.value))),)
    if event.status is RunStatus.CANCELLED and options.cancel is not None and options.cancel.after_cancel is not None:
        function = options.cancel.after_cancel
        yield "after_cancel", function, (state.cancel_reason,) if _takes_argument(function) else ()


def _takes_argument(function: Callable[..., Any]) -> bool:
    try:
        inspect.signature(function, follow_wrapped=False).bind(None)
    except Exception as error:  # noqa: BLE001 - some functions have no signature that can be read
        return not isinstance(error, TypeError)
    return True


def reject_functions(options: RunOptions | None, queue: str | None = None) -> None:
    """Reject the functions that only a run's worker could call, for a client that executes no runs, or no `queue`."""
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
