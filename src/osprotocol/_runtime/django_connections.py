"""Closes Django's database connections after the user's code, as Django does after a request.

A connection is closed whatever ``CONN_MAX_AGE`` says: each step thread would keep one, and Django only looks at its age
when the thread is used again. Nothing here imports Django unless the program has.
"""

from __future__ import annotations

import contextvars
import logging
import os
import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor, Future
from contextlib import ExitStack
from typing import Any, Final, ParamSpec, TypeVar

from osprotocol._foundation import limits
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.tasks import within
from osprotocol.errors import InvalidOptionError

P = ParamSpec("P")
T = TypeVar("T")

DJANGO: Final = "django.db"
"""Callers look for this in `sys.modules` first, so that other programs make no call."""
_POOL_IDLE_S = 1.0

runs_callbacks_in_thread = False
"""Set by the app: plain callbacks leave the event loop, where Django rejects the ORM."""

_log = logging.getLogger("osprotocol")


def is_set_up() -> bool:
    """Return whether this process has Django's ORM and its settings."""
    if DJANGO not in sys.modules:
        return False
    from django.conf import settings

    return bool(settings.configured)


def open_blocks(connection: Any) -> list[Any]:
    """Return the open ``atomic()`` blocks of a connection, except those of a test, which never commit."""
    return [block for block in connection.atomic_blocks if not block._from_testcase]


def is_in_transaction() -> bool:
    """Return whether this thread is inside ``atomic()``. The block that a test case has opened does not count."""
    if not is_set_up():
        return False
    from django.db import connections

    return any(map(open_blocks, connections.all(initialized_only=True)))


def step_threads(concurrency: int) -> int:
    """Return how many sync steps a worker executes at once. With Django, each of them may hold a connection.

    Raises:
        InvalidOptionError: the setting ``OSP_THREADS`` is not a positive integer.
    """
    if not is_set_up():
        return concurrency
    from django.conf import settings

    chosen = getattr(settings, "OSP_THREADS", None)
    if chosen is not None:
        if type(chosen) is not int or chosen < 1:
            raise InvalidOptionError("OSP_THREADS", f"must be an integer of 1 or more, not {chosen!r}")
        return chosen
    most = [concurrency]
    for database in settings.DATABASES.values():
        if database.get("ENGINE", "django.db.backends.dummy") != "django.db.backends.dummy":
            most.append(limits.DJANGO_STEP_THREADS)
        if pool := database.get("OPTIONS", {}).get("pool"):  # a step that waits for the pool fails after 30 seconds
            sizes = pool if isinstance(pool, dict) else {}
            most.append(sizes.get("max_size") or sizes.get("min_size") or 4)  # the default of psycopg_pool
    return min(most)


def released() -> ExitStack:
    """Close the connections of this thread after the block."""
    stack = ExitStack()  # `contextmanager` would assign to the block's exception, which may be frozen
    pools.hold()
    stack.callback(pools.release)
    stack.callback(close)
    return stack


async def released_async(variables: contextvars.Context, awaitable: Awaitable[T]) -> T:
    """Await code as `within` does, then close the connections that it has used through the async ORM."""
    if not is_set_up():
        return await within(variables, awaitable)
    thread, user = _OrmThread.installed(), _OrmUser()
    variables.run(_orm_user.set, user)
    try:
        return await within(variables, awaitable)
    finally:
        thread.leave(user)
        if os.environ.get("DJANGO_ALLOW_ASYNC_UNSAFE"):  # the code may have connected on the event loop
            variables.run(close, is_shared=True)


def off_the_loop(callback: Callable[..., Any]) -> Callable[..., Awaitable[Any]]:
    """Return a plain callback as one that is called in the thread of the async ORM."""
    from asgiref.sync import sync_to_async

    async def call(*args: Any) -> Any:
        value = await sync_to_async(lambda: callback(*args))()
        return await value if isinstance(value, Awaitable) else value

    return call


