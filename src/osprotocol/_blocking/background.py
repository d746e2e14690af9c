"""Provides the thread, event loop and clients that execute blocking calls when the program has no loop for them.

`background` returns the process's `BackgroundLoop`, which the first call starts. It keeps one async client for each
target (a database or server) that is in use. `BackgroundRoute` in `routes.py` sends each call to that loop, where the
call borrows a client with `BackgroundLoop.client`.

Most of the module keeps that thread safe in web servers:

- At a fork, `_before_fork` pauses the loop. The parent then resumes it, and the child starts its own when needed.
- At exit, `_ExitHook` closes the clients.
- In uWSGI's master process, `temporary_background` ends the thread after each call.
- Under gevent, whose threads are *green* (greenlets), `unpatched` supplies real threads and locks.

`held_lock` returns a lock that is already acquired, to serve as an event: one thread waits by acquiring it, and another
signals by releasing it.
"""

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
from typing import Any, Final

import osprotocol._engine.signals
import osprotocol._sqlite.locks  # noqa: F401 - see `at_fork` below
from osprotocol._blocking.call import has_green_threads, is_greenlet
from osprotocol._blocking.forks import held_lock, unpatched
from osprotocol._blocking.new_handles import NewHandleQueue
from osprotocol._client import current
from osprotocol._client.current import Target
from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.clock import keep_ticking, monotonic_s
from osprotocol._foundation.platform import after_any_fork, at_fork, check_for_fork
from osprotocol._runtime import django_connections
from osprotocol._sqlite.database import BUSY_TIMEOUT_MS, file_identity
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.client import Client
from osprotocol.connect import connect
lazy from osprotocol._blocking.direct import DirectStarter, SqliteDirectStarter

_PAUSE_TIMEOUT_S: Final = BUSY_TIMEOUT_MS / 1_000 + 5
"""How long a fork waits for the work in progress. This is longer than a commit waits for a locked SQLite file."""
_CLOSE_TIMEOUT_S: Final = 5.0
"""How long to wait for the clients to close. Giving up loses nothing, since a call returns only once its work is
stored."""
_POLL_S: Final = 0.001
"""How often a wait for threads to become idle, or to end, checks again."""
_RELEASE_EVERY_S: Final = 1.0
"""How often the loop releases the objects of freed handles. See `BackgroundLoop.clear_when_freed`."""


class _SharedClient:
    """The async client for one target, which connects once and is shared by all calls.

    Create it on the background loop.

    Args:
        target: the database or server to connect to.
        release_dropped: `BackgroundLoop._release_freed`. The engine calls it so that it stops following the runs whose
            blocking handles have been freed.

    Attributes:
        use_count: how many calls and streams are using the client.
        engine: the client's engine. It is None while the client connects, and if connecting has failed.
        direct: the fast path for starts (see `direct.py`), or None if this client has none.
        opening: the task that connects, whose result is the client.
    """

    def __init__(self, target: Target, release_dropped: Callable[[], None]) -> None:
        self.target = target
        self._release_dropped = release_dropped
        self.use_count = 0
        self.engine: Any = None
        self.direct: DirectStarter | None = None
        self._file_identity: tuple[int, int] | None = None
        """The device and inode that the SQLite file had when it was opened, or None for other targets."""
        # Here and below, an empty `Context` keeps shared work from inheriting the context variables of one caller.
        self.opening = asyncio.get_running_loop().create_task(self._open(target), context=Context())

    async def _open(self, target: Target) -> Client:
        client = connect(target.url, token=target.token, worker=False)
        # Open the client without registering it as the program's connected client.
        await client._open_unlisted()
        self.engine = engine_of(client)
        # Callbacks are the user's functions such as ``on_failed``, which this engine may have to call.
        if self.engine.capabilities["callbacks"]:
            self.engine.callbacks.run_in_thread = _in_new_thread
            # If the program has its own client for this target, that client calls the workflows' declared callbacks.
            self.engine.callbacks.is_secondary = lambda: _is_connected_to(target)
        self._file_identity = None if self.path is None else file_identity(self.path)
        # Only an embedded engine has a store. The engine for a server does not.
        if hasattr(self.engine, "store"):
            self.engine.router.feed.release_dropped = self._release_dropped
            self.direct = None if has_green_threads() else self._new_direct(client)
        return client

    def _new_direct(self, client: Client) -> DirectStarter:
        """Return the fast path for PostgreSQL (no `path`) or SQLite."""
        path, opened_identity = self.path, self._file_identity
        if path is None:
            return DirectStarter(self.engine)
        return SqliteDirectStarter(self.engine, NewHandleQueue(client), lambda: file_identity(path) == opened_identity)

    @property
    def path(self) -> str | None:
        """The path of the SQLite file, or None before it is open and for other targets."""
        path = getattr(getattr(self.engine, "store", None), "path", None)
        return None if path is None else str(path)

    @property
    def is_usable(self) -> bool:
        """Whether new calls may use the client. False if connecting has failed, or the file was deleted or replaced."""
        if not self.opening.done():
            return True
        if self.engine is None:
            return False
        return self.path is None or file_identity(self.path) == self._file_identity

    @property
    def is_in_sqlite(self) -> bool:
        """Whether a writer or reader thread of this client may be inside SQLite, and so may hold its locks."""
        return self.path is not None and not (self.engine.writer.is_between_commits and self.engine.readers.is_idle)


