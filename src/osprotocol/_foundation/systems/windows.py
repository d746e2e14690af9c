"""Implements `System` for Windows. `interface.py` documents each function and constant.

The module itself is the implementation: callers reach it as `platform.system`. `posix.py` has the same functions, which
is why some are trivial here.

`win32.py` has the raw API calls. A *SID* is the id of an account or group, a *grant* is a SID with a bit mask of its
rights, and *SDDL* is the text form of permissions. Some choices here are for Wine, under which this code is tested.
"""

import asyncio
import codecs
import errno
import os
import re
import signal
import stat
import subprocess
import sys
import threading
import unicodedata
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import ExitStack, aclosing
from pathlib import Path
from typing import NoReturn

from osprotocol._foundation.systems import win32
from osprotocol._foundation.systems.interface import Access, Supervised

OPEN_FILES_TOOL = "Resource Monitor"
NEEDS_REUSEADDR = False
"""On Windows, that option would let a second server listen on the port of the first."""
CAN_WAIT_FOR_LOCKS = False
"""Wine never ends such a wait, so SQLite would report "database is locked" long after the lock was released. SQLite
polls on real Windows too, so that users run what was tested."""
FILES_MAY_BE_BUSY = True
"""A virus scanner opens each new file, and permissions may be unreadable while another process sets them."""
STOPPED_EXIT_CODES: tuple[int, ...] = (0xC000_013A,)
"""STATUS_CONTROL_C_EXIT."""

_SYSTEM, _ADMINISTRATORS = "S-1-5-18", "S-1-5-32-544"
_OWNER_ALIASES = ("S-1-3-0", "S-1-3-4")
"""The SIDs Creator Owner and Owner Rights, which stand for a file's owner."""
_ALL_USERS = re.compile(r"S-1-(1-0|2-[01]|5-4|5-11|5-113|5-32-54[56]|5-21-[\d-]+-513)")
"""Matches the SIDs of groups that include practically every user: Everyone, Local, Console Logon, Interactive,
Authenticated Users, Local account, Users, Guests and Domain Users."""
_WRITE_RIGHTS = 0x2 | 0x4 | 0x40 | 0x1_0000 | 0x4_0000 | 0x8_0000 | 0x1000_0000 | 0x4000_0000
"""To write, append, delete a child, delete, change permissions and take ownership; GENERIC_ALL and GENERIC_WRITE."""
_READ_RIGHTS = 0x1 | 0x8000_0000
"""To read data, and GENERIC_READ."""
_DEVICE = re.compile(r"(CON|CONIN\$|CONOUT\$|PRN|AUX|NUL|(COM|LPT)[1-9¹²³]) *(\..*)?", re.IGNORECASE)

_STOP_MUTEX_VARIABLE = "_OSP_STOP_MUTEX"
"""The environment variable that gives a supervised process the name of its stop mutex; see `start_supervised`."""
_PLAIN_ARGUMENT = re.compile(r"[\w./\\][\w./\\:=+-]*", re.ASCII)
_SINGLE_QUOTES = re.compile("['\u2018-\u201b]")
"""The characters that PowerShell treats as single quotes, which include the typographic ones."""
_KEYBOARD_POLL_S = 0.02
_END_OF_INPUT = ("\x1a", "\x04")
"""Ctrl-Z as on Windows, and Ctrl-D as in our manual."""

# ---------------------------------------------------------------------- users and permissions


def user_name() -> str:
    return win32.user_name()


def why_untrusted(place: Path) -> str | None:
    """Return why another user may have written a file or folder; None if there is no reason to think so."""
    owner, grants = win32.security_of(place.resolve())
    # `TOKEN_USER` is this process's user, and `TOKEN_OWNER` the default owner of its new files. They differ in an
    # elevated process, whose files belong to the group of administrators unless it names an owner as we do.
    if owner not in (win32.own_sid(win32.TOKEN_USER), win32.own_sid(win32.TOKEN_OWNER)):
        return f"{place} belongs to {win32.account_name(owner)}"
    if any(_ALL_USERS.fullmatch(sid) and rights & _WRITE_RIGHTS for sid, rights in grants):
        return f"all users can write to {place}"
    return None


