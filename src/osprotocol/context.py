"""`Context`, through which a workflow does everything durable, and the functions that find the running code.

This file holds the public signatures and docstrings, except those of `wait_for_approval` and `wait_for_input`, which
`Context` inherits. `_runtime/operations/context.py` implements them all.
"""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from datetime import datetime, timedelta
from functools import cached_property
from typing import Any, Literal, NoReturn, Protocol, overload
lazy from uuid import UUID

lazy from pydantic import TypeAdapter

from osprotocol._current_step import CurrentStep as CurrentStep
from osprotocol._definition.context_requests import ContextRequests
from osprotocol._saga import Saga
from osprotocol.errors import NoClientError
from osprotocol.workflow import OwnCode, Workflow, running
lazy from osprotocol._lifecycle.state import Starters
lazy from osprotocol._run import Run


class OneArgument[T, R](Protocol):
    """A workflow that can be called with one value."""

    def create_run(self, item: T, /) -> Run[R]:
        """See `Workflow.create_run`."""


class _Partial[**P, R](Protocol):
    """A `functools.partial`, with the parameters that are left. Its `keywords` make the result type `Any`.

    Overloads could be exact, but would obscure a type checker's message for every wrong argument of a plain call.
    """

    @property
    def keywords(self) -> Mapping[str, R]: ...

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> object: ...


class Call[T](ABC):
    """A call that the run has read with `Context.wait_for_call`. Answer it once, in the workflow's own code.

    Attributes:
        value: what the caller sent.
    """

    value: T

    @abstractmethod
    def reply(self, value: Any = None) -> None:
        """Let `Execution.call` return a value. Models and dataclasses arrive as dicts."""

    @abstractmethod
    def reject(self, reason: str) -> None:
        """Let `Execution.call` raise a `CallError` with this reason. The run continues."""