def _is_connected_to(target: Target) -> bool:
    """Return whether the program has connected its own client to `target` in this process, on a running loop."""
    connected = current.connected()
    return (
        connected is not None
        and (connected.target, connected.process) == (target, os.getpid())
        and connected.loop.is_running()
    )


async def _in_new_thread(callback: Callable[..., Any], *args: Any) -> Any:
    """Call a user's callback in a new thread, and return its result.

    There the callback may block, and may use the blocking client, without stopping the loop that all calls share.
    """
    outcome: concurrent.futures.Future[Any] = concurrent.futures.Future()

    def work() -> None:
        if outcome.set_running_or_notify_cancel():
            try:
                with django_connections.closing_connections():
                    value = callback(*args)
            except BaseException as error:  # noqa: BLE001 - it is raised on the loop
                # An asyncio future cannot hold `StopIteration`, and an exception such as `SystemExit` would stop the
                # loop.
                is_ordinary = isinstance(error, Exception) and not isinstance(error, StopIteration)
                outcome.set_exception(error if is_ordinary else RuntimeError(f"the callback raised {error!r}"))
            else:
                outcome.set_result(value)

    threading.Thread(target=copy_context().run, args=(work,), name="osprotocol-callback", daemon=True).start()
    value = await asyncio.wrap_future(outcome)
    return await value if isinstance(value, Awaitable) else value


def _new_loop() -> asyncio.AbstractEventLoop:
    """Return a new event loop that other threads can wake without losing an exception from a signal handler.

    `call_soon_threadsafe` wakes the loop by writing to a socket, and asyncio ignores any `OSError` during that write.
    But `TimeoutError` is an `OSError`, so one that an alarm's handler raised at that moment would be lost. This
    replaces asyncio's private method for the write.
    """
    loop = asyncio.new_event_loop()
    wakeup_socket = getattr(loop, "_csock", None)
    if wakeup_socket is None:
        return loop  # uvloop has no such socket. It is woken in C, where no Python signal handler runs.

    def wake() -> None:
        try:
            wakeup_socket.send(b"\0")
        except OSError as error:
            is_full_or_closed = isinstance(error, BlockingIOError | ConnectionError) or wakeup_socket.fileno() < 0
            if not is_full_or_closed:
                raise

    vars(loop)["_write_to_self"] = wake
    return loop


