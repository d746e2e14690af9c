"""`Backend`: the engine's access to storage, threads and the operating system."""

from __future__ import annotations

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
        """Open the database for this process."""

    @abstractmethod
    def watch_file(self, path: Path) -> WriteWatcher | None:
        """Return a signal for the commits of other processes; None if the system has none."""

    def new_thread(self, most: int = 1) -> DatabaseThread:
        """Return up to `most` threads for work that would block the event loop."""
        return DatabaseThread(most)

    def monitor(self, worker: Worker, log_level: int) -> Callable[[], None]:
        """Start the event loop watchdog and the capture of logs. Returns a function that stops both."""
        # Import what workflow code calls now: only workers need it, and it must not delay their first run.
        import_module("osprotocol._runtime.operations.context")
        worker.writer.thread.start()  # once a step has used up the memory, starting a thread may fail
        watchdog, remove_logging = Watchdog(worker), install(worker, log_level)

        def end() -> None:
            watchdog.stop()
            remove_logging()

        return end
