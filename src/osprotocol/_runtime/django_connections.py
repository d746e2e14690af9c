"""Closes Django's database connections after the user's code, as Django does after a request.

Django opens one connection per thread, and nothing else would close those of steps and callbacks. A connection is
closed whatever ``CONN_MAX_AGE`` says, because each step thread would keep one, and Django checks its age only when the
thread is used again. Wrap sync code in `closing_connections`, and async code in `await_and_close_connections`.

The two classes handle what is shared between steps. `_OrmThread` closes the connections of the one thread that serves
the async ORM, and `pools` closes Django's connection pools when they are idle.

Nothing here imports Django unless the program already has.
"""

import contextvars
import logging
import os
import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import Executor, Future
from contextlib import ExitStack
from typing import Any, Final

from osprotocol._foundation import limits
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.tasks import within
from osprotocol.errors import InvalidOptionError

DJANGO_MODULE: Final = "django.db"
"""The module whose presence in `sys.modules` shows that Django is in use. Callers test that first to save a call."""
_DEFAULT_POOL_SIZE = 4
"""The size of a pool of psycopg_pool that has no options."""
_POOL_IDLE_S = 1.0
"""How long Django's connection pools must be unused before they are closed."""

runs_callbacks_in_thread = False
"""Whether sync callbacks run in a thread. The Django app sets this, because Django rejects the ORM on an event loop."""

_log = logging.getLogger("osprotocol")


def is_set_up() -> bool:
    """Return whether this process has imported Django's ORM and configured its settings."""
    if DJANGO_MODULE not in sys.modules:
        return False
    from django.conf import settings

    return bool(settings.configured)


def open_blocks(connection: Any) -> list[Any]:
    """Return the open ``atomic()`` blocks of a connection, except those of a test case, which never commit."""
    return [block for block in connection.atomic_blocks if not block._from_testcase]


def is_in_transaction() -> bool:
    """Return whether this thread is inside ``atomic()``. The block that a test case has opened does not count."""
    if not is_set_up():
        return False
    from django.db import connections

    return any(map(open_blocks, connections.all(initialized_only=True)))


def max_step_threads(concurrency: int) -> int:
    """Return how many sync steps a worker may execute at once.

    With Django, each step may hold a connection, so the worker's `concurrency` is capped by a default limit and by the
    size of each connection pool. The setting ``OSP_THREADS`` overrides the result.

    Raises:
        InvalidOptionError: ``OSP_THREADS`` is not a positive integer.
    """
    if not is_set_up():
        return concurrency
    from django.conf import settings

    configured = getattr(settings, "OSP_THREADS", None)
    if configured is not None:
        if type(configured) is not int or configured < 1:
            raise InvalidOptionError("OSP_THREADS", f"must be an integer of 1 or more, not {configured!r}")
        return configured
    upper_bounds = [concurrency]
    for database in settings.DATABASES.values():
        if database.get("ENGINE", "django.db.backends.dummy") != "django.db.backends.dummy":
            upper_bounds.append(limits.DJANGO_STEP_THREADS)
        if pool := database.get("OPTIONS", {}).get("pool"):  # a step that waits for the pool fails after 30 seconds
            pool_options = pool if isinstance(pool, dict) else {}
            upper_bounds.append(pool_options.get("max_size") or pool_options.get("min_size") or _DEFAULT_POOL_SIZE)
    return min(upper_bounds)


def closing_connections() -> ExitStack:
    """Return a context manager that closes this thread's connections on exit, and keeps the pools open until then."""
    # `contextmanager` would set the traceback of the block's exception, which fails if that is a frozen dataclass.
    stack = ExitStack()
    pools.hold()
    stack.callback(pools.release)
    stack.callback(close)
    return stack


async def await_and_close_connections[T](variables: contextvars.Context, awaitable: Awaitable[T]) -> T:
    """Await code in the context `variables` and return its result, then close the connections of the async ORM.

    The close is postponed while other steps still use those connections; see `_OrmThread`.
    """
    if not is_set_up():
        return await within(variables, awaitable)
    thread, user = _OrmThread.installed(), _OrmUser()
    # `_OrmThread.submit` reads this variable, to learn which step a query belongs to.
    variables.run(_orm_user.set, user)
    try:
        return await within(variables, awaitable)
    finally:
        thread.leave(user)
        if os.environ.get("DJANGO_ALLOW_ASYNC_UNSAFE"):  # the code may have connected on the event loop
            variables.run(close, is_shared=True)


def in_orm_thread(callback: Callable[..., Any]) -> Callable[..., Awaitable[Any]]:
    """Wrap a sync callback in an async function that calls it in the thread of the async ORM."""
    from asgiref.sync import sync_to_async

    async def call(*args: Any) -> Any:
        value = await sync_to_async(lambda: callback(*args))()
        return await value if isinstance(value, Awaitable) else value

    return call