def access_to(file: Path) -> Access:
    # A private folder does not protect an open file in it: by default, users may pass through any folder.
    others = _other_sids_with_access(file)
    names = ", ".join(map(win32.account_name, others))
    # These options of `icacls` drop the inherited permissions, and give this user full control.
    only_for_me = f"/inheritance:r /grant:r *{win32.own_sid(win32.TOKEN_USER)}:F"
    removals = "".join(f" /remove:g *{sid}" for sid in others)
    return Access(
        permissions=f"shared with {names}" if others else "not shared",
        is_private=not others,
        is_open_to_all=any(map(_ALL_USERS.fullmatch, others)),
        others="other accounts" if others else None,
        remedy=f"icacls {quote(str(file))} {only_for_me}{removals}",
    )


def _other_sids_with_access(file: Path) -> list[str]:
    """Return the SIDs that may read or write a file, apart from the owner's aliases and `_trusted_sids`."""
    grants = win32.security_of(file.resolve()).grants
    admitted = {sid for sid, rights in grants if rights & (_READ_RIGHTS | _WRITE_RIGHTS)}
    return sorted(admitted - {*_trusted_sids(), *_OWNER_ALIASES})


def _trusted_sids() -> tuple[str, ...]:
    """Return the SIDs that may open a private file, as in a user's profile: the user, the system and administrators."""
    return win32.own_sid(win32.TOKEN_USER), _SYSTEM, _ADMINISTRATORS


def _private_sddl(*, is_folder: bool = False) -> str:
    """Return the security descriptor of a private file or folder, in SDDL."""
    # "O:" sets the owner, "D:P" blocks inherited permissions, and "(A;;FA;;;SID)" allows full access. "OICI" makes a
    # folder pass an entry on to the files and folders created in it.
    inheritance = "OICI" if is_folder else ""
    grants = "".join(f"(A;{inheritance};FA;;;{sid})" for sid in _trusted_sids())
    return f"O:{win32.own_sid(win32.TOKEN_USER)}D:P{grants}"


def create_private_file(file: Path) -> None:
    win32.create_file(file, _private_sddl())


def create_private_folder(folder: Path) -> None:
    win32.create_folder(folder, _private_sddl(is_folder=True))


def share_like(original: Path, copy: Path) -> None:
    """Leave the copy private, because a database for development has only one user."""


def protect_like(database: Path, companions: Sequence[Path]) -> None:
    """If a database is private, make its `companions` private too: the files that SQLite creates beside it."""
    # The companions inherit their folder's permissions, and all users can write to a folder like C:\projects.
    if _other_sids_with_access(database):
        return
    for file in companions:
        if _other_sids_with_access(file):
            win32.set_permissions(file, _private_sddl())


# ---------------------------------------------------------------------- files


def path_in_url(text: str) -> str:
    """Return the path that the part of a URL after its scheme names."""
    without_empty_host = re.sub("^/{3,}", "/", text)  # two slashes begin the name of a share
    # "/C:/runs.db" becomes "C:/runs.db".
    return re.sub("^/+(?=[A-Za-z]:)", "", without_empty_host)


def filesystem_of(path: Path) -> str | None:
    return "a network drive" if win32.is_network_drive(path.resolve().anchor) else "local"


def is_device_name(name: str) -> bool:
    return _DEVICE.fullmatch(name) is not None


def has_record_lock(file: Path) -> bool:
    """Return False, because Windows has no POSIX locks."""
    return False


def sync_folder(folder: Path) -> None:
    """Do nothing: Windows documents no call for this, and SQLite makes none either."""


# ---------------------------------------------------------------------- this process


def descriptor_limit() -> int | None:
    """Return None, because sockets and SQLite's files are handles, of which a process can have millions."""
    return None


def raise_descriptor_limit(wanted: int) -> None:
    """Do nothing, because there is no limit."""


def start_supervised(command: Sequence[str], environment: Mapping[str, str]) -> Supervised:
    # Windows cannot send SIGTERM: `terminate` kills the child outright, and Ctrl-Break needs a console and would also
    # end the subprocesses of steps. Instead, the parent holds a mutex, and releases it to request a stop. A thread in
    # the child (`listen_for_stop`) waits for the mutex and then raises SIGTERM.
    mutex_name = f"osprotocol-stop-{os.getpid()}"
    with ExitStack() as cleanup:
        cleanup.callback(win32.release_mutex, win32.hold_mutex(mutex_name))
        process = subprocess.Popen(command, env={**environment, _STOP_MUTEX_VARIABLE: mutex_name})
        # The child has started, so keep the mutex. Calling this `close` releases it, which requests the stop.
        return Supervised(process, cleanup.pop_all().close)