def close(*, is_shared: bool = False, only_dead: bool = False) -> None:
    """Close the connections of this thread, or return them to their pool. Those lent by another thread stay open.

    Args:
        is_shared: other code uses this thread too, so a transaction that is open may be its own, and stays.
        only_dead: close only those that no longer work.
    """
    if not is_set_up():
        return
    from django.db import connections

    for connection in connections.all(initialized_only=True):
        if connection.allow_thread_sharing or (is_shared and connection.in_atomic_block):
            continue
        try:
            if only_dead and (connection.connection is None or connection.is_usable()):
                continue
            _close(connection)
        except Exception as error:  # noqa: BLE001 - the outcome of the step stands, whatever the driver raises
            _log.warning("cannot close the connection to Django's database %r: %s", connection.alias, error)
            del connections[connection.alias]
        else:
            if connection.in_atomic_block:  # the code never left it, so this object would never connect again
                del connections[connection.alias]


def _close(connection: Any) -> None:
    is_broken = getattr(connection.connection, "broken", False)
    connection.queries_log.clear()
    connection.close()
    if is_broken and getattr(connection, "pool", None):
        connection.pool.check()  # its other connections have probably died too, and each would fail a step


class _OrmUser:
    """An async step or callback."""

    has_ended = False


_orm_user: contextvars.ContextVar[_OrmUser] = contextvars.ContextVar("osprotocol_orm_user")


class _OrmThread(Executor):
    """Wraps the one thread in which asgiref executes the async ORM. Calls from outside our steps pass unchanged.

    Steps share its connections, which are closed when the last step that has used them ends. An earlier close would
    break the cursor of another step's ``aiterator()``.
    """

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._users: set[_OrmUser] = set()

    @classmethod
    def installed(cls) -> _OrmThread:
        from asgiref.sync import SyncToAsync

        owner: Any = SyncToAsync
        if not isinstance(owner.single_thread_executor, cls):
            owner.single_thread_executor = cls(owner.single_thread_executor)
        thread: _OrmThread = owner.single_thread_executor
        return thread

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        user = _orm_user.get(None)
        if user is None:
            return self._executor.submit(fn, *args, **kwargs)
        is_first = user not in self._users
        if not user.has_ended:  # else this is a task that has outlived its step
            self._users.add(user)

        def call() -> T:
            if is_first:
                close(is_shared=True, only_dead=True)
            pools.hold()
            try:
                return fn(*args, **kwargs)
            except Exception:
                close(is_shared=True, only_dead=True)
                raise
            finally:
                self._close_if_unused()
                pools.release()

        return self._executor.submit(call)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        self._executor.shutdown(wait, cancel_futures=cancel_futures)

    def leave(self, user: _OrmUser) -> None:
        """End a use. It does not wait for the thread, where a query that has timed out may still hang."""
        user.has_ended = True
        if user in self._users:
            self._users.remove(user)
            self._executor.submit(self._close_if_unused)

    def _close_if_unused(self) -> None:
        if not self._users:
            pools.hold()
            close(is_shared=True)
            pools.release()


class _Pools:
    """Closes Django's connection pools when no step has executed for a moment. Django opens new ones on demand.

    Attributes:
        are_ours: only steps use them, as in a step process. Elsewhere, except in `osp`, they may serve requests.
    """

    def __init__(self) -> None:
        self.are_ours = False
        self._lock = threading.Lock()
        self._holders = 0
        self._was_used = False
        self._timer: threading.Timer | None = None

    def hold(self) -> None:
        with self._lock:
            self._holders += 1
            self._was_used = True

    def release(self) -> None:
        with self._lock:
            self._holders -= 1
            if self._timer is None and (self.are_ours or process_exit.is_ours) and self._by_alias():
                self._look_later()

    def _look_later(self) -> None:
        self._was_used = False
        self._timer = threading.Timer(_POOL_IDLE_S, self._close_if_idle)
        self._timer.name, self._timer.daemon = "osprotocol-pools", True
        self._timer.start()

    def _close_if_idle(self) -> None:
        with self._lock:
            if self._holders or self._was_used:
                self._look_later()
                return
            self._timer, by_alias = None, self._by_alias()
            idle = [by_alias.pop(alias) for alias in list(by_alias)]
        for pool in idle:
            pool.close()

    @staticmethod
    def _by_alias() -> dict[str, Any]:
        backend = getattr(sys.modules.get("django.db.backends.postgresql.base"), "DatabaseWrapper", None)
        return getattr(backend, "_connection_pools", {})


pools: Final = _Pools()
