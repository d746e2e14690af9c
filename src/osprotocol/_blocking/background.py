"""`Background`: the thread, event loop and clients that a process keeps for its blocking calls."""

from __future__ import annotations

import asyncio
import atexit
import concurrent.futures.thread
import os
import sys
import threading
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from contextvars import Context, copy_context
from typing import TYPE_CHECKING, Any, Final

import osprotocol._engine.signals
import osprotocol._sqlite.locks  # noqa: F401 - see `at_fork` below
from osprotocol._blocking.call import has_green_threads, is_greenlet
from osprotocol._blocking.forks import held_lock, unpatched
from osprotocol._blocking.new_handles import NewHandles
from osprotocol._client import current
from osprotocol._client.current import Target
from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.clock import keep_ticking, monotonic_s
from osprotocol._foundation.platform import after_any_fork, at_fork, notice_fork
from osprotocol._runtime import django_connections
from osprotocol._sqlite.database import BUSY_TIMEOUT_MS, file_identity
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.client import Client
from osprotocol.connect import connect

if TYPE_CHECKING:
    from osprotocol._blocking.direct import Direct

_PAUSE_S: Final = BUSY_TIMEOUT_MS / 1_000 + 5
"""How long a fork waits for the work in progress: longer than a commit waits for a locked file."""
_CLOSE_S: Final = 5.0
"""How long the exit waits for the clients to close. Everything that a call has returned is stored before."""
_RELEASE_EVERY_S: Final = 1.0


class _Shared:
    """The client of one target, which connects once for all calls that need it."""

    def __init__(self, target: Target, release_dropped: Callable[[], None]) -> None:
        self.target = target
        self._release_dropped = release_dropped
        self.users = 0
        self.engine: Any = None
        self.direct: Direct | None = None
        self._file: tuple[int, int] | None = None
        self.opening = asyncio.get_running_loop().create_task(self._open(target), context=Context())

    async def _open(self, target: Target) -> Client:
        client = connect(target.url, token=target.token, worker=False)
        await client._open_unlisted()
        self.engine = engine_of(client)
        if self.engine.capabilities["callbacks"]:
            self.engine.callbacks.run_in_thread = _in_new_thread
            self.engine.callbacks.is_secondary = lambda: _is_connected_to(target)
        self._file = None if self.path is None else file_identity(self.path)
        if hasattr(self.engine, "store"):
            self.engine.router.feed.release_dropped = self._release_dropped
            self.direct = None if has_green_threads() else self._new_direct(client)
        return client

    def _new_direct(self, client: Client) -> Direct | None:
        from osprotocol._blocking.direct import Direct, SqliteDirect  # a client over HTTP loads no engine

        path, file = self.path, self._file
        if path is None:
            return Direct(self.engine)
        try:
            return SqliteDirect(self.engine, NewHandles(client), lambda: file_identity(path) == file)
        except RuntimeError:
            return None  # Python 3.12 starts no thread in an `atexit` function, and the loop needs none

    @property
    def path(self) -> str | None:
        """The SQLite file, once it is open."""
        path = getattr(getattr(self.engine, "store", None), "path", None)
        return None if path is None else str(path)

    @property
    def is_usable(self) -> bool:
        """False after the connection has failed, or the file was deleted or replaced."""
        if not self.opening.done():
            return True
        return self.engine is not None and (self.path is None or file_identity(self.path) == self._file)

    @property
    def is_in_sqlite(self) -> bool:
        """Whether another thread may be executing SQLite's code for it."""
        return self.path is not None and not (self.engine.writer.is_between_commits and self.engine.readers.is_idle)


def _is_connected_to(target: Target) -> bool:
    known = current.connected()
    return known is not None and (known.target, known.process) == (target, os.getpid()) and known.loop.is_running()


async def _in_new_thread(callback: Callable[..., Any], *args: Any) -> Any:
    """Call a callback where it may block, and use the blocking client, without stopping the calls of others."""
    outcome: concurrent.futures.Future[Any] = concurrent.futures.Future()

    def work() -> None:
        if outcome.set_running_or_notify_cancel():
            try:
                with django_connections.closing_connections():
                    value = callback(*args)
            except BaseException as error:  # noqa: BLE001 - it is raised on the loop
                is_ordinary = isinstance(error, Exception) and not isinstance(error, StopIteration)
                outcome.set_exception(error if is_ordinary else RuntimeError(f"the callback raised {error!r}"))
            else:
                outcome.set_result(value)

    threading.Thread(target=copy_context().run, args=(work,), name="osprotocol-callback", daemon=True).start()
    value = await asyncio.wrap_future(outcome)
    return await value if isinstance(value, Awaitable) else value