class BackgroundLoop:
    """An event loop in a real thread that does not keep the process alive, and the clients on that loop.

    Only that thread uses the clients, except for the starts in `direct.py`. `client` and `clear_when_freed` must be
    called on the loop, and the other public methods from other threads. A client is first in `_shared_by_target` and
    `_unclosed`, only in `_unclosed` once it is replaced, and has a task in `_closing` once its last call has ended.

    Attributes:
        loop: the event loop.
        thread_id: the id of the loop's thread, from `threading.get_ident`.
        is_green: whether gevent had patched `threading` when this object was created.
        temporary_uses: how many blocks of `temporary_background` are using this object.
    """

    def __init__(self) -> None:
        self.is_green = has_green_threads()
        self.thread_id: int | None = None
        self._shared_by_target: dict[Target, _SharedClient] = {}
        """The clients that new calls use. Other threads read this dict, so it is replaced instead of modified."""
        self._unclosed: set[_SharedClient] = set()
        """All clients whose closing has not begun, including replaced clients that a call is still using."""
        self._closing: set[asyncio.Task[None]] = set()
        self._errors = ErrorLog()
        self._held_by_owner: dict[weakref.ref[Any], list[Any]] = {}
        """The lists that were passed to `clear_when_freed`, by a weak reference to their owner."""
        self._freed_owners: list[weakref.ref[Any]] = []
        """The references whose owners were freed, in any thread, and whose lists the loop has yet to empty."""
        self.temporary_uses = 0
        self._is_ending = False
        self._earlier_threads = set(sys._current_frames())
        """The ids of the threads that existed before this object. `end_if_unused` waits for all later ones to end."""
        self.loop: asyncio.AbstractEventLoop = self._start_thread()

    def _start_thread(self) -> asyncio.AbstractEventLoop:
        """Start the background thread, wait until it has created its loop, and return the loop."""
        ready = held_lock()
        outcome: list[asyncio.AbstractEventLoop | Exception] = []
        unpatched("start_new_thread")(self._run_thread, (ready, outcome))
        ready.acquire()
        [loop_or_error] = outcome
        if isinstance(loop_or_error, Exception):
            raise loop_or_error
        return loop_or_error

    def _run_thread(self, ready: Any, outcome: list[asyncio.AbstractEventLoop | Exception]) -> None:
        """Create the loop and run it, as the main function of the background thread.

        The loop, or the error from creating it, is appended to `outcome` before the lock `ready` is released.
        """
        self.thread_id = threading.get_ident()
        try:
            # Create the loop in this thread, because under gevent a selector belongs to the thread that created it.
            loop = _new_loop()
            outcome.append(loop)
        except Exception as error:  # noqa: BLE001 - it is raised in the caller
            outcome.append(error)
            return
        finally:
            ready.release()
        # Keep the loop's timers in real time, even if a test freezes the clock.
        keep_ticking(loop)
        while not self._is_ending:
            # A callback may raise these, which stops the loop. Restart it, because other callers need it.
            with suppress(SystemExit, KeyboardInterrupt):
                loop.run_forever()
        loop.close()

    @asynccontextmanager
    async def client(self, target: Target) -> AsyncIterator[Client]:
        """Yield the client for a target, connecting first if needed. The client stays open during the block.

        When a new client is created, the clients of other targets are closed, unless they are in use.
        """
        shared = self._shared_by_target.get(target)
        if shared is None or not shared.is_usable:
            shared = self._add_client(target)
        shared.use_count += 1
        try:
            if shared.direct is not None and shared.direct.new_handles is not None:
                # This call may delete runs. First subscribe the handles of recent direct starts to their runs, so that
                # they keep the outcome (see `new_handles.py`).
                await shared.direct.new_handles.follow_runs()
            # The shield keeps a cancelled call from cancelling the connection that other calls wait for.
            yield shared.opening.result() if shared.opening.done() else await asyncio.shield(shared.opening)
        finally:
            shared.use_count -= 1
            self._close_unused()

    def _add_client(self, target: Target) -> _SharedClient:
        """Create the client that new calls to `target` get, and begin to close all clients that no call is using."""
        shared = _SharedClient(target, self._release_freed)
        busy_others = {
            other_target: other_shared
            for other_target, other_shared in self._shared_by_target.items()
            if other_shared.use_count and other_target != target
        }
        self._shared_by_target = {target: shared} | busy_others
        self._close_unused()
        self._unclosed.add(shared)
        return shared

    def direct(self, target: Target) -> DirectStarter | None:
        """Return the fast path that bypasses the loop for a target, or None if the caller must go through the loop."""
        shared = self._shared_by_target.get(target)
        # The fast path blocks the calling thread, which would stop its other greenlets, or the loop itself.
        if shared is None or is_greenlet() or self.is_own_thread():
            return None
        return shared.direct

    def is_own_thread(self) -> bool:
        """Return whether the calling thread is the loop's or the one that commits direct starts.

        A finalizer or a log handler may run in these threads. A blocking call there would wait for itself.
        """
        calling_thread = threading.get_ident()
        for shared in self._shared_by_target.values():
            if shared.direct is not None and shared.direct.commit_thread_id == calling_thread:
                return True
        return calling_thread == self.thread_id

    def clear_when_freed(self, held: list[Any], owner: object) -> None:
        """Empty the list `held` on the loop after `owner` has been freed, like `Route.clear_when_freed`.

        The owner is a blocking handle, which any thread may free. The list has its async handle, which must be freed on
        the loop.

        This uses no finalizer, because Python drops an exception that a signal handler raises inside one. The callback
        of the weak reference is `list.append`, which runs no Python code, and the loop polls that list.
        """
        if not self._held_by_owner:
            self.loop.call_later(_RELEASE_EVERY_S, self._release_regularly, context=Context())
        self._held_by_owner[weakref.ref(owner, self._freed_owners.append)] = held
        self._release_freed()

    def _release_freed(self) -> None:
        """Empty the lists of all owners that have been freed."""
        while self._freed_owners:
            self._held_by_owner.pop(self._freed_owners.pop()).clear()

    def _release_regularly(self) -> None:
        self._release_freed()
        if self._held_by_owner:
            self.loop.call_later(_RELEASE_EVERY_S, self._release_regularly)

    def _close_unused(self) -> None:
        """Begin to close each client that new calls no longer get, and that no call is using."""
        for shared in self._unclosed.difference(self._shared_by_target.values()):
            if not shared.use_count:
                self._close_later(shared)

    def _close_later(self, shared: _SharedClient) -> None:
        self._unclosed.remove(shared)
        task = self.loop.create_task(self._close(shared), context=Context())
        self._closing.add(task)
        task.add_done_callback(self._closing.discard)

    async def _close(self, shared: _SharedClient) -> None:
        await asyncio.wait([shared.opening])
        # If connecting failed, there is nothing to close, and the callers have already received the error.
        if shared.opening.exception() is None:
            with self._errors.guard("cannot close the blocking client"):
                await shared.opening.result().close()

    def close(self, only: Target | None = None) -> None:
        """Close all clients, or those of the target `only`, and wait for that. A later call connects again."""
        closed = held_lock()

        async def close_all() -> None:
            chosen = [shared for shared in self._unclosed if only is None or shared.target == only]
            self._shared_by_target = {
                target: shared for target, shared in self._shared_by_target.items() if shared not in chosen
            }
            for shared in chosen:
                self._close_later(shared)
            await asyncio.gather(*self._closing)
            closed.release()

        self.loop.call_soon_threadsafe(lambda: self.loop.create_task(close_all()), context=Context())
        closed.acquire(timeout=_CLOSE_TIMEOUT_S)

    def end_if_unused(self) -> bool:
        """Close the clients and wait for all their threads to end, unless a call or a stream is using them.

        Returns whether this object has ended, after which it cannot be used again.
        """
        if self.temporary_uses or any(shared.use_count for shared in list(self._unclosed)):
            return False
        self.close()
        self._is_ending = True
        self.loop.call_soon_threadsafe(self.loop.stop)
        deadline = monotonic_s() + _CLOSE_TIMEOUT_S
        never_released = held_lock()
        # Wait until only the earlier threads are left. `sys._current_frames` has a key for each live thread.
        while not self._earlier_threads.issuperset(sys._current_frames()) and monotonic_s() < deadline:
            # This is a sleep that gevent cannot turn into a switch to another greenlet.
            never_released.acquire(timeout=_POLL_S)
        return True

    def pause(self) -> Any:
        """Pause the loop for a fork, at a moment when it holds no lock of SQLite or of an import.

        Returns a lock that the caller must release to resume the loop.
        """
        paused, resumed = held_lock(), held_lock()

        def stop_when_idle() -> None:
            is_caller_waiting = resumed.locked()  # The caller releases it after the fork, even if it gave up waiting.
            if is_caller_waiting and self._may_hold_locks():
                self.loop.call_later(_POLL_S, stop_when_idle)
            else:
                paused.release()
                resumed.acquire()  # This blocks the loop's thread until the fork is over.

        # If the loop's own thread forks, it cannot wait for itself.
        if threading.get_ident() != self.thread_id:
            self.loop.call_soon_threadsafe(stop_when_idle, context=Context())
            paused.acquire(timeout=_PAUSE_TIMEOUT_S)
        return resumed

    def _may_hold_locks(self) -> bool:
        """Return whether a client is closing or inside SQLite, so that a fork must wait."""
        return bool(self._closing) or any(shared.is_in_sqlite for shared in self._unclosed)

    def halt(self) -> None:
        """Block the thread forever, between two callbacks of the loop, where it is in none of gevent's greenlets.

        `_ExitHook` explains why.
        """
        halted = held_lock()

        def wait_forever() -> None:
            halted.release()
            held_lock().acquire()

        self.loop.call_soon_threadsafe(wait_forever, context=Context())
        halted.acquire(timeout=_CLOSE_TIMEOUT_S)


