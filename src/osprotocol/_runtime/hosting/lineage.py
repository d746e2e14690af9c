"""Identifies which of the user's tasks calls an operation in `ctx.host`.

A task is identified by its parent and by the data in its coroutine's arguments, or else by its index among its parent's
children. Tasks that frameworks create do not count, since their number may depend on what is replayed: they belong to
the task that encloses them.
"""

from __future__ import annotations

import asyncio
import inspect
import sys
from collections import Counter, deque
from collections.abc import Callable, Coroutine, Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import Any

from osprotocol._foundation.packages import INSTRUMENTATION, package_of
from osprotocol._foundation.tasks import is_eager
from osprotocol._introspection.closures import variables_of_coroutine
from osprotocol._introspection.stacks import StackEntry, callers, is_instrumentation
from osprotocol._runtime.calls.describe import Scope
from osprotocol._runtime.core.awaitables import ContextOperation
from osprotocol._runtime.core.branches import hosted_code
from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._runtime.subjects import short_digest, subject_of
from osprotocol._runtime.watchers import on_library_task
from osprotocol._values.identity.content import Content
from osprotocol._values.inspection.kinds import LIVE, SCALARS, attributes_of, kind_of
from osprotocol.workflow import OwnCode, running

_UNSTORED = 8
_PARTS, _TEXT, _DEPTH = 200, 2_000, 3
_CREATING = INSTRUMENTATION | {"asyncio", "anyio", "contextlib"}
"""Packages that create a task for their caller."""


class Lineage:
    """A task of the user's code, with those that frameworks create in it.

    Args:
        scope: of the workflow.
        born: shared by all tasks of one `ctx.host`: the `task` and the `kin` of each so far.

    Attributes:
        task: digest of its arguments and of those of its ancestors; empty for the task that `ctx.host` created.
        kin: the same without dates and times.
        birth: digest of its index among its siblings, and of those of its ancestors; also empty for that task.
        count_by_call: how often it has called each operation.
        unstored: the twins of its newest operations that have no record. Its next step carries them.
    """

    __slots__ = ("_children", "_count", "birth", "born", "count_by_call", "kin", "scope", "task", "unstored")

    def __init__(self, scope: Scope, born: set[str]) -> None:
        self.scope, self.born = scope, born
        self.task = self.kin = self.birth = ""
        self.count_by_call: dict[str, int] = {}
        self.unstored: deque[Callable[[], IdenticalCall]] = deque(maxlen=_UNSTORED)
        self._children: Counter[str] = Counter()
        self._count = 0

    def child(self, coroutine: Any) -> Lineage:
        """Return the lineage of the next task that this one creates."""
        child, given = Lineage(self.scope, self.born), subject_of(self.arguments_of(coroutine))
        self._count += 1
        self._children.update((given.exact, f"~{given.timeless}"))
        child.task = short_digest(f"{self.task} {given.exact} {self._children[given.exact]}".encode())
        child.kin = short_digest(f"{self.kin}~{given.timeless} {self._children[f'~{given.timeless}']}".encode())
        child.birth = short_digest(f"{self.birth}/{self._count}".encode())
        child.unstored += self.unstored
        self.born.update((child.task, child.kin))
        return child

    def arguments_of(self, coroutine: Any, depth: int = 0) -> list[Any]:
        """Return the data that a coroutine was called with, as far as it is cheap to read.

        Its closure and the attributes of objects count only if there is nothing else: they change more easily.
        """
        given: list[Any] = []
        closure: list[Any] = []
        if isinstance(coroutine, ContextOperation):
            given += coroutine.call_arguments
        elif inspect.iscoroutine(coroutine):
            given, closure = variables_of_coroutine(coroutine)
            inner = [one for one in (*given, *closure) if issubclass(type(one), Coroutine)]
            if inner and is_instrumentation(coroutine):
                return self.arguments_of(inner[0], depth)
        data, objects = self._read(given, depth)
        return data or objects or self._read(closure, depth)[0]

    def _read(self, values: list[Any], depth: int) -> tuple[list[Any], list[Any]]:
        data: list[Any] = []
        objects: list[Any] = []
        for value in values:
            content = Content(_PARTS)
            with suppress(Exception):  # it is too large, or a thread changes it
                read = content.read(value[:_TEXT] + value[_TEXT:][-_TEXT:] if type(value) is str else value)
                data += [] if kind_of(value) in LIVE or not (read or read == 0) else [read]
            for _, live in content.live:
                if issubclass(type(live), Coroutine) and depth < _DEPTH:
                    data += self.arguments_of(live, depth + 1)
                elif kind_of(live) == "object" and not self.scope.is_infrastructure(type(live).__module__):
                    self.scope.note_new_marks(self.scope.is_library(type(live).__module__))
                    objects += [one for one in attributes_of(live).values() if type(one) in SCALARS]
        return data, objects


