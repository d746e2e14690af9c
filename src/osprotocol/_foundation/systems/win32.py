"""Bindings for the Windows API calls that Python does not wrap. Names in capitals follow Microsoft's.

The bindings use ctypes, so that a client of a server needs no compiled package. A failed call raises `OSError`. The
terms for permissions are those of Windows:

- A *SID* identifies a user or group, and is written like ``S-1-5-18``.
- An *ACL* is a file's list of permissions. Each entry (*ACE*) has a SID and a bit mask of rights.
- A *security descriptor* holds a file's owner and ACL. *SDDL* is its text form.

To bind another function, add it to `_SIGNATURES_BY_LIBRARY`. Call it with `_call` if it returns zero on failure, and
otherwise with `_function`. In a call, None is a null pointer, and ``byref(_DWORD())`` is an output that is not needed.
"""

import ctypes
from collections.abc import Iterator
from contextlib import contextmanager
from ctypes import byref, c_int, c_size_t, c_uint8, c_uint16, c_uint32, c_uint64, c_void_p, c_wchar_p
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple

_windows_ctypes: Any = ctypes  # for the names that it has only on Windows
_BOOL, _DWORD, _HANDLE, _POINTER, _TEXT = c_int, c_uint32, c_void_p, c_void_p, c_wchar_p
_SIGNATURES_BY_LIBRARY: dict[str, dict[str, tuple[Any, ...]]] = {
    "kernel32": {
        "CloseHandle": (_BOOL, _HANDLE),
        "CreateDirectoryW": (_BOOL, _TEXT, _POINTER),
        "CreateFileW": (_HANDLE, _TEXT, _DWORD, _DWORD, _POINTER, _DWORD, _DWORD, _HANDLE),
        "CreateMutexW": (_HANDLE, _POINTER, _BOOL, _TEXT),
        "FlushConsoleInputBuffer": (_BOOL, _HANDLE),
        "GetConsoleMode": (_BOOL, _HANDLE, _POINTER),
        "GetCurrentProcess": (_HANDLE,),
        "GetDriveTypeW": (_DWORD, _TEXT),
        "LocalFree": (_POINTER, _POINTER),
        "LockFileEx": (_BOOL, _HANDLE, _DWORD, _DWORD, _DWORD, _DWORD, _POINTER),
        "PeekConsoleInputW": (_BOOL, _HANDLE, _POINTER, _DWORD, _POINTER),
        "ReadConsoleInputW": (_BOOL, _HANDLE, _POINTER, _DWORD, _POINTER),
        "ReleaseMutex": (_BOOL, _HANDLE),
        "UnlockFileEx": (_BOOL, _HANDLE, _DWORD, _DWORD, _DWORD, _POINTER),
        "WaitForSingleObject": (_DWORD, _HANDLE, _DWORD),
    },
    "advapi32": {
        "ConvertSidToStringSidW": (_BOOL, _POINTER, _POINTER),
        "ConvertStringSecurityDescriptorToSecurityDescriptorW": (_BOOL, _TEXT, _DWORD, _POINTER, _POINTER),
        "ConvertStringSidToSidW": (_BOOL, _TEXT, _POINTER),
        "GetAce": (_BOOL, _POINTER, _DWORD, _POINTER),
        "GetNamedSecurityInfoW": (_DWORD, _TEXT, c_int, _DWORD, _POINTER, _POINTER, _POINTER, _POINTER, _POINTER),
        "GetTokenInformation": (_BOOL, _HANDLE, c_int, _POINTER, _DWORD, _POINTER),
        "GetUserNameW": (_BOOL, _TEXT, _POINTER),
        "LookupAccountSidW": (_BOOL, _TEXT, _POINTER, _TEXT, _POINTER, _TEXT, _POINTER, _POINTER),
        "OpenProcessToken": (_BOOL, _HANDLE, _DWORD, _POINTER),
        "SetFileSecurityW": (_BOOL, _TEXT, _DWORD, _POINTER),
    },
}
"""For each function, the type of its result followed by the types of its arguments."""

_NAME_CHARACTERS = 257
"""Enough for the name of an account or a domain, with its NUL."""