_backgrounds_lock = unpatched("RLock")()
"""Held while a `BackgroundLoop` is created or ended, and during a fork."""
_backgrounds: list[BackgroundLoop] = []
"""The background loops of this process, with the current loop last.

There is a second loop only if gevent has patched the process after its first blocking call.
"""
_inherited: list[BackgroundLoop] = []
"""The parent process's loops, kept forever: closing or freeing them would close the parent's connections."""
_resume_locks: list[Any] = []
"""During a fork, the locks that resume the paused loops."""


def background() -> BackgroundLoop:
    """Return the `BackgroundLoop` of this process, and start one if there is none."""
    if current.before_connect is not None:
        # A step process sets this hook while it imports a module, which must not start the program's runs again.
        current.before_connect()
    # C code can fork without calling Python's hooks. If that has happened, this calls `_after_fork_in_child`.
    check_for_fork()
    if not _backgrounds or _backgrounds[-1].is_green != has_green_threads():
        with _backgrounds_lock:
            # Check again, since another thread may have started a loop in the meantime.
            if not _backgrounds or _backgrounds[-1].is_green != has_green_threads():
                _backgrounds.append(BackgroundLoop())
    return _backgrounds[-1]


@contextmanager
def temporary_background() -> Iterator[BackgroundLoop]:
    """Yield the `BackgroundLoop`, and end its threads afterwards unless another call is using it.

    This is for uWSGI's master process, which forks without Python's hooks and without holding the GIL. If any thread
    were left running, a child could inherit the GIL in a locked state.
    """
    with _backgrounds_lock:
        instance = background()
        instance.temporary_uses += 1
    try:
        yield instance
    finally:
        with _backgrounds_lock:
            instance.temporary_uses -= 1
            if instance.end_if_unused():
                _backgrounds.remove(instance)


