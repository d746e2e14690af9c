"""Implements `System` for Linux and macOS. `interface.py` documents each function and constant.

The module itself is the implementation: callers reach it as `platform.system`. `windows.py` has the same functions,
which is why some are trivial here.

This file must be importable on Windows too, so modules that Windows lacks are imported inside functions, as are those
that are slow to load.
"""

import contextlib
import logging
import os
import re
import select
import shlex
import signal
import stat
import sys
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import NoReturn
lazy import asyncio
lazy import subprocess

from osprotocol._foundation.systems.interface import Access, Supervised

OPEN_FILES_TOOL = "'lsof'"
NEEDS_REUSEADDR = True
"""A server needs ``SO_REUSEADDR`` to listen again right after a restart."""
CAN_WAIT_FOR_LOCKS = True
"""SQLite may block in the system until a lock is free, instead of polling."""
FILES_MAY_BE_BUSY = False
STOPPED_EXIT_CODES: tuple[int, ...] = (-signal.SIGTERM, 128 + signal.SIGTERM)
"""Python reports a signal as its negative number. A shell whose command was terminated exits with 128 plus the
number."""

_OPEN_MAX = 10_240
"""The highest limit on open files that macOS accepts, even when it reports that there is no hard limit."""
_MOUNT_TIMEOUT_S = 5
_READ_BYTES = 4_096

_log = logging.getLogger("osprotocol")

# ---------------------------------------------------------------------- users and permissions


def user_name() -> str:
    return name_of_user(os.getuid())


def name_of_user(uid: int) -> str:
    """Return the name of a user of this machine, or the uid as text if the user has no name."""
    import pwd

    try:
        return pwd.getpwuid(uid).pw_name
    except KeyError:
        return str(uid)


def why_untrusted(place: Path) -> str | None:
    """Return why another user may have written a file or folder; None if there is no reason to think so."""
    trusted_uids = {os.geteuid()}
    if os.geteuid() == 0:
        # The person who ran sudo controls what root does here anyway, so trust that person's files too. Git has done
        # the same since CVE-2022-24765.
        with contextlib.suppress(ValueError):
            trusted_uids.add(int(os.environ.get("SUDO_UID", "")))
    status = place.stat()
    if status.st_uid not in trusted_uids:
        return f"{place} belongs to {name_of_user(status.st_uid)}"
    if status.st_mode & stat.S_IWOTH:
        return f"all users can write to {place}"
    return None


def access_to(file: Path) -> Access:
    mode, folder_mode = stat.S_IMODE(file.stat().st_mode), file.resolve().parent.stat().st_mode
    # To open a file, a user also needs the execute permission on its folder.
    is_open_to_group = mode & stat.S_IRWXG and folder_mode & stat.S_IXGRP
    return Access(
        permissions=f"mode {mode:04o}",
        is_private=not mode & (stat.S_IRWXG | stat.S_IRWXO),
        is_open_to_all=bool(mode & stat.S_IRWXO and folder_mode & stat.S_IXOTH),
        others="users of its group" if is_open_to_group else None,
        remedy=f"chmod 600 {quote(str(file))}",
    )


def create_private_file(file: Path) -> None:
    file.touch(mode=0o600, exist_ok=False)


def create_private_folder(folder: Path) -> None:
    folder.mkdir(mode=0o700)


def share_like(original: Path, copy: Path) -> None:
    """Give a private copy the owner, group and mode of its original, as far as this user may."""
    status = original.stat()
    mode = stat.S_IMODE(status.st_mode)
    try:
        # Only root may change the owner; -1 leaves it unchanged.
        os.chown(copy, status.st_uid if os.geteuid() == 0 else -1, status.st_gid)
    except PermissionError:
        mode &= ~stat.S_IRWXG  # the copy has another group, which must not get the original group's rights
    copy.chmod(mode)


def protect_like(database: Path, companions: Sequence[Path]) -> None:
    """Do nothing, because SQLite creates the companion files with the database's mode."""


# ---------------------------------------------------------------------- files


def path_in_url(text: str) -> str:
    """Return the text unchanged, because only Windows has drive letters to handle."""
    return text


def filesystem_of(path: Path) -> str | None:
    """Return the type of the file system that holds a path, such as ``nfs``; None if it is unknown."""
    real_path = os.path.realpath(path)
    mounts = _linux_mounts() if sys.platform == "linux" else _bsd_mounts(os.stat(real_path).st_dev)
    # The deepest mount that contains the path wins. Of several mounts on one folder, the last hides the others.
    longest_prefix, kind = "", None
    for mount, mount_kind in mounts:
        prefix = mount.rstrip("/") + "/"
        if (real_path + "/").startswith(prefix) and len(prefix) >= len(longest_prefix):
            longest_prefix, kind = prefix, mount_kind
    return kind


