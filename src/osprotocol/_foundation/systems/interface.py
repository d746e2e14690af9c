"""The operations that differ between operating systems.

The modules `posix.py` and `windows.py` each implement the protocol `System` with module-level functions and constants.
Callers use `platform.system`, which is the right module for this machine.
"""

from typing import TYPE_CHECKING, NamedTuple, NoReturn, Protocol

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable, Mapping, Sequence
    from pathlib import Path
    from subprocess import Popen


class Access(NamedTuple):
    """A summary of who can open a file, for warnings about its permissions.

    Attributes:
        `permissions`: the permissions in the system's usual wording, such as ``mode 0600``.
        `is_private`: whether only the owner and the machine's administrators have access.
        `is_open_to_all`: whether all users of the machine can open the file.
        `others`: a phrase for who else has access, such as "users of its group"; None if there is nobody to name.
        `remedy`: the shell command that makes the file private.
    """

    permissions: str
    is_private: bool
    is_open_to_all: bool
    others: str | None
    remedy: str


class Supervised(NamedTuple):
    """A child process, and a function that sends it SIGTERM. Call that in the thread that started the child."""

    process: Popen[bytes]
    ask_to_stop: Callable[[], None]


class System(Protocol):
    """The functions and constants that each operating system's module provides.

    Attributes:
        OPEN_FILES_TOOL: the program that shows who has a file open, as error messages name it.
        NEEDS_REUSEADDR: whether a server needs ``SO_REUSEADDR`` to listen again right after a restart.
        CAN_WAIT_FOR_LOCKS: whether SQLite may block in the system until a lock is free, instead of polling.
        FILES_MAY_BE_BUSY: whether a file operation can fail merely because another program has the file open.
        STOPPED_EXIT_CODES: the exit codes of a subprocess that was ended by the signal that also stops its parent.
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
        """Return who can open a file, and how to make the file private."""

    def create_private_file(self, file: Path) -> None:
        """Create a file that only this user can open. Raise `FileExistsError` if the name is taken."""

    def create_private_folder(self, folder: Path) -> None:
        """Create a folder that only this user can enter. Raise `FileExistsError` if the name is taken."""

    def share_like(self, original: Path, copy: Path) -> None:
        """Give a private copy the access rights of its original, as far as that is possible."""

    def protect_like(self, database: Path, companions: Sequence[Path]) -> None:
        """If a database is private, make its `companions` private too: the files that SQLite creates beside it."""

    # ------------------------------------------------------------------ files

    def path_in_url(self, text: str) -> str:
        """Return the path that the part of a URL after its scheme names."""

    def filesystem_of(self, path: Path) -> str | None:
        """Return the type of the file system that holds a path; None if the system does not say."""

    def is_device_name(self, name: str) -> bool:
        """Return whether a file name is reserved for a device in every folder, as ``NUL`` is on Windows."""

    def has_record_lock(self, file: Path) -> bool:
        """Return whether another process has a POSIX lock on a file."""

    def sync_folder(self, folder: Path) -> None:
        """Flush a folder's entries to disk. Syncing a file does not make its name survive a power cut."""

    # ------------------------------------------------------------------ this process

    def descriptor_limit(self) -> int | None:
        """Return how many files and sockets this process can have open; None if there is no limit."""

    def raise_descriptor_limit(self, wanted: int) -> None:
        """Raise the limit on open files as far as the system allows, up to `wanted`."""

    def start_supervised(self, command: Sequence[str], environment: Mapping[str, str]) -> Supervised:
        """Start a child process that shares our terminal and can be stopped gracefully, as `cli/reload.py` needs.

        The child must call `listen_for_stop`.
        """

    def listen_for_stop(self) -> None:
        """In a child of `start_supervised`, arrange to receive SIGTERM when the parent calls `ask_to_stop`."""

    def silence_signal_wakeups(self) -> None:
        """Turn off the warning about a failed write to the event loop's wake-up socket, where that loses no signal.

        Call it on the main thread, while the loop runs.
        """

    def replace_process(self, command: Sequence[str], environment: Mapping[str, str]) -> NoReturn:
        """Replace this program with another, like `os.execve`. A parent that waits gets the new program's exit code."""

    # ------------------------------------------------------------------ the terminal

    def quote(self, argument: str) -> str:
        """Return an argument as people type it into the system's shell."""

    def read_input(self, descriptor: int) -> Awaitable[bytes]:
        """Read what the user types next, as UTF-8; empty at the end of input. The wait can be cancelled."""

    def discard_input(self) -> None:
        """Discard what the user has typed so far."""

    def is_background_job(self, descriptor: int) -> bool:
        """Return whether another job of the shell has this terminal in the foreground."""

    def hides_typed_line(self, descriptor: int) -> bool:
        """Return whether a terminal reads a line without showing it, as for a password."""

    def can_write_without_blocking(self, descriptor: int) -> bool:
        """Return whether a line can be written without blocking on a full pipe."""

    def is_broken_pipe(self, error: OSError) -> bool:
        """Return whether a write to a standard stream has failed because its reader is gone."""