@cache
def _function(name: str) -> Any:
    """Load a function from its DLL and declare its signature. Unlike with `_call`, the caller checks for failure."""
    [library] = [library for library, signatures in _SIGNATURES_BY_LIBRARY.items() if name in signatures]
    # Not `ctypes.windll`, whose declarations the whole process shares.
    function = getattr(_windows_ctypes.WinDLL(library, use_last_error=True), name)
    function.restype, *function.argtypes = _SIGNATURES_BY_LIBRARY[library][name]
    return function


def _call(name: str, *arguments: object) -> Any:
    """Call a function that returns zero on failure, and raise `OSError` if it does."""
    if result := _function(name)(*arguments):
        return result
    raise _error(_windows_ctypes.get_last_error())


def _error(code: int, path: Path | None = None) -> OSError:
    error: OSError = _windows_ctypes.WinError(code)
    if path is not None:
        error.filename = str(path)
    return error


@contextmanager
def _allocated() -> Iterator[c_void_p]:
    """Yield a pointer for Windows to fill with memory that it allocates, and free that memory afterward."""
    pointer = c_void_p()
    try:
        yield pointer
    finally:
        _function("LocalFree")(pointer)


# ---------------------------------------------------------------------- locks

_LOCKFILE_FAIL_IMMEDIATELY, _LOCKFILE_EXCLUSIVE_LOCK = 1, 2
_ERROR_LOCK_VIOLATION, _ERROR_IO_PENDING = 33, 997
_INFINITE = _WAIT_FAILED = 0xFFFF_FFFF


class _Overlapped(ctypes.Structure):
    """An OVERLAPPED structure, used here only to pass the offset of a lock."""

    _fields_ = (("internal", c_size_t * 2), ("offset", c_uint64), ("event", _HANDLE))


def handle_of(descriptor: int) -> int:
    """Return the handle of an open file. It is closed with the descriptor."""
    return int(import_module("msvcrt").get_osfhandle(descriptor))


def lock_byte(file: int, offset: int, *, is_shared: bool = False) -> bool:
    """Lock a byte through a file's handle. Return False if another lock is in the way."""
    flags = _LOCKFILE_FAIL_IMMEDIATELY | (0 if is_shared else _LOCKFILE_EXCLUSIVE_LOCK)
    # The numbers are a reserved zero, then the low and high halves of the length: one byte.
    if _function("LockFileEx")(file, flags, 0, 1, 0, byref(_Overlapped(offset=offset))):
        return True
    if (code := _windows_ctypes.get_last_error()) not in (_ERROR_LOCK_VIOLATION, _ERROR_IO_PENDING):
        raise _error(code)
    return False


def unlock_byte(file: int, offset: int) -> None:
    """Release a lock taken by `lock_byte`."""
    # The numbers are as in `lock_byte`.
    _call("UnlockFileEx", file, 0, 1, 0, byref(_Overlapped(offset=offset)))


def is_byte_locked(file: int, offset: int) -> bool:
    """Return whether another handle has an exclusive lock on a byte. The only way to ask is to try a lock."""
    if not lock_byte(file, offset, is_shared=True):
        return True
    unlock_byte(file, offset)
    return False


def hold_mutex(name: str) -> int:
    """Wait until this thread owns the named mutex, and return its handle. Windows releases it if the thread ends."""
    # This opens the mutex if it exists. False leaves it unowned until the wait below.
    mutex: int = _call("CreateMutexW", None, False, name)
    if _function("WaitForSingleObject")(mutex, _INFINITE) == _WAIT_FAILED:
        raise _error(_windows_ctypes.get_last_error())
    return mutex


def release_mutex(mutex: int) -> None:
    """Release and close a mutex from `hold_mutex`. Call this in the thread that owns the mutex."""
    _call("ReleaseMutex", mutex)
    _call("CloseHandle", mutex)


# ---------------------------------------------------------------------- accounts

EVERYONE = "S-1-1-0"
TOKEN_USER, TOKEN_OWNER = 1, 4
_TOKEN_QUERY = 8
_TOKEN_POINTERS = 32
"""The size of the buffer in `own_sid`, in pointers: enough for either structure and its SID of up to 68 bytes."""


def user_name() -> str:
    """Return the name of this process's account, without its domain."""
    name = ctypes.create_unicode_buffer(_NAME_CHARACTERS)
    _call("GetUserNameW", name, byref(_DWORD(len(name))))
    return name.value


