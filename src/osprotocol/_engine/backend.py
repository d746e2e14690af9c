"""`Backend`: the engine's access to storage, threads and the operating system.

The engine opens its store, creates its database threads and watches for the commits of other processes only through a
backend. SQLite and PostgreSQL each have a subclass. A deterministic simulation supplies its own, so that it can run the
real engine while it controls the disk and the threads.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from importlib import import_module
from pathlib import Path

from osprotocol._engine.worker.log_capture import install
from osprotocol._engine.worker.watchdog import Watchdog
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import Clock
from osprotocol._store.interface import Store, WriteWatcher
from osprotocol._store.thread import DatabaseThread


class Backend(ABC):
    """Provides a store, threads and commit notifications. A simulation runs the same engine on another backend."""

    @abstractmethod
    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> Store:
        """Open the database for this process, and return its store.

        Args:
            path: the database file, for a backend that uses one.
            clock: the source of the times that the store records.
            durability: what a commit waits for: ``full``, ``normal`` or ``off``.
            vfs: the name of a SQLite virtual file system, for tests; None for the default.
        """

    @abstractmethod
    def watch_file(self, path: Path) -> WriteWatcher | None:
        """Return a watcher that signals the commits of other processes, or None if they must be polled for.

        `path` is the write-ahead log of the database file.
        """

    def new_thread(self, max_threads: int = 1) -> DatabaseThread:
        """Return a pool of up to `max_threads` threads for database work that would block the event loop."""
        return DatabaseThread(max_threads)

    def start_monitoring(self, worker: Worker, log_level: int) -> Callable[[], None]:
        """Start the event loop watchdog and the capture of runs' logs. Return a function that stops both.

        The engine calls this once, when it becomes a worker. It also loads and starts what the first run will need.
        """
        # Import what workflow code calls now: only workers need it, and it must not delay their first run.
        import_module("osprotocol._runtime.operations.context")
        worker.writer.thread.start()  # once a step has used up the memory, starting a thread may fail
        # Creating the watchdog starts it. `install` begins the capture of logs, and returns the function that ends it.
        watchdog, remove_logging = Watchdog(worker), install(worker, log_level)

        def stop_monitoring() -> None:
            watchdog.stop()
            remove_logging()

        return stop_monitoring