def _new_loop() -> asyncio.AbstractEventLoop:
    """Return a loop that callers can wake without losing an alarm's `TimeoutError`: asyncio drops any `OSError`."""
    loop = asyncio.new_event_loop()
    wakeup = getattr(loop, "_csock", None)
    if wakeup is None:
        return loop  # uvloop is woken in C, where no handler runs

    def wake() -> None:
        try:
            wakeup.send(b"\0")
        except OSError as error:
            is_needless = isinstance(error, BlockingIOError | ConnectionError) or wakeup.fileno() < 0  # full or closed
            if not is_needless:
                raise

    vars(loop)["_write_to_self"] = wake
    return loop


class Background:
    """An event loop in a real thread that does not keep the process alive. Only that thread touches the clients.

    Attributes:
        thread: the identity of that thread, as `threading` tells it.
        brief_calls: how many blocks of `leaving_nothing` use it.
    """

    def __init__(self) -> None:
        self.is_green = has_green_threads()
        self.thread: int | None = None
        self._shared_by_target: dict[Target, _Shared] = {}
        self._unclosed: set[_Shared] = set()
        self._closing: set[asyncio.Task[None]] = set()
        self._errors = ErrorLog()
        self._held_by_owner: dict[weakref.ref[Any], list[Any]] = {}
        self._freed_owners: list[weakref.ref[Any]] = []
        self.brief_calls = 0
        self._is_ending, self._earlier_threads = False, set(sys._current_frames())
        ready, made = held_lock(), list[Any]()
        unpatched("start_new_thread")(self._work, (ready, made))
        ready.acquire()
        if isinstance(made[0], Exception):
            raise made[0]
        self.loop: asyncio.AbstractEventLoop = made[0]

    def _work(self, ready: Any, made: list[Any]) -> None:
        self.thread = threading.get_ident()
        try:
            made.append(_new_loop())  # here, because under gevent a selector belongs to its thread
        except Exception as error:  # noqa: BLE001 - it is raised in the caller
            made.append(error)
            return
        finally:
            ready.release()
        keep_ticking(made[0])
        while not self._is_ending:
            with suppress(SystemExit, KeyboardInterrupt):  # of a callback; the other callers need this loop
                made[0].run_forever()
        made[0].close()

    @asynccontextmanager
    async def client(self, target: Target) -> AsyncIterator[Client]:
        """Use the client of a target. That of any other target is closed as soon as nothing uses it."""
        shared = self._shared_by_target.get(target)
        if shared is None or not shared.is_usable:
            shared = _Shared(target, self._release)
            self._shared_by_target = {target: shared} | {
                other: one for other, one in self._shared_by_target.items() if one.users and other != target
            }
            self._close_unused()
            self._unclosed.add(shared)
        shared.users += 1
        try:
            if shared.direct is not None and shared.direct.new_handles is not None:
                await shared.direct.new_handles.follow()  # this call may delete their runs
            yield shared.opening.result() if shared.opening.done() else await asyncio.shield(shared.opening)
        finally:
            shared.users -= 1
            self._close_unused()

    def direct(self, target: Target) -> Direct | None:
        """Return the way to an open database that the calling thread can take by itself, if there is one."""
        shared = self._shared_by_target.get(target)
        return None if shared is None or is_greenlet() or self.is_own_thread() else shared.direct

    def is_own_thread(self) -> bool:
        """Return whether calls depend on the calling thread, as in a finalizer or a log handler that runs there."""
        here = threading.get_ident()
        for shared in self._shared_by_target.values():
            if shared.direct is not None and shared.direct.thread == here:
                return True
        return here == self.thread

    def keep(self, held: list[Any], owner: object) -> None:
        """As `Route.keep`, but without a finalizer, in which Python would drop the exception of a signal handler."""
        if not self._held_by_owner:
            self.loop.call_later(_RELEASE_EVERY_S, self._release_regularly, context=Context())
        self._held_by_owner[weakref.ref(owner, self._freed_owners.append)] = held
        self._release()

    def _release(self) -> None:
        while self._freed_owners:
            self._held_by_owner.pop(self._freed_owners.pop()).clear()

    def _release_regularly(self) -> None:
        self._release()
        if self._held_by_owner:
            self.loop.call_later(_RELEASE_EVERY_S, self._release_regularly)

    def _close_unused(self) -> None:
        for shared in self._unclosed.difference(self._shared_by_target.values()):
            if not shared.users:
                self._close_later(shared)

    def _close_later(self, shared: _Shared) -> None:
        self._unclosed.remove(shared)
        task = self.loop.create_task(self._close(shared), context=Context())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)

    async def _close(self, shared: _Shared) -> None:
        await asyncio.wait([shared.opening])
        if shared.opening.exception() is None:  # else its callers have got the error
            with self._errors.guard("cannot close the blocking client"):
                await shared.opening.result().close()

    def close(self, only: Target | None = None) -> None:
        """Close the clients, or `only` those of one target. A later call connects again."""
        closed = held_lock()

        async def close_all() -> None:
            chosen = [shared for shared in self._unclosed if only in (None, shared.target)]
            self._shared_by_target = {key: one for key, one in self._shared_by_target.items() if one not in chosen}
            for shared in chosen:
                self._close_later(shared)
            await asyncio.gather(*self._closing)
            closed.release()

        self.loop.call_soon_threadsafe(lambda: self.loop.create_task(close_all()), context=Context())
        closed.acquire(timeout=_CLOSE_S)

    def end_if_unused(self) -> bool:
        """Close the clients and wait for the end of all their threads, unless a call or a stream needs them."""
        if self.brief_calls or any(one.users for one in list(self._unclosed)):
            return False
        self.close()
        self._is_ending = True
        self.loop.call_soon_threadsafe(self.loop.stop)
        until, never = monotonic_s() + _CLOSE_S, held_lock()
        while not self._earlier_threads.issuperset(sys._current_frames()) and monotonic_s() < until:
            never.acquire(timeout=0.001)
        return True

    def pause(self) -> Any:
        """Stop the loop while it holds no lock of SQLite or of an import. Release the returned lock to resume it."""
        paused, resumed = held_lock(), held_lock()

        def stop_when_idle() -> None:
            if resumed.locked() and (self._closing or any(one.is_in_sqlite for one in self._unclosed)):
                self.loop.call_later(0.001, stop_when_idle)
            else:
                paused.release()
                resumed.acquire()

        if threading.get_ident() != self.thread:
            self.loop.call_soon_threadsafe(stop_when_idle, context=Context())
            paused.acquire(timeout=_PAUSE_S)
        return resumed

    def halt(self) -> None:
        """Stop the thread for good between two callbacks of the loop, where it is in none of gevent's greenlets."""
        halted = held_lock()

        def wait_forever() -> None:
            halted.release()
            held_lock().acquire()

        self.loop.call_soon_threadsafe(wait_forever, context=Context())
        halted.acquire(timeout=_CLOSE_S)


