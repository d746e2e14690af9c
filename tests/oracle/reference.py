"""What a program does as plain Python: a context that just calls the functions, on an event loop with virtual time.

It has no journal and uses nothing of osprotocol but two of its exception classes.
"""

import asyncio
import contextvars
import inspect
import itertools
import math
import selectors
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from functools import partial
from types import SimpleNamespace
from typing import Any, NoReturn

from osprotocol.errors import InputExpiredError, PartialFailureError
from tests.oracle.behaviour import describe
from tests.oracle.cases import Case, Program
from tests.oracle.world import HOST, TENANT, Answer, World

_branch: contextvars.ContextVar[tuple[int, ...]] = contextvars.ContextVar("branch", default=())
_attempt: contextvars.ContextVar[int] = contextvars.ContextVar("attempt", default=1)
_STARTED = (-1,)
"""The branch of the runs that `ctx.start` starts. Their effects come in no certain order."""


@dataclass
class Expected:
    """What an engine has to reproduce.

    Attributes:
        results: the description of each caller's result.
        effects: how often each effect happens.
        chains: sequences of effects that happen in that order.
        is_retried: the runs fail during the outage.
    """

    results: list[str] = field(default_factory=list)
    effects: Counter[str] = field(default_factory=Counter)
    chains: list[list[str]] = field(default_factory=list)
    is_retried: bool = False


def expected_of(case: Case) -> Expected:
    """Call the program for each caller.

    If the outage makes it fail, it is called again after the outage. What both calls do happens once.
    """
    expected = Expected()
    for name in case.names:
        result, ledger = _call(case.program, name, is_down=True)
        effects = Counter(entry for _, entry in ledger)
        if result is None:
            expected.is_retried = True
            result, ledger = _call(case.program, name, is_down=False)
            effects |= Counter(entry for _, entry in ledger)
        else:
            for branch in {branch for branch, _ in ledger if branch != _STARTED}:
                expected.chains.append([entry for at, entry in ledger if at == branch[: len(at)]])
        assert result is not None
        expected.results.append(result)
        expected.effects += effects
    return expected


def _call(program: Program, name: str, *, is_down: bool) -> tuple[str | None, list[tuple[tuple[int, ...], str]]]:
    """The result, or None if the outage made it fail; and the effects, each with its branch."""
    ledger: list[tuple[tuple[int, ...], str]] = []
    context = PlainContext()
    world = World(
        record=lambda entry: ledger.append((_branch.get(), entry)),
        expect=context.expect,
        attempt=_attempt.get,
        is_down=lambda: is_down,
        recover=lambda: None,
        isolates=False,
        names={
            "step": _decorator(_Step),
            "task": _decorator(_task),
            "workflow": _decorator(_Workflow),
            "Context": PlainContext,
        },
    )

    async def call(module: Any) -> str | None:
        try:
            return describe(await context.run(module.main, name, eval(program.given, vars(module))))
        except Exception as error:
            if not (is_down and _is_outage(error)):
                raise
            return None

    loop = VirtualLoop()
    try:
        with world.loaded(program.source) as module:
            return loop.run_until_complete(call(module)), ledger
    finally:
        loop.close()


def _is_outage(error: BaseException | None) -> bool:
    if isinstance(error, ExceptionGroup):
        return all(map(_is_outage, error.exceptions))
    return _is_outage(error.__cause__) if isinstance(error, PartialFailureError) else type(error) is ConnectionError


class VirtualLoop(asyncio.SelectorEventLoop):
    """Instead of waiting for its next timer, it moves its clock."""

    def __init__(self) -> None:
        self._now = 0.0
        selector = selectors.SelectSelector()
        selector.select = self._skip  # type: ignore[method-assign]
        super().__init__(selector)

    def time(self) -> float:
        return self._now

    def _skip(self, timeout: float | None = None) -> list[Any]:
        assert timeout is not None, "the program waits forever"
        self._now += timeout
        return []


def _decorator(kind: Callable[..., Any]) -> Callable[..., Any]:
    """`@step`, `@task` or `@workflow`. Of all options, only the retries of a step change what a call does."""

    def decorate(function: Any = None, /, *, retry: int = 0, **options: Any) -> Any:
        return partial(kind, retry=retry) if function is None else kind(function, retry)

    return decorate


@dataclass
class _Step:
    function: Callable[..., Any]
    retry: int

    def __get__(self, instance: Any, owner: type) -> _Step:
        return _Step(self.function.__get__(instance, owner), self.retry)

    def with_options(self, **options: Any) -> _Step:
        return self

    async def __call__(self, *args: Any, **kwargs: Any) -> Any:
        for number in itertools.count(1):
            _attempt.set(number)
            try:
                return await _awaited(self.function(*args, **kwargs))
            except Exception:
                if number > self.retry:
                    raise