def listen_for_stop() -> None:
    """In a child of `start_supervised`, start the thread that raises SIGTERM once the parent releases the mutex."""
    mutex_name = os.environ.pop(_STOP_MUTEX_VARIABLE)

    def wait_for_stop() -> None:
        win32.hold_mutex(mutex_name)
        signal.raise_signal(signal.SIGTERM)

    threading.Thread(target=wait_for_stop, name="osprotocol-supervisor", daemon=True).start()


def silence_signal_wakeups() -> None:
    # The loop's socket rejects a byte when it is full, and under Wine also while another thread sends one.
    # Either way the loop wakes, and the signal's handler runs.
    # The only way to read the current descriptor is to replace it.
    descriptor = signal.set_wakeup_fd(-1)
    signal.set_wakeup_fd(descriptor, warn_on_full_buffer=False)


def replace_process(command: Sequence[str], environment: Mapping[str, str]) -> NoReturn:
    # `execve` would return to the shell at once. Ctrl-C reaches the child too, which decides when to stop.
    signal.signal(signal.SIGINT, lambda *_: None)
    raise SystemExit(subprocess.call(command, env=environment))


# ---------------------------------------------------------------------- the terminal


def quote(argument: str) -> str:
    """Quote an argument for PowerShell."""
    if _PLAIN_ARGUMENT.fullmatch(argument):
        return argument
    doubled = _SINGLE_QUOTES.sub(r"\g<0>\g<0>", argument)
    return f"'{doubled}'"


async def read_input(descriptor: int) -> bytes:
    """Read the next typed line, as UTF-8; empty at the end of input. The wait can be cancelled."""
    # Read key by key, with our own line editing. The console's line input cannot be cancelled, so text typed for a
    # question that has been withdrawn would answer the next question.
    console, line = win32.handle_of(descriptor), ""
    if not win32.is_console(console):
        return b""  # NUL, which claims to be a terminal
    async with aclosing(_typed_characters(console)) as keys:
        while (key := await anext(keys)) not in ("\r", "\n"):
            if key in _END_OF_INPUT and not line:
                return b""
            line = _edit(line, key)
    _echo("\n")
    return f"{line}\n".encode()


async def _typed_characters(console: int) -> AsyncGenerator[str]:
    decoder = codecs.getincrementaldecoder("utf-16-le")("replace")  # an emoji comes as two keys
    while True:
        key = win32.read_key(console)
        if key is None:
            await asyncio.sleep(_KEYBOARD_POLL_S)
            continue
        for character in decoder.decode(key):
            yield character


def _edit(line: str, key: str) -> str:
    """Apply a key to the line being typed, echo its effect, and return the new line."""
    if key == "\b" and line:
        # Backspace: erase the last character, which takes two columns if it is wide, as in Chinese.
        columns = 2 if unicodedata.east_asian_width(line[-1]) in ("W", "F") else 1
        _echo("\b \b" * columns)
        return line[:-1]
    is_control = unicodedata.category(key) == "Cc" and key != "\t"
    if is_control:
        return line
    _echo(key)
    return line + key


def _echo(text: str) -> None:
    sys.stderr.write(text)
    sys.stderr.flush()


def discard_input() -> None:
    console = win32.handle_of(sys.stdin.fileno())
    if win32.is_console(console):
        win32.discard_keys(console)


def is_background_job(descriptor: int) -> bool:
    return False  # a console has no job control


def hides_typed_line(descriptor: int) -> bool:
    return False  # `getpass` reads single keys, and changes no mode of the console


def can_write_without_blocking(descriptor: int) -> bool:
    return not stat.S_ISFIFO(os.fstat(descriptor).st_mode)  # `select` takes only sockets


def is_broken_pipe(error: OSError) -> bool:
    return error.errno in (errno.EPIPE, errno.EINVAL)  # the C library has no better code for ERROR_NO_DATA