def close(*, is_shared: bool = False, only_dead: bool = False) -> None:
    """Close this thread's connections, or return them to their pool. Connections shared between threads stay open.

    Args:
        is_shared: other code uses this thread too. An open transaction may belong to that code, so its connection stays
            open.
        only_dead: close only the connections that no longer work.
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
            _close_connection(connection)
        except Exception as error:  # noqa: BLE001 - the outcome of the step stands, whatever the driver raises
            _log.warning("cannot close the connection to Django's database %r: %s", connection.alias, error)
            del connections[connection.alias]
        else:
            # The code never left its `atomic()` block, so this object would never connect again. Django creates a new
            # one on the next use.
            if connection.in_atomic_block:
                del connections[connection.alias]


def _close_connection(connection: Any) -> None:
    """Close one connection and clear its query log. If it was broken, have its pool check the other connections."""
    is_broken = getattr(connection.connection, "broken", False)
    connection.queries_log.clear()
    connection.close()
    if is_broken and getattr(connection, "pool", None):
        connection.pool.check()  # its other connections have probably died too, and each would fail a step


class _OrmUser:
    """One execution of an async step or callback, which may use the async ORM."""

    has_ended = False


_orm_user: contextvars.ContextVar[_OrmUser] = contextvars.ContextVar("osprotocol_orm_user")


class _OrmThread(Executor):
    """Wraps the executor of the single thread in which asgiref runs the async ORM.

    All async steps share that thread's connections, which are closed when the last step that has used them ends. An
    earlier close would break the cursor of another step's ``aiterator()``. Calls from outside steps and callbacks pass
    through unchanged.

    Attributes:
        _users: the steps and callbacks that have submitted a call and have not ended.
    """

    def __init__(self, executor: Executor) -> None:
        self._executor = executor
        self._users: set[_OrmUser] = set()

    @classmethod
    def installed(cls) -> _OrmThread:
        """Return the wrapper around asgiref's executor, installing it on first use."""
        from asgiref.sync import SyncToAsync

        sync_to_async_class: Any = SyncToAsync
        if not isinstance(sync_to_async_class.single_thread_executor, cls):
            sync_to_async_class.single_thread_executor = cls(sync_to_async_class.single_thread_executor)
        thread: _OrmThread = sync_to_async_class.single_thread_executor
        return thread

    def submit[**P, T](self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Queue a call of `sync_to_async` for the ORM's thread, and count its step among the `_users`."""
        user = _orm_user.get(None)
        if user is None:
            return self._executor.submit(fn, *args, **kwargs)
        is_first = user not in self._users
        # A task may outlive its step. It must not register the step again, because nothing would remove it.
        if not user.has_ended:
            self._users.add(user)

        def call() -> T:
            # A connection that earlier code has left open may have died since.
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
        """Note that a step or callback has ended, and have the connections closed if it was their last user.

        This does not wait for the thread, where a query that has timed out may still hang.
        """
        user.has_ended = True
        if user in self._users:
            self._users.remove(user)
            self._executor.submit(self._close_if_unused)

    def _close_if_unused(self) -> None:
        """In the ORM's thread, close the connections if no step or callback uses them."""
        if not self._users:
            pools.hold()
            close(is_shared=True)
            pools.release()


class _IdlePoolCloser:
    """Closes Django's PostgreSQL connection pools when no step has executed for a moment.

    Django opens new pools on demand. Code that may use a connection runs between `hold` and `release`. Pools are closed
    only in a step process and under `osp`, because elsewhere they may also serve web requests.

    Attributes:
        are_only_for_steps: whether only steps use the pools. A step process sets this.
        _hold_count: the number of `hold` calls that have not been released.
        _was_used: whether `hold` was called since the timer started.
    """

    def __init__(self) -> None:
        self.are_only_for_steps = False
        self._lock = threading.Lock()
        self._hold_count = 0
        self._was_used = False
        self._timer: threading.Timer | None = None

    def hold(self) -> None:
        """Keep the pools open until the matching `release`."""
        with self._lock:
            self._hold_count += 1
            self._was_used = True

    def release(self) -> None:
        """End a `hold`, and start the idle timer if there are pools that may be closed."""
        with self._lock:
            self._hold_count -= 1
            may_close = self.are_only_for_steps or process_exit.is_ours  # The latter is true under `osp`.
            if self._timer is None and may_close and self._pools_by_alias():
                self._start_idle_timer()

    def _start_idle_timer(self) -> None:
        """Start the idle timer. The caller must hold the lock."""
        self._was_used = False
        self._timer = threading.Timer(_POOL_IDLE_S, self._close_if_idle)
        self._timer.name, self._timer.daemon = "osprotocol-pools", True
        self._timer.start()

    def _close_if_idle(self) -> None:
        """In the timer's thread, close the pools if they were unused for the whole interval, or else wait again."""
        with self._lock:
            if self._hold_count or self._was_used:
                self._start_idle_timer()
                return
            self._timer = None
            pools_by_alias = self._pools_by_alias()
            # Once a pool is gone from Django's dict, the next use opens a new one.
            idle_pools = [pools_by_alias.pop(alias) for alias in list(pools_by_alias)]
        for pool in idle_pools:
            pool.close()

    @staticmethod
    def _pools_by_alias() -> dict[str, Any]:
        """Return Django's own mutable dict of pools by database alias; an empty dict without the PostgreSQL backend."""
        backend = getattr(sys.modules.get("django.db.backends.postgresql.base"), "DatabaseWrapper", None)
        return getattr(backend, "_connection_pools", {})


pools: Final = _IdlePoolCloser()