@cache
def own_sid(kind: int) -> str:
    """Return the SID of this process's user (for `TOKEN_USER`), or of the owner of its new files (`TOKEN_OWNER`)."""
    # An access token is Windows' record of the account under which a process runs.
    token, information = _HANDLE(), (c_size_t * _TOKEN_POINTERS)()
    _call("OpenProcessToken", _function("GetCurrentProcess")(), _TOKEN_QUERY, byref(token))
    try:
        _call("GetTokenInformation", token, kind, information, ctypes.sizeof(information), byref(_DWORD()))
    finally:
        _call("CloseHandle", token)
    # Both structures begin with a pointer to the SID.
    return _text_of_sid(information[0])


def account_name(sid: str) -> str:
    """Return the name of a user or group, or the SID itself if the name is unknown."""
    name, domain = ctypes.create_unicode_buffer(_NAME_CHARACTERS), ctypes.create_unicode_buffer(_NAME_CHARACTERS)
    name_size, domain_size = byref(_DWORD(len(name))), byref(_DWORD(len(domain)))
    with _allocated() as binary_sid:
        _call("ConvertStringSidToSidW", sid, byref(binary_sid))
        # None means this machine. The last argument receives the kind of account.
        is_known = _function("LookupAccountSidW")(
            None, binary_sid, name, name_size, domain, domain_size, byref(c_int())
        )
    return name.value if is_known else sid


def _text_of_sid(address: int) -> str:
    with _allocated() as text:
        _call("ConvertSidToStringSidW", address, byref(text))
        return ctypes.wstring_at(text)


# ---------------------------------------------------------------------- permissions

_FILE_ALL_ACCESS = 0x1F_01FF
_SE_FILE_OBJECT = _SDDL_REVISION_1 = _CREATE_NEW = 1
_OWNER_SECURITY_INFORMATION, _DACL_SECURITY_INFORMATION = 1, 4
_ACCESS_ALLOWED_ACE_TYPE, _ACCESS_ALLOWED_CALLBACK_ACE_TYPE = 0, 9
_GENERIC_WRITE, _FILE_ATTRIBUTE_NORMAL = 0x4000_0000, 0x80
_FILE_SHARE_ALL = 7
_INVALID_HANDLE_VALUE = c_void_p(-1).value


class _Acl(ctypes.Structure):
    _fields_ = (("revision", c_uint8), ("padding", c_uint8), ("size", c_uint16), ("count", c_uint16))


class _AllowedAce(ctypes.Structure):
    """An ACCESS_ALLOWED_ACE. The field `sid` marks only the beginning of the SID, whose length varies."""

    _fields_ = (("type", c_uint8), ("flags", c_uint8), ("size", c_uint16), ("mask", _DWORD), ("sid", _DWORD))


class _SecurityAttributes(ctypes.Structure):
    _fields_ = (("size", _DWORD), ("descriptor", _POINTER), ("inherits_handle", _BOOL))


class Security(NamedTuple):
    """The owner and permissions of a file.

    Attributes:
        `owner`: the owner's SID.
        `grants`: the SID and the mask of rights of each entry that allows access. Entries that deny are left out.
    """

    owner: str
    grants: list[tuple[str, int]]


def security_of(path: Path) -> Security:
    """Return the owner and permissions of a file or folder. Without any, as on FAT, it belongs to `EVERYONE`."""
    owner, acl = c_void_p(), c_void_p()
    wanted = _OWNER_SECURITY_INFORMATION | _DACL_SECURITY_INFORMATION
    with _allocated() as descriptor:
        # The outputs are the owner, group, ACL, audit list and descriptor. The owner and the ACL point into the
        # descriptor, so they must be read before it is freed.
        results = byref(owner), None, byref(acl), None, byref(descriptor)
        if code := _function("GetNamedSecurityInfoW")(str(path), _SE_FILE_OBJECT, wanted, *results):
            raise _error(code, path)
        return Security(
            owner=EVERYONE if owner.value is None else _text_of_sid(owner.value),
            grants=[(EVERYONE, _FILE_ALL_ACCESS)] if acl.value is None else list(_grants_in(acl.value)),
        )