# Users subclass this and `CurrentStep` in their tests, so a method that a release lacked must not be abstract.
class Context(ContextRequests):
    """The first argument of every workflow: it runs steps, waits, and asks people.

    Each attempt and each callback gets a copy of the context variables as they were when the client opened. A variable
    that workflow code sets is visible to its steps, but not to its child runs.
    """

    @property
    def _starters(self) -> Starters:
        """Who started the run."""
        return Starters()

    @property
    def _labels(self) -> str:
        """The run's labels as they are stored."""
        return "{}"

    @property
    @abstractmethod
    def id(self) -> str:
        """The id of the run. A retry or fork is a new run with another id: pass `root_id` to steps."""

    @property
    def root_id(self) -> str:
        """The id of the original run: the same in a run and all its retries and forks."""
        return self.id

    @property
    @abstractmethod
    def attempt(self) -> int:
        """The number of the current attempt, from 1."""

    @cached_property  # unlike a property, it lets a user's stand-in assign its own `labels`
    def labels(self) -> dict[str, str]:
        """A copy of the run's labels. They never change, and are the same in a retry, a fork and every chapter."""
        return {}

    @property
    def scheduled_at(self) -> datetime | None:
        """The time at which the schedule was due, in UTC; None for runs that no schedule started, and for child runs.

        It does not depend on how late the run starts, and stays the same in a backfill, a retry, a fork and every
        chapter. In a run from `Schedule.trigger`, it is the time of the trigger.
        """
        return None

    @overload
    async def step[**P, R](self, fn: Callable[P, Awaitable[R]], /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    @overload
    async def step[**P, R](self, fn: Callable[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    @abstractmethod
    async def step(self, fn: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        """Run a function as a step and return its result. A completed step never runs again in this run.

        Example:
            ```python
            payment = await ctx.step(charge, 7)
            parcel = await ctx.step(ship.with_options(retry=3), order=7)
            print(payment, parcel)  # payment 7 parcel 7
            ```

        Args:
            fn: a function, with or without `@step` and ``async``. Pass the function itself, and do not call it.
            *args: the arguments of the function.
            **kwargs: its keyword arguments. Options of the step go to `@step` or `Step.with_options` instead.

        Survives a crash: the result of a completed step. An interrupted step runs again.

        Raises:
            StepFailedError: the step failed on every attempt. Exception types in ``raises=`` are raised unchanged.
            StepTimedOutError: the last attempt exceeded the step's timeout.
            StepCrashedError: with ``process=True``, the process of the last attempt died, and ``raises=`` lists this.
            BudgetExceededError: the run's budget is spent, and a person declined to raise it.
        """

    @abstractmethod
    async def sleep(self, duration: float | timedelta) -> None:
        """Wait for a number of seconds, or a timedelta. A waiting run needs no process.

        Example:
            ```python
            await ctx.step(charge, 7)
            await ctx.sleep(timedelta(days=3))
            await ctx.step(ship, 7)
            ```

        Args:
            duration: seconds, or a timedelta. A negative duration ends at once.

        Survives a crash: the time when the run continues. A pause extends it.
        """

    @overload
    async def gather[T1](
        self, first: Coroutine[Any, Any, T1], /, *, return_exceptions: Literal[False] = False
    ) -> tuple[T1]: ...
    @overload
    async def gather[T1, T2](
        self,
        first: Coroutine[Any, Any, T1],
        second: Coroutine[Any, Any, T2],
        /,
        *,
        return_exceptions: Literal[False] = False,
    ) -> tuple[T1, T2]: ...
    @overload
    async def gather[T1, T2, T3](
        self,
        first: Coroutine[Any, Any, T1],
        second: Coroutine[Any, Any, T2],
        third: Coroutine[Any, Any, T3],
        /,
        *,
        return_exceptions: Literal[False] = False,
    ) -> tuple[T1, T2, T3]: ...
    @overload
    async def gather[T](
        self, *operations: Coroutine[Any, Any, T], return_exceptions: Literal[False] = False
    ) -> tuple[T, ...]: ...
    @overload
    async def gather[T](
        self, *operations: Coroutine[Any, Any, T], return_exceptions: bool
    ) -> tuple[T | BaseException, ...]: ...
    @abstractmethod
    async def gather(self, *operations: Coroutine[Any, Any, Any], return_exceptions: bool = False) -> Any:
        """Run several operations concurrently and return their results in order.

        After the first failure, running steps finish, and the other coroutines are cancelled and run their cleanup.
        Then the exception is raised.

        Example:
            ```python
            payment, parcel = await ctx.gather(ctx.step(charge, 7), ctx.step(ship, 7))
            print(payment)  # payment 7
            print(parcel)  # parcel 7
            ```

        Args:
            *operations: calls of `ctx`, or of your own async functions that use `ctx`. Do not await them.
            return_exceptions: let all operations finish, and return their exceptions among the results. Default: False.
        """

    @overload
    async def map[T, R](
        self,
        fn: OneArgument[T, R],
        items: Iterable[T],
        *,
        max_concurrency: int | None = None,
        return_exceptions: Literal[False] = False,
        finish: bool = False,
    ) -> list[R]: ...
    @overload
    async def map[T, R](
        self,
        fn: Callable[[T], Awaitable[R]],
        items: Iterable[T],
        *,
        max_concurrency: int | None = None,
        return_exceptions: Literal[False] = False,
        finish: bool = False,
    ) -> list[R]: ...
    @overload
    async def map[T, R](
        self,
        fn: Callable[[T], R],
        items: Iterable[T],
        *,
        max_concurrency: int | None = None,
        return_exceptions: Literal[False] = False,
        finish: bool = False,
    ) -> list[R]: ...
    @overload
    async def map[T, R](
        self,
        fn: OneArgument[T, R],
        items: Iterable[T],
        *,
        max_concurrency: int | None = None,
        return_exceptions: bool,
    ) -> list[R | BaseException]: ...
    @overload
    async def map[T, R](
        self,
        fn: Callable[[T], Awaitable[R]],
        items: Iterable[T],
        *,
        max_concurrency: int | None = None,
        return_exceptions: bool,
    ) -> list[R | BaseException]: ...
    @overload
    async def map[T, R](
        self,
        fn: Callable[[T], R],
        items: Iterable[T],
        *,
        max_concurrency: int | None = None,
        return_exceptions: bool,
    ) -> list[R | BaseException]: ...
    @abstractmethod
    async def map(
        self,
        fn: Any,
        items: Iterable[Any],
        *,
        max_concurrency: int | None = None,
        return_exceptions: bool = False,
        finish: bool = False,
    ) -> Any:
        """Run a step, or a child run of a workflow, for each item, and return the results in order.

        Failures work as in `gather`. A retry of the run repeats only the failed items.

        The error of a failed item has a note with its index and an excerpt of its argument, as in
        ``item [27]: path=part27.csv``. If `fn` is a workflow with further arguments, type checkers need
        ``partial(fn, ctx, argument)``.

        Example:
            ```python
            orders = [7, 8, 9]
            parcels = await ctx.map(ship, orders, max_concurrency=2)
            print(parcels)  # ['parcel 7', 'parcel 8', 'parcel 9']
            ```

        Args:
            fn: a step, task or workflow that takes one argument. Bind any others with `functools.partial`.
            items: the arguments. For a set, the results follow the order in which this process iterates over it.
            max_concurrency: the most items that run at the same time. Default: no limit.
            return_exceptions: let all items finish, and return the exceptions of failed items among the results.
            finish: let all items finish, then raise if any of them failed. Not allowed with `return_exceptions`.

        Raises:
            PartialFailureError: an item failed with ``finish=True``. It contains the failures and the other results.
        """

    @abstractmethod
    async def run[**P, R](self, workflow: Workflow[P, R] | _Partial[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Run a workflow as a child run and return its result. Pausing or cancelling this run also affects the child.

        Example:
            ```python
            parcel = await ctx.run(checkout, 7)
            await ctx.run(send_receipt.with_options(retry=3), order=7)
            print(parcel)  # parcel 7
            ```

        Args:
            workflow: a workflow or task. For options, pass ``workflow.with_options(...)``.
            *args: the arguments of the workflow, without the context.
            **kwargs: its keyword arguments.

        Survives a crash: the child run. It does not start twice.

        Raises:
            ChildFailedError: the child failed or was cancelled.
            InvalidOptionError: the workflow has an idempotency key, which child runs cannot have.
        """

    async def start[**P](
        self, workflow: Workflow[P, Any] | _Partial[P, Any], /, *args: P.args, **kwargs: P.kwargs
    ) -> str:
        """Start a run of a workflow or task and return its id, without waiting for it.

        The new run is not a child run: it continues no matter how this run ends. It has the workflow's options,
        including those from ``with_options``, and counts as started by the people who started this run.

        It is stored like a step, so a fork from an earlier point starts another run, and so do each chapter and the
        retry of a saga around it. An idempotency key prevents that. If the new run outlives the `osprotocol.run` or
        ``osp run`` that started it, it needs a worker.

        Example:
            ```python
            await ctx.step(charge, 7)
            receipt_id = await ctx.start(send_receipt, 7)
            ctx.log("started the receipt", run=receipt_id)
            ```

        Args:
            workflow: a workflow or task. For options, pass ``workflow.with_options(...)``.
            *args: the arguments of the workflow, without the context.
            **kwargs: its keyword arguments.

        Survives a crash: the run and its id. It does not start twice, even if this run is retried.

        Raises:
            IdempotencyConflictError: the workflow's idempotency key was already used with different arguments.
        """
        raise NotImplementedError

    async def continue_with(self, *args: Any, **kwargs: Any) -> NoReturn:
        """Continue-as-new: end this chapter of the run, and restart the workflow function with these arguments.

        The run keeps its id, labels, callbacks and messages, and starts a new journal, so a conversation or a loop can
        continue for years. Running steps and child runs finish first, and steps in ``finally`` blocks still run.

        The results of those steps and child runs do not reach the next chapter. Attempts and the timeout start over,
        but the budget does not. A retry or fork begins in the chapter in which the run ended.

        Example:
            ```python
            @workflow
            async def ship_all(ctx: Context, order: int) -> str:
                parcel = await ctx.step(ship, order)
                if order < 3:
                    await ctx.continue_with(order + 1)
                return parcel

            print(osprotocol.run(ship_all, 1))  # parcel 3
            ```

        Args:
            *args: the arguments of the workflow in the next chapter, without the context.
            **kwargs: its keyword arguments.

        Survives a crash: which chapter the run is in, and its arguments.

        Raises:
            InvalidValueError: the arguments do not fit the parameters of the workflow.
        """
        raise NotImplementedError

    async def first(self, *operations: Coroutine[Any, Any, Any]) -> tuple[int, Any]:
        """Wait for the first of several operations to finish. Returns its index and its result.

        The other operations end: their requests close and their child runs are cancelled. Running steps finish first,
        except those with ``process=True``, which are killed. The stored timestamps decide which operation was first,
        no matter how late a worker picks up the run. A coroutine that loses gets an `asyncio.CancelledError`, and its
        cleanup runs before this returns.

        A losing coroutine that is waiting for a step usually still gets the step's result, and is cancelled at its next
        operation. Inside an `async with`, or a `try` that catches `CancelledError` and has no `finally`, it gets the
        `CancelledError` instead of the result. A retry of the run repeats neither its cleanup nor the steps that the
        cleanup undid, unless they are in a saga.

        A message counts from when it was sent, even before the wait began. On PostgreSQL, one that is still being
        committed at a deadline can lose to it.

        A request that has lost can still accept an answer until a worker closes it, and that answer is not used. For a
        strict deadline, give the request a ``timeout``.

        Example:
            ```python
            index, value = await ctx.first(ctx.wait_for_message("paid"), ctx.sleep(60))
            if index == 1:
                print("no payment within a minute")  # no payment within a minute
            ```

        Args:
            *operations: calls of `ctx`, or of your own async functions that use `ctx`. Do not await them.

        Survives a crash: which operation was first.
        """
        raise NotImplementedError

    async def host[T](self, coroutine: Coroutine[Any, Any, T], /, *, key: str | None = None) -> T:
        """Run code that creates its own asyncio tasks, such as an agent framework, and return its result.

        In all of these tasks, `current_context()` returns this context, and its operations may run concurrently. After
        a restart, the code runs again and receives the stored results of completed operations, which are matched by
        their arguments instead of their order. Everything else that the code does, such as HTTP requests, runs again
        unless it is in a step.

        Identical calls, including `ctx.uuid()`, are told apart by the task that makes them. If a pool of tasks takes
        items in no fixed order, give each item a `key`. A task that outlives the coroutine is cancelled, and can begin
        no cleanup step. To let all tasks of an `asyncio.gather` finish, pass ``return_exceptions=True``, and raise the
        errors that it returns. If the code loses a `first`, or a sibling in a `gather` fails, it is cancelled as in
        asyncio, even in a `finally` block. The run's log then has an error.

        Example:
            ```python
            async def agent() -> list[str]:
                return await asyncio.gather(ctx.step(charge, 7), ctx.step(ship, 7))

            print(await ctx.host(agent()))  # ['payment 7', 'parcel 7']
            ```

        Args:
            coroutine: the code, for example ``agent.run(prompt)``.
            key: for calls nested inside `host`: a name for this part, such as the id of a tool call. It distinguishes
                identical operations in different parts.

        Survives a crash: the operations of the code, not the code's own state.
        """
        raise NotImplementedError

    @overload
    async def wait_for_message(
        self, name: str, *, key: str | None = None, timeout: float | timedelta | None = None
    ) -> Any: ...
    @overload
    async def wait_for_message[T](
        self,
        name: str,
        type: type[T] | TypeAdapter[T],
        *,
        key: str | None = None,
        timeout: float | timedelta | None = None,
    ) -> T: ...
    async def wait_for_message(
        self, name: str, type: Any = Any, *, key: str | None = None, timeout: float | timedelta | None = None
    ) -> Any:
        """Wait for a message from outside and return its value. A waiting run needs no process.

        Each call returns the oldest message that this run has not received. Messages that arrived before the call
        count too. A message that does not fit the type is skipped, with a line in the run's log.

        If a validator of the type raises something other than a `ValueError`, the run keeps the message and asks for
        attention. A child run does not get the messages that are sent directly to its parent.

        Example:
            ```python
            @workflow
            async def collect(ctx: Context, order: int) -> int:
                return await ctx.wait_for_message("paid", int, key=f"order-{order}", timeout=timedelta(days=7))

            execution = await collect.start(7)
            await client.send("paid", 120, key="order-7")
            print(await execution.result)  # 120
            ```

        Args:
            name: the name passed to `client.send`.
            type: the type of the value. Default: any JSON value.
            key: the correlation key, such as an order number. Default: messages sent directly to this run.
            timeout: seconds, or a timedelta, to wait. Default: no limit.

        Raises:
            InputExpiredError: no message arrived in time.
        """
        raise NotImplementedError

    @overload
    async def wait_for_call(self, name: str, *, timeout: float | timedelta | None = None) -> Call[Any]: ...
    @overload
    async def wait_for_call[T](
        self, name: str, type: type[T] | TypeAdapter[T], *, timeout: float | timedelta | None = None
    ) -> Call[T]: ...
    async def wait_for_call(self, name: str, type: Any = Any, *, timeout: float | timedelta | None = None) -> Call[Any]:
        """Wait for the oldest call of this name that the run has not read. A waiting run needs no process.

        Example:
            ```python
            @workflow
            async def quote(ctx: Context) -> None:
                call = await ctx.wait_for_call("price", int)
                call.reply(call.value * 12)

            execution = await quote.start()
            print(await execution.call("price", 3))  # 36
            ```

        Args:
            name: the name passed to `Execution.call`.
            type: the type of the value. A call that does not fit fails for its caller, and the run waits on.
            timeout: seconds, or a timedelta, to wait. Default: no limit.

        Raises:
            InputExpiredError: no call arrived in time.
        """
        raise NotImplementedError

    def saga(self) -> Saga:
        """Return a block whose undos run, newest first, after an exception, a graceful cancel or the run's timeout.

        Then the exception continues. If it ends the attempt, a retry executes the whole block again, with new
        idempotency keys. If an undo fails for good, the run asks for attention.

        The attention request has the reason ``undo``. Its ``payload["problem"]`` is ``failed``, ``overdue`` if a
        ``graceful_timeout_ms`` that you set has interrupted the undo, or ``running`` if a step or child run of the
        block has outlasted the time for cleanup. A pause holds a rollback, but a spent budget does not. If a run has
        continued after a rollback, the block must raise at the same point in each replay, so put a fix for that
        exception under `patched`.

        Example:
            ```python
            async with ctx.saga() as saga:
                saga.undo(refund, 7)  # runs only if the block does not end normally
                await ctx.step(charge, 7)
                await ctx.step(ship, 7)
            ```

        Survives a crash: the undos, and how far they have got.
        """
        raise NotImplementedError

    def publish(self, /, **values: Any) -> None:
        """Set values in the state that `Execution.state` reads. Other names keep theirs.

        Each value is copied as it is now. You can add or remove a `publish` while runs wait.

        Decimals, dates, times, UUIDs and tuples keep their types, and models and dataclasses become dicts. Each change
        adds an event to the journal. After a retry or fork, the state is complete once a worker has replayed the new
        run.

        Example:
            ```python
            ctx.publish(stage="charging", order=7)
            await ctx.step(charge, 7)
            ctx.publish(stage="shipping")  # `order` stays 7
            ```

        Args:
            **values: the names to set, each with a value that has a JSON form.

        Raises:
            InvalidValueError: a value has no JSON form.
            LimitExceededError: a value is larger than PAYLOAD_BYTES.
        """
        raise NotImplementedError

    def patched(self, name: str) -> bool:
        """Return True if new code may run here, and False if the run already passed this line with the old code.

        Use it to insert a step before steps that unfinished runs have already completed.

        In a loop, each iteration has its own answer. Later lines with the same name agree with the first one. Delete
        the ``if`` when no runs from before the change are left.

        For code inside `host`, call this outside and pass the value in. In a retry, a new patch is False until the code
        has reused the results of the steps that completed after the failure.

        Example:
            ```python
            if ctx.patched("charge-first"):
                await ctx.step(charge, 7)  # the new step
            await ctx.step(ship, 7)
            ```

        Args:
            name: your name for this change of the code.

        Survives a crash: the answer.
        """
        raise NotImplementedError

    @abstractmethod
    def report_progress(self, current: int, total: int = 0, message: str | None = None) -> None:
        """Report the progress of the run, which `Execution.progress` and the console show.

        Example:
            ```python
            for done, order in enumerate([7, 8, 9], start=1):
                await ctx.step(ship, order)
                ctx.report_progress(done, 3, f"shipped order {order}")
            ```

        Args:
            current: how many items are done.
            total: how many items there are. Default: 0, which means unknown.
            message: a text for people, shown with the progress.

        Survives a crash: the progress, once the next step or wait is stored.
        """

    @abstractmethod
    def log(self, message: str, /, **fields: Any) -> None:
        """Add a line to the run's log. Lines of replayed code are not repeated.

        Example:
            ```python
            payment = await ctx.step(charge, 7)
            ctx.log("charged the customer", order=7, payment=payment)
            await ctx.step(ship, 7)
            ```

        Args:
            message: the text of the line.
            **fields: named values to store with the line.
        """

    @abstractmethod
    def now(self) -> datetime:
        """Return the current time in UTC. A replay gets the same time.

        Example:
            ```python
            started_at = ctx.now()
            await ctx.sleep(timedelta(days=2))
            print((ctx.now() - started_at).days)  # 2
            ```
        """

    @abstractmethod
    def uuid(self) -> UUID:
        """Return a random UUID. A replay gets the same one."""

    @abstractmethod
    def random(self) -> float:
        """Return a random number from 0 to 1, excluding 1. A replay gets the same one."""


def current_context() -> Context:
    """Return the context of the workflow that calls this function. It also works in code run by `ctx.host`.

    Example:
        ```python
        @workflow
        async def fulfill(ctx: Context) -> str:
            return await ship_order(7)

        async def ship_order(order: int) -> str:
            return await current_context().step(ship, order)

        print(osprotocol.run(fulfill))  # parcel 7
        ```

    Raises:
        NoClientError: no workflow is running here, or the code belongs to a step.
    """
    caller = running.get()
    if isinstance(caller, OwnCode):
        return caller.context
    if caller is None:
        advice = "call it in a workflow, or in code that ctx.host(...) runs"
        raise NoClientError("current_context() was called outside a workflow")._with_advice(advice)
    advice = "use current_step() there, or move the call to the workflow"
    raise NoClientError("current_context() was called in a step")._with_advice(advice)


def current_step() -> CurrentStep:
    """Return the running step. Call it in the code of a step.

    Example:
        ```python
        @task(retry=3)
        def pay(order: int) -> str:
            return f"attempt {current_step().attempt} of {current_step().name}"

        print(osprotocol.run(pay, 7))  # attempt 1 of pay
        ```

    Raises:
        NoClientError: no step is running here.
    """
    caller = running.get()
    if not isinstance(caller, CurrentStep):
        advice = (
            "call it in a task, or in a function that ctx.step(...) runs; "
            "if a step starts threads, call it in the step itself, and pass the result to them"
        )
        raise NoClientError("current_step() was called outside a step")._with_advice(advice)
    return caller