def _linux_mounts() -> list[tuple[str, str]]:
    """Return the folder and the type of each mount."""
    try:
        lines = Path("/proc/self/mountinfo").read_text(encoding="utf-8").splitlines()
    except OSError:
        return []
    # Before " - ", the fifth field is the folder, with spaces escaped in octal. After it, the first is the type.
    halves = [line.split(" - ", 1) for line in lines if " - " in line]
    return [(mount.split()[4].replace("\\040", " "), source.split()[0]) for mount, source in halves]


@cache
def _bsd_mounts(device: int) -> list[tuple[str, str]]:
    """Return the folder and the type of each mount, from the output of the `mount` program.

    `device` serves only as the cache key, so that the program runs again only for a device not seen before.
    """
    try:
        output = subprocess.run(["/sbin/mount"], capture_output=True, check=True, timeout=_MOUNT_TIMEOUT_S).stdout
    except (OSError, subprocess.SubprocessError) as error:  # any unreachable share can hold it up
        _log.warning("cannot tell whether the database is on a local disk, as it must be: %s", error)
        return []
    # Each line is SOURCE on FOLDER (TYPE) or SOURCE on FOLDER (TYPE, OPTIONS). The folder may have parentheses too.
    return re.findall(r"^.*? on (/.*) \(([^,()\n]+)[^(\n]*\)$", os.fsdecode(output), re.MULTILINE)


def is_device_name(name: str) -> bool:
    """Return False, because only Windows reserves file names such as ``NUL``."""
    return False


def has_record_lock(file: Path) -> bool:
    """Return whether another process has a POSIX lock on a file."""
    import fcntl

    with file.open("r+b") as opened:
        try:
            # Test by taking the lock without waiting. Closing the file releases it.
            fcntl.lockf(opened, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            return True
    return False


def sync_folder(folder: Path) -> None:
    with contextlib.suppress(OSError):  # some file systems cannot sync a folder; SQLite ignores that too
        descriptor = os.open(folder, os.O_RDONLY | os.O_CLOEXEC)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


# ---------------------------------------------------------------------- this process


def descriptor_limit() -> int | None:
    import resource

    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return None if soft == resource.RLIM_INFINITY else soft


def raise_descriptor_limit(wanted: int) -> None:
    import resource

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    allowed = wanted if hard == resource.RLIM_INFINITY else min(hard, wanted)
    # Try the wanted limit first, and then the lower limit that macOS accepts.
    for limit in (allowed, min(allowed, _OPEN_MAX)):
        if soft == resource.RLIM_INFINITY or soft >= limit:
            return
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (limit, hard))
            return
    _log.info("could not raise the limit of %d open files", soft)


def start_supervised(command: Sequence[str], environment: Mapping[str, str]) -> Supervised:
    process = subprocess.Popen(command, env=environment)
    return Supervised(process, process.terminate)


def listen_for_stop() -> None:
    """Do nothing, because the parent sends a real signal."""


def silence_signal_wakeups() -> None:
    """Keep the warning: asyncio receives its signals through this socket, so a failed write loses one."""


def replace_process(command: Sequence[str], environment: Mapping[str, str]) -> NoReturn:
    os.execve(command[0], list(command), environment)


# ---------------------------------------------------------------------- the terminal


def quote(argument: str) -> str:
    return shlex.quote(argument)


async def read_input(descriptor: int) -> bytes:
    loop, is_ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(descriptor, is_ready.set)
    try:
        await is_ready.wait()
    finally:
        loop.remove_reader(descriptor)
    return os.read(descriptor, _READ_BYTES)


def discard_input() -> None:
    import termios

    with contextlib.suppress(termios.error):
        termios.tcflush(sys.stdin.fileno(), termios.TCIFLUSH)


def is_background_job(descriptor: int) -> bool:
    try:
        return os.tcgetpgrp(descriptor) != os.getpgrp()
    except OSError:  # it is not the controlling terminal of this process, so it has no jobs
        return False


def hides_typed_line(descriptor: int) -> bool:
    import termios

    try:
        # Item 3 has the local modes. A password prompt leaves line input (ICANON) on, and turns ECHO off.
        modes = termios.tcgetattr(descriptor)[3]
    except termios.error:
        return False
    return bool(modes & termios.ICANON) and not modes & termios.ECHO


def can_write_without_blocking(descriptor: int) -> bool:
    return bool(select.select([], [descriptor], [], 0)[1])


def is_broken_pipe(error: OSError) -> bool:
    return isinstance(error, BrokenPipeError)