def _grants_in(acl: int) -> Iterator[tuple[str, int]]:
    """Yield the SID and the mask of rights of each entry that allows access, in the ACL at the address `acl`."""
    for index in range(_Acl.from_address(acl).count):
        entry_pointer = ctypes.POINTER(_AllowedAce)()
        _call("GetAce", acl, index, byref(entry_pointer))
        entry = entry_pointer.contents
        if entry.type in (_ACCESS_ALLOWED_ACE_TYPE, _ACCESS_ALLOWED_CALLBACK_ACE_TYPE):
            yield _text_of_sid(ctypes.addressof(entry) + _AllowedAce.sid.offset), entry.mask


def set_permissions(path: Path, sddl: str) -> None:
    """Replace all permissions of a file, inherited ones too, with those of a security descriptor."""
    with _attributes_of(sddl) as attributes:
        # Its successor, SetNamedSecurityInfoW, always adds the folder's permissions under Wine.
        _call("SetFileSecurityW", str(path), _DACL_SECURITY_INFORMATION, attributes.descriptor)


def create_file(path: Path, sddl: str) -> None:
    """Create an empty file with the given permissions, so that it never has those inherited from its folder."""
    with _attributes_of(sddl) as attributes:
        file = _function("CreateFileW")(
            str(path), _GENERIC_WRITE, _FILE_SHARE_ALL, byref(attributes), _CREATE_NEW, _FILE_ATTRIBUTE_NORMAL, None
        )
        if file == _INVALID_HANDLE_VALUE:
            raise _error(_windows_ctypes.get_last_error(), path)
    _call("CloseHandle", file)


def create_folder(path: Path, sddl: str) -> None:
    """Create a folder with the given permissions, so that it never has those inherited from its parent."""
    with _attributes_of(sddl) as attributes:
        _call("CreateDirectoryW", str(path), byref(attributes))


@contextmanager
def _attributes_of(sddl: str) -> Iterator[_SecurityAttributes]:
    """Yield a SECURITY_ATTRIBUTES structure for a security descriptor in SDDL."""
    with _allocated() as descriptor:
        _call("ConvertStringSecurityDescriptorToSecurityDescriptorW", sddl, _SDDL_REVISION_1, byref(descriptor), None)
        yield _SecurityAttributes(ctypes.sizeof(_SecurityAttributes), descriptor, False)


# ---------------------------------------------------------------------- drives

_DRIVE_REMOTE = 4


def is_network_drive(root: str) -> bool:
    """Return whether a drive or share is on another machine. `root` ends with a backslash."""
    return bool(_function("GetDriveTypeW")(root) == _DRIVE_REMOTE)


# ---------------------------------------------------------------------- the console

_KEY_EVENT, _VK_MENU = 1, 0x12


class _KeyRecord(ctypes.Structure):
    """An INPUT_RECORD, laid out for a key event. The other kinds of event are no larger, so they fit too."""

    _fields_ = (
        ("type", c_uint16),
        ("is_down", _BOOL),
        ("repeats", c_uint16),
        ("virtual_key", c_uint16),
        ("scan_code", c_uint16),
        ("character", c_uint16),
        ("modifiers", _DWORD),
    )


def is_console(handle: int) -> bool:
    """Return whether a handle is a console's."""
    return bool(_function("GetConsoleMode")(handle, byref(_DWORD())))


def read_key(console: int) -> bytes | None:
    """Return the next UTF-16 code units that were typed, without waiting; None if there are none."""
    record = _KeyRecord()
    while _has_event(console):
        # Take one event. `_VK_MENU` below is the Alt key.
        _call("ReadConsoleInputW", console, byref(record), 1, byref(_DWORD()))
        # A character that the keyboard lacks comes with the release of Alt, also when it is pasted.
        is_typed = record.type == _KEY_EVENT and (record.is_down or record.virtual_key == _VK_MENU)
        if is_typed and record.character:
            return bytes(record.character.to_bytes(2, "little") * record.repeats)
    return None


def _has_event(console: int) -> bool:
    # GetNumberOfConsoleInputEvents would be simpler, but under Wine it misses input from a Unix terminal.
    event_count = _DWORD()
    _call("PeekConsoleInputW", console, byref(_KeyRecord()), 1, byref(event_count))
    return event_count.value > 0


def discard_keys(console: int) -> None:
    """Discard what was typed, and not yet read."""
    _call("FlushConsoleInputBuffer", console)