def close_clients(only: Target | None = None) -> None:
    """Close the clients that this process keeps for blocking calls, or those of the target `only`."""
    check_for_fork()
    for instance in _backgrounds:
        instance.close(only)


class _ExitHook:
    """Closes the clients at exit. Under gevent it also halts their threads, after all `atexit` functions have run.

    Python kills a thread that is still running after that point, and killing a thread inside a greenlet corrupts the
    heap.
    """

    _must_halt = False

    def __call__(self) -> None:
        self._must_halt = has_green_threads()
        close_clients()

    def __del__(self) -> None:
        # `atexit` frees its functions only after it has called them all. So this runs even after the functions that
        # were registered earlier, which may still make blocking calls.
        while self._must_halt and _backgrounds:
            _backgrounds.pop().halt()


def _before_fork() -> None:
    _backgrounds_lock.acquire()
    _resume_locks.extend(instance.pause() for instance in _backgrounds)


def _after_fork_in_parent() -> None:
    while _resume_locks:
        _resume_locks.pop().release()
    _backgrounds_lock.release()


def _after_fork_in_child() -> None:
    _inherited.extend(_backgrounds)
    _backgrounds.clear()
    _resume_locks.clear()
    # The child has inherited the lock as held. This private method of CPython's locks resets it.
    _backgrounds_lock._at_fork_reinit()


# Before a fork, Python calls the hooks in reverse order of registration. `_engine.signals` and `_sqlite.locks` are
# imported above so that their hooks run after this one: they take locks that the loop may need until it has paused.
at_fork(before=_before_fork, after_in_parent=_after_fork_in_parent)
after_any_fork(_after_fork_in_child)
atexit.register(_ExitHook())