async def _awaited(result: Any) -> Any:
    return await result if inspect.iscoroutine(result) else result


@dataclass
class _Workflow:
    function: Callable[..., Awaitable[Any]]
    retry: int


def _task(function: Callable[..., Any], retry: int) -> _Workflow:
    return _Workflow(lambda ctx, *args, **kwargs: _Step(function, retry)(*args, **kwargs), 0)


class _NextChapter(BaseException):
    pass


class PlainContext:
    """The operations of `osprotocol.Context` as ordinary calls."""

    attempt = 1

    def __init__(self) -> None:
        self._answers: dict[str, tuple[float, Any]] = {}
        self._branches = itertools.count()

    def expect(self, name: str, answer: Answer) -> None:
        """Note when an answer arrives. Its name is the key of a message or the prompt of an approval."""
        after = math.inf if answer.after is None else answer.after
        self._answers[name] = asyncio.get_running_loop().time() + after, answer.value

    async def step(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
        return await _awaited(function(*args, **kwargs))

    async def run(self, workflow: _Workflow, /, *args: Any, **kwargs: Any) -> Any:
        """Call a workflow. Each run and each chapter begins with the context variables of the host."""
        outer = TENANT.get()
        while True:
            TENANT.set(HOST)
            try:
                return await workflow.function(self, *args, **kwargs)
            except _NextChapter as chapter:
                args = chapter.args
            finally:
                TENANT.set(outer)

    async def start(self, workflow: _Workflow, /, *args: Any, **kwargs: Any) -> str:
        outer = _branch.set(_STARTED)
        await self.run(workflow, *args, **kwargs)
        _branch.reset(outer)
        return "id"

    async def continue_with(self, *args: Any) -> NoReturn:
        raise _NextChapter(*args)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def gather(self, *operations: Awaitable[Any], return_exceptions: bool = False) -> tuple[Any, ...]:
        outcomes = await asyncio.gather(*map(self._branch, operations), return_exceptions=True)
        for outcome in outcomes:
            if isinstance(outcome, BaseException) and not return_exceptions:
                raise outcome
        return tuple(outcomes)

    async def map(
        self,
        function: Any,
        items: Iterable[Any],
        *,
        max_concurrency: int | None = None,
        return_exceptions: bool = False,
        finish: bool = False,
    ) -> list[Any]:
        call = partial(self.run if isinstance(function, _Workflow) else self.step, function)
        if max_concurrency == 1 and isinstance(items, list) and not (return_exceptions or finish):
            return [await call(item) for item in items]
        outcomes = list(await self.gather(*map(call, items), return_exceptions=return_exceptions or finish))
        errors = [outcome for outcome in outcomes if isinstance(outcome, BaseException)]
        if finish and errors:
            failure = PartialFailureError("", len(outcomes), ())
            failure.results = outcomes
            raise failure from errors[0]
        return outcomes

    async def first(self, *operations: Awaitable[Any]) -> tuple[int, Any]:
        tasks = list(map(self._branch, operations))
        (winner,), others = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in others:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)
        return tasks.index(winner), winner.result()

    async def wait_for_message(self, name: str, type: Any, *, key: str, timeout: float | None = None) -> Any:
        if not await self._arrives(key, timeout):
            raise InputExpiredError("", name)
        return self._answers[key][1]

    async def wait_for_call(self, name: str, type: Any, *, timeout: float | None = None) -> Any:
        value = await self.wait_for_message(name, type, key=name, timeout=timeout)
        return SimpleNamespace(value=value, reply=lambda reply: None)

    def publish(self, **values: Any) -> None:
        pass

    async def wait_for_approval(self, prompt: str, *, timeout: float | None = None) -> Any:
        if not await self._arrives(prompt, timeout):
            return SimpleNamespace(outcome="expired")
        return SimpleNamespace(outcome="approved" if self._answers[prompt][1] else "rejected")

    async def _arrives(self, name: str, timeout: float | None) -> bool:
        after = self._answers[name][0] - asyncio.get_running_loop().time()
        await asyncio.sleep(min(after, timeout or math.inf))
        return timeout is None or after < timeout

    def _branch(self, operation: Awaitable[Any]) -> asyncio.Task[Any]:
        context = contextvars.copy_context()
        context.run(_branch.set, (*_branch.get(), next(self._branches)))
        return asyncio.get_running_loop().create_task(operation, context=context)  # type: ignore[arg-type]
