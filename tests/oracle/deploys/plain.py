"""What a program does as plain Python, on an event loop with virtual time. It uses nothing of osprotocol."""

import asyncio
import inspect
import itertools
import math
import sys
from collections import defaultdict
from collections.abc import Callable, Coroutine, Iterator
from contextlib import closing, contextmanager
from contextvars import ContextVar
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

from tests.crash.clock import START_US
from tests.oracle.deploys.source import source_of
from tests.oracle.deploys.trees import Block, waits_in_finally
from tests.oracle.deploys.world import World, answer_to, delay_s
from tests.oracle.reference import VirtualLoop

DRAWN = "drawn"
"""In place of each random value."""
_branch: ContextVar[tuple[int, ...]] = ContextVar("branch", default=())


class Plain(World):
    """One call of a program, to which this is both `world` and `ctx`.

    Attributes:
        status: how it has ended.
        moments: the times at which a wait has ended.
        spans: for each statement, when it began and ended in each pass.
        branch_by_label: the branch of each effect. The effects of a branch and of its ancestors have a certain order.
        is_certain: no chance was involved. It is if a branch is stopped while it executes, or in its cleanup. Also
            false if the cancel interrupts a `finally` block that an engine lets finish.
    """

    def __init__(
        self, program: Block, *, is_down: bool, cancel_ms: int | None = None, deploy_ms: float = math.inf
    ) -> None:
        loop = VirtualLoop()
        super().__init__(lambda: round(loop.time() * 1_000), is_down)
        self.moments: list[int] = []
        self.spans: dict[int, list[tuple[int, int]]] = defaultdict(list)
        self.branch_by_label: dict[str, tuple[int, ...]] = {}
        self.is_certain = True
        self._deploy_ms, self._branches = deploy_ms, itertools.count()
        self._cancel_ms = cancel_ms or math.inf
        self._patch_line, self._is_patched = 0, False
        self._just_patched: set[tuple[int, ...]] = set()
        names = dict.fromkeys(("step", "task", "workflow"), _decorator)
        with closing(loop), self.loaded(source_of(program, traced=True), "<plain>", **names) as module:
            main = loop.create_task(module.entry(self, "topic"))
            if cancel_ms is not None:
                loop.call_at(cancel_ms / 1_000, main.cancel)
            loop.run_until_complete(asyncio.wait((main,)))
        error = None if main.cancelled() else main.exception()
        if error is not None and "outage" not in str(error):
            raise error
        self.status = "cancelled" if main.cancelled() else "failed" if error else "completed"
        self.is_certain &= len(set(self.moments)) == len(self.moments) and not self._just_patched
        spans_in_finally = (span for node in waits_in_finally(program) for span in self.spans[node.number])
        self.is_certain &= not any(began < self._cancel_ms <= ended for began, ended in spans_in_finally)

    # ------------------------------------------------------------------ as the world

    @contextmanager
    def trace(self, number: int) -> Iterator[None]:
        began = self.now_ms()
        try:
            yield
        finally:
            self.spans[number].append((began, self.now_ms()))

    def effect(self, label: str, reference: str = "") -> str:
        self.branch_by_label[label] = _branch.get()
        return super().effect(label, reference)

    async def slow_effect(self, label: str) -> str:
        try:
            await self.sleep(delay_s(label))
        except asyncio.CancelledError:
            self.is_certain = False  # an engine may let the step finish
            raise
        return self.effect(label)

    async def tasks(self, *branches: Coroutine[Any, Any, None], race: bool) -> None:
        self._begin()
        await super().tasks(*(self._in_branch(branch, race) for branch in branches), race=race)

    async def _in_branch(self, branch: Coroutine[Any, Any, Any], race: bool) -> None:
        _branch.set((*_branch.get(), next(self._branches)))
        task, began = asyncio.current_task(), self.now_ms()
        try:
            await branch
            self.is_certain &= began < self.now_ms() or not race
        except Exception:
            self.is_certain &= began < self.now_ms() and not task.cancelling()
            raise
        finally:
            self.is_certain &= task.cancelling() < 2

    # ------------------------------------------------------------------ as the context

    async def step(self, function: Callable[..., Any], *args: Any) -> Any:
        self._begin()
        result = function(*args)
        return await result if inspect.iscoroutine(result) else result

    async def map(self, function: Callable[..., Any], items: list[str]) -> list[str]:
        await self.gather(*map(function, items))
        return items

    async def start(self, function: Callable[..., Any], label: str) -> None:
        self._begin()
        await function(label)
        del self.branch_by_label[label]

    async def run(self, function: Callable[..., Any], *args: Any) -> Any:
        self._begin()
        is_workflow = "ctx" in inspect.signature(function).parameters
        return await (function(self, *args) if is_workflow else function(*args))

    async def host(self, code: Coroutine[Any, Any, None]) -> None:
        await code

    async def gather(self, *branches: Coroutine[Any, Any, None]) -> None:
        await self.tasks(*branches, race=False)

    async def first(self, *branches: Coroutine[Any, Any, None]) -> None:
        await self.tasks(*branches, race=True)

    async def sleep(self, seconds: int) -> None:
        self._begin()
        await asyncio.sleep(seconds)
        self.moments.append(self.now_ms())

    async def _ask(self, label: str) -> None:
        self.is_certain &= self.now_ms() < self._cancel_ms  # after a cancel, an engine raises here
        await self.sleep(delay_s(label))

    async def wait_for_approval(self, label: str, approvers: Any = None) -> Any:
        await self._ask(label)
        return SimpleNamespace(approved=answer_to("approval", label))

    async def wait_for_input(self, label: str, type: Any, key: str = "") -> int:
        await self._ask(label)
        return answer_to("input", label)

    wait_for_message = wait_for_input

    def patched(self, name: str) -> bool:
        """The deploy's patch is false where the run passed its first line before. Other lines follow the first."""
        if name != "new":
            return True
        line = sys._getframe(1).f_lineno
        if self._patch_line in (0, line):
            self._patch_line, self._is_patched = line, self.now_ms() > self._deploy_ms
        if self.now_ms() < self._deploy_ms:
            self._just_patched.add(_branch.get())
        return self._is_patched

    def _begin(self) -> None:
        """Note an operation. Only one that follows a patch tells an engine that the run has passed it."""
        if self.now_ms() < self._deploy_ms:
            here = _branch.get()
            self._just_patched = {branch for branch in self._just_patched if branch[: len(here)] != here}

    def now(self) -> datetime:
        return datetime.fromtimestamp(0, UTC) + timedelta(microseconds=START_US, milliseconds=self.now_ms())

    def uuid(self) -> str:
        return DRAWN

    random = uuid


def _decorator(function: Any = None, /, **options: Any) -> Any:
    return function or _decorator
