"""`Machine`: what the engine uses of the machine that it runs on, besides time and chance."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from importlib import import_module
from pathlib import Path

from osprotocol._clock import Clock
from osprotocol._engine.worker.log_capture import install
from osprotocol._engine.worker.watchdog import Watchdog
from osprotocol._engine.worker.worker import Worker
from osprotocol._store.interface import Notice, Store
from osprotocol._store.thread import DatabaseThread


class Machine(ABC):
    """A store, threads and the system's notices. A simulation puts another machine under the same engine."""

    @abstractmethod
    def open_store(self, path: Path, clock: Clock, durability: str, vfs: str | None) -> Store:
        """The database, as a process has it open."""

    @abstractmethod
    def watch_file(self, path: Path) -> Notice | None:
        """What tells that another process has committed; None where nothing does."""

    def new_thread(self, most: int = 1) -> DatabaseThread:
        """Where is done what would hold the event loop, at most so much at once."""
        return DatabaseThread(most)

    def attend(self, worker: Worker, log_level: int) -> Callable[[], None]:
        """Watch over the event loop, and collect what the runs log; gives what ends both."""
        # Steps and all else that workflow code calls: not before a process works, and not during its first run.
        import_module("osprotocol._runtime.operations.context")
        worker.writer.thread.start()  # once a step has used up the memory, there may be none for it
        watchdog, remove_logging = Watchdog(worker), install(worker, log_level)

        def end() -> None:
            watchdog.stop()
            remove_logging()

        return end