lineage: ContextVar[Lineage | None] = ContextVar("osprotocol_lineage", default=None)


class _TaskFactory:
    """Sets the lineage of new tasks, and leaves their creation to the previous factory.

    Hosted tasks never begin eagerly, so that they call their operations in the same order in every worker.
    """

    def __init__(self, previous: Any) -> None:
        self.previous = previous
        self.users = 0

    def __getattr__(self, name: str) -> Any:
        # anyio bypasses a factory that has the code of the eager one.
        return getattr(None if is_hosted() else self.previous, name)

    def __call__(self, loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any) -> Any:
        hosted, parent = hosted_code.get(), lineage.get()
        if hosted is None or parent is None or not isinstance(running.get(), OwnCode):
            return self._task(loop, coroutine, options)
        is_users = _is_users_task(parent.scope, callers())
        task = self._child(parent, loop, coroutine, options) if is_users else self._task(loop, coroutine, options)
        hosted.tasks.add(task)
        return task

    def _child(self, parent: Lineage, loop: asyncio.AbstractEventLoop, coroutine: Any, options: dict[str, Any]) -> Any:
        child = parent.child(coroutine)
        if options.get("context") is not None:
            with suppress(RuntimeError):  # it is the current one
                options["context"].run(lineage.set, child)
        token = lineage.set(child)
        try:
            return self._task(loop, coroutine, options)
        finally:
            lineage.reset(token)

    def _task(self, loop: asyncio.AbstractEventLoop, coroutine: Any, options: dict[str, Any]) -> Any:
        if self.previous is None or (is_hosted() and is_eager(loop)):
            return asyncio.Task(coroutine, loop=loop, **options)
        return self.previous(loop, coroutine, **options)


def is_hosted() -> bool:
    """Whether code runs here that a workflow gave to ``ctx.host``, and that is no step."""
    return hosted_code.get() is not None and isinstance(running.get(), OwnCode)


def _is_users_task(scope: Scope, stack: Iterable[StackEntry]) -> bool:
    """Return whether the user's code creates a task, and tell the watchers if a framework does.

    The nearest coroutine decides, unless it has called a framework. Other functions may only wrap `create_task`.
    """
    has_library = False
    for caller in stack:
        module = caller.module
        if module == __name__ or (module, caller.function) == ("asyncio.events", "_run"):
            break  # a callback of the loop
        package = package_of(module)
        has_library |= package in INSTRUMENTATION or (package not in _CREATING and scope.is_library(module))
        if package == scope.package or not (package in _CREATING or package in sys.stdlib_module_names):
            if scope.is_infrastructure(module):
                for watcher in on_library_task:
                    watcher(module)
                break
            if caller.is_async:
                scope.note_new_marks(has_library)
                return True
    return False


@contextmanager
def tracing_tasks(loop: asyncio.AbstractEventLoop) -> Iterator[None]:
    """Set the lineage of a loop's new tasks during this block."""
    known: Any = loop.get_task_factory()
    factory = known if isinstance(known, _TaskFactory) else _TaskFactory(known)
    loop.set_task_factory(factory)
    factory.users += 1
    try:
        yield
    finally:
        factory.users -= 1
        if not factory.users and factory is loop.get_task_factory():
            loop.set_task_factory(factory.previous)