_starting = unpatched("RLock")()
_backgrounds: list[Background] = []
"""The current one is the last. There is a second one if gevent patches the process after its first call."""
_inherited: list[Background] = []
"""Those of the parent process. Closing them, or freeing them, would close the parent's connections."""
_paused: list[Any] = []


def background() -> Background:
    """Return the background of this process, which the first call starts."""
    if current.before_connect is not None:
        current.before_connect()
    notice_fork()
    if not _backgrounds or _backgrounds[-1].is_green != has_green_threads():
        with _starting:
            if not _backgrounds or _backgrounds[-1].is_green != has_green_threads():
                _backgrounds.append(Background())
    return _backgrounds[-1]


@contextmanager
def leaving_nothing() -> Iterator[Background]:
    """Use the background, and end it afterwards: a child could inherit the GIL from any thread that is left."""
    with _starting:
        own = background()
        own.brief_calls += 1
    try:
        yield own
    finally:
        with _starting:
            own.brief_calls -= 1
            if own.end_if_unused():
                _backgrounds.remove(own)


def close_clients(only: Target | None = None) -> None:
    """Close the connections of this process's blocking calls, or `only` those to one target."""
    notice_fork()
    for one in _backgrounds:
        one.close(only)


class _ExitHook:
    """Closes the clients at exit. Under gevent it also halts their threads, once no `atexit` function can need them.

    Python kills a thread that still runs after that, and killing one inside a greenlet corrupts the heap.
    """

    _must_halt = False

    def __call__(self) -> None:
        self._must_halt = has_green_threads()
        close_clients()

    def __del__(self) -> None:
        # `atexit` frees its functions when it has called them all, including those registered before this one.
        while self._must_halt and _backgrounds:
            _backgrounds.pop().halt()


def _before_fork() -> None:
    _starting.acquire()
    _paused.extend(one.pause() for one in _backgrounds)


def _after_fork_in_parent() -> None:
    while _paused:
        _paused.pop().release()
    _starting.release()


def _after_fork_in_child() -> None:
    _inherited.extend(_backgrounds)
    _backgrounds.clear()
    _paused.clear()
    _starting._at_fork_reinit()


# The last hook is called first. The modules imported above take locks before a fork, which the loop may still need.
at_fork(before=_before_fork, after_in_parent=_after_fork_in_parent)
after_any_fork(_after_fork_in_child)
atexit.register(_ExitHook())
