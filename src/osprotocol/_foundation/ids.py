"""Run ids and deterministic randomness. The only place, with `clock`, that reads the operating system's randomness."""

from __future__ import annotations

import hashlib
import random
import re
from typing import TYPE_CHECKING

from osprotocol._foundation import limits
from osprotocol.errors import InvalidNameError, InvalidOptionError

if TYPE_CHECKING:
    from uuid import UUID

_ALPHABET = "0123456789abcdefghjkmnpqrstvwxyz"
_TIME_CHARACTERS = 9
_RANDOM_CHARACTERS = 11
RUN_ID_CHARACTERS = _TIME_CHARACTERS + _RANDOM_CHARACTERS
_SHORT_CHARACTERS = 10
_SHORT_ID = re.compile(rf"(?:…|\.\.\.)?([{_ALPHABET}]{{{_SHORT_CHARACTERS},{RUN_ID_CHARACTERS - 1}}})")
_ID_PATTERN = re.compile(r"[a-z0-9][a-z0-9_-]*\Z")
_NAME_PATTERN = re.compile(r"[A-Za-z0-9_<][A-Za-z0-9_.:<>\-]*\Z")


_LETTERS = bytes(ord(_ALPHABET[byte % 32]) for byte in range(256))
_PAIRS = [first + second for first in _ALPHABET for second in _ALPHABET]


def _base32(number: int, characters: int) -> str:
    pairs = [_PAIRS[number >> shift & 1_023] for shift in range(10 * ((characters - 1) // 2), -1, -10)]
    return "".join(pairs)[-characters:]


class Ids:
    """Makes ids that sort by the time they were made and can be shortened to their first characters.

    Args:
        seed: makes the random part reproducible, for tests; without it the operating system's randomness is used.
    """

    def __init__(self, seed: int | None = None) -> None:
        self._random = random.SystemRandom() if seed is None else random.Random(seed)
        self._millisecond = -1
        self._time = self._letters = ""
        self._pool = 0
        self._pool_bits = 0

    def bits(self, count: int) -> int:
        """That many random bits; drawn from a pool so that one id does not cost one system call."""
        if self._pool_bits < count:
            self._pool = self._random.getrandbits(4_096)
            self._pool_bits = 4_096
        self._pool_bits -= count
        value = self._pool & ((1 << count) - 1)
        self._pool >>= count
        return value

    def fraction(self) -> float:
        """A random number from 0 up to, not including, 1."""
        return self.bits(53) / (1 << 53)

    def secret(self) -> str:
        """256 random bits as 52 characters: what only its holder may know."""
        return _base32(self.bits(256), 52)

    def token_id(self) -> str:
        """The id of a token, which is no secret: 12 characters."""
        return _base32(self.bits(60), 12)

    def run_id(self, now: int) -> str:
        """A new run id: 20 characters, the first nine the time in milliseconds."""
        now //= 1_000
        if now != self._millisecond:
            self._millisecond, self._time = now, _base32(now, _TIME_CHARACTERS)
        if len(self._letters) < _RANDOM_CHARACTERS:
            self._letters = self._random.randbytes(1_024).translate(_LETTERS).decode()
        letters, self._letters = self._letters[:_RANDOM_CHARACTERS], self._letters[_RANDOM_CHARACTERS:]
        return self._time + letters


def random_uuid() -> str:
    """An id that no other pass or process has, also under a seed."""
    from uuid import uuid4  # slow to import, since it loads `platform`

    return str(uuid4())


def derived_id(*parts: str) -> str:
    """The id that these parts always give: for idempotency keys and child runs."""
    digest = hashlib.sha256("\x00".join(parts).encode()).digest()
    return _base32(int.from_bytes(digest[:13], "big"), RUN_ID_CHARACTERS)


def derived_uuid(seed: str, position: str) -> UUID:
    """The version 4 UUID that a run's seed gives at a position of its code."""
    from uuid import UUID

    digest = hashlib.sha256(f"uuid\x00{seed}\x00{position}".encode()).digest()
    return UUID(bytes=digest[:16], version=4)


def derived_fraction(seed: str, position: str) -> float:
    """The number from 0 up to, not including, 1 that a run's seed gives at a position of its code."""
    digest = hashlib.sha256(f"random\x00{seed}\x00{position}".encode()).digest()
    return (int.from_bytes(digest[:8], "big") >> 11) / (1 << 53)


def typed_id(value: str) -> str:
    """The id that somebody means who types it in any letter case. What is no id is left for the lookup to reject."""
    is_plain = isinstance(value, str) and (value.isascii() or value.removeprefix("…").isascii())  # type: ignore[redundant-expr]
    return value.lower() if is_plain else value


def short_id(run_id: str) -> str:
    """Return a run's id as the console shows it: its end, where runs of the same moment differ."""
    return run_id if len(run_id) <= _SHORT_CHARACTERS else f"…{run_id[-_SHORT_CHARACTERS:]}"


def id_ending(text: str) -> str | None:
    """Return the end of a run id that a text may be: a `short_id` or more, with or without its dots."""
    found = _SHORT_ID.fullmatch(text)
    return found[1] if found else None


def check_run_reference(value: str) -> str:
    """Return a run id, its beginning or a short id, as a lookup takes it.

    Raises:
        InvalidNameError: it is none of them.
    """
    typed = typed_id(value)
    return typed if id_ending(typed) else check_id(typed)


def check_id(value: str, what: str = "run id") -> str:
    """The id itself, if it is one.

    Raises:
        InvalidNameError: empty, too long, or with characters that no id has.
    """
    return _check(value, what, limits.ID_CHARACTERS, _ID_PATTERN, "lower-case letters, digits, '-' and '_'")


def check_name(value: str, what: str) -> str:
    """The name of a workflow or step itself, if it is one.

    Raises:
        InvalidNameError: empty, too long, or with characters outside ASCII letters, digits and ``_ . : -``.
    """
    return _check(value, what, limits.NAME_CHARACTERS, _NAME_PATTERN, "ASCII letters, digits and _ . : -")


def check_queue(name: str, option: str) -> str:
    """Return the name of a queue.

    Raises:
        InvalidOptionError: it is not a name.
    """
    try:
        return check_name(name, "queue name")
    except InvalidNameError as error:
        raise InvalidOptionError(option, str(error)) from None


def _check(value: object, what: str, characters: int, pattern: re.Pattern[str], allowed: str) -> str:
    if not isinstance(value, str):
        raise InvalidNameError(what, repr(value)[:60], "it is not text")
    if not value:
        raise InvalidNameError(what, value, "it is empty")
    if len(value) > characters:
        raise InvalidNameError(what, value[:40] + "…", f"{len(value)} characters are over the limit of {characters}")
    if not pattern.match(value):
        raise InvalidNameError(what, value, f"only {allowed} are allowed")
    return value
