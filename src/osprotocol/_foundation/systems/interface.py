"""What osprotocol asks of an operating system. The modules `posix` and `windows` implement `System`."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple, NoReturn, Protocol

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping, Sequence
    from pathlib import Path
    from subprocess import Popen


class Access(NamedTuple):
    """Who can open a file.

    Attributes:
        permissions: as the system's users know them, such as ``mode 0600``.
        is_private: they admit only the owner and the machine's administrators.
        is_open_to_all: all users of the machine can open it.
        others: who else can open it, if anyone.
        remedy: the command that makes it private.
    """

    permissions: str
    is_private: bool
    is_open_to_all: bool
    others: str | None
    remedy: str


class Supervised(NamedTuple):
    """A child process, and the function that gives it a SIGTERM. Call that in the thread that started it."""

    process: Popen[bytes]
    ask_to_stop: Callable[[], None]


class System(Protocol):
    """An operating system.

    Attributes:
        OPEN_FILES_TOOL: the program that shows who has a file open, as advice names it.
        NEEDS_REUSEADDR: without ``SO_REUSEADDR``, a server cannot listen again right after a restart.
        CAN_WAIT_FOR_LOCKS: SQLite may ask the system to wait for a lock, instead of trying it again and again.
        FILES_MAY_BE_BUSY: an operation on a file can fail only because another program is looking at it.
        STOPPED_EXIT_CODES: of a subprocess that got the signal that also stops its parent.
    """

    OPEN_FILES_TOOL: str
    NEEDS_REUSEADDR: bool
    CAN_WAIT_FOR_LOCKS: bool
    FILES_MAY_BE_BUSY: bool
    STOPPED_EXIT_CODES: tuple[int, ...]

    # ------------------------------------------------------------------ users and permissions

    def user_name(self) -> str:
        """Return the name of the account that this process runs as, whatever the environment says."""

    def why_untrusted(self, place: Path) -> str | None:
        """Return why another user may have written a file or folder; None if there is no reason to think so."""

    def access_to(self, file: Path) -> Access:
        """Return who can open a file."""

    def create_private_file(self, file: Path) -> None:
        """Create a file that only this user can open. Raise `FileExistsError` if the name is taken."""

    def create_private_folder(self, folder: Path) -> None:
        """Create a folder that only this user can enter. Raise `FileExistsError` if the name is taken."""

    def share_like(self, original: Path, copy: Path) -> None:
        """Open a private copy to those who can use its original, as far as that is possible."""

    def protect_like(self, database: Path, companions: Sequence[Path]) -> None:
        """Keep the files that SQLite has created beside a private database private too."""

    # ------------------------------------------------------------------ files

    def path_in_url(self, text: str) -> str:
        """Return the path that the part of a URL after its scheme names."""

    def filesystem_of(self, path: Path) -> str | None:
        """Return the type of the file system that holds a path; None if the system does not say."""

    def is_device_name(self, name: str) -> bool:
        """Return whether a file name means a device in every folder."""

    def has_record_lock(self, file: Path) -> bool:
        """Return whether another process has a POSIX lock on a file."""

    def sync_folder(self, folder: Path) -> None:
        """Make the names in a folder survive a power cut, which syncing its files does not."""

    # ------------------------------------------------------------------ this process

    def finer_clock(self) -> Callable[[], int] | None:
        """Return a replacement for `time.time_ns`, if that is too coarse to tell which event came first."""

    def descriptor_limit(self) -> int | None:
        """Return how many files and sockets this process can have open; None if there is no limit."""

    def raise_descriptor_limit(self, wanted: int) -> None:
        """Raise that limit as far as the system allows, up to `wanted`."""

    def start_supervised(self, command: Sequence[str], environment: Mapping[str, str]) -> Supervised:
        """Start a process that shares our terminal, and that calls `heed_supervisor`."""

    def heed_supervisor(self) -> None:
        """In a process of `start_supervised`, let `ask_to_stop` reach us."""

    def silence_signal_wakeups(self) -> None:
        """Turn off the warning about a failed write to the event loop's wake-up socket, where that loses no signal.

        Call it on the main thread, while the loop runs.
        """

    def replace_process(self, command: Sequence[str], environment: Mapping[str, str]) -> NoReturn:
        """Execute another program instead of this one, for whoever waits for this process."""

    # ------------------------------------------------------------------ the terminal

    def quote(self, argument: str) -> str:
        """Return an argument as people type it into the system's shell."""

    def read_input(self, descriptor: int) -> Awaitable[bytes]:
        """Read what the user types next, as UTF-8; nothing at the end of the input. This can be cancelled."""

    def discard_input(self) -> None:
        """Discard what the user has typed so far."""

    def is_background_job(self, descriptor: int) -> bool:
        """Return whether another job of the shell has this terminal in the foreground."""

    def hides_typed_line(self, descriptor: int) -> bool:
        """Return whether a terminal reads a line without showing it, as for a password."""

    def can_write_at_once(self, descriptor: int) -> bool:
        """Return whether writing a line cannot wait for the reader of a pipe."""

    def is_broken_pipe(self, error: OSError) -> bool:
        """Return whether a write to a standard stream has failed because its reader is gone."""
