"""Generates and validates run ids and names, and derives repeatable random values from a run's seed.

Ids use Crockford's base 32 in lower case, so each character holds five bits. The `derived_` functions must return the
same values in every release, because a replay computes them again. Apart from `clock.py`, only this module may use the
operating system's randomness.
"""

import hashlib
import random
import re
lazy from uuid import UUID, uuid4

from osprotocol._foundation import limits
from osprotocol.errors import InvalidNameError, InvalidOptionError

_ALPHABET = "0123456789abcdefghjkmnpqrstvwxyz"
_TIME_CHARACTERS = 9
_RANDOM_CHARACTERS = 11
RUN_ID_CHARACTERS = _TIME_CHARACTERS + _RANDOM_CHARACTERS
_SHORT_CHARACTERS = 10
_SHORT_ID = re.compile(rf"(?:…|\.\.\.)?([{_ALPHABET}]{{{_SHORT_CHARACTERS},{RUN_ID_CHARACTERS - 1}}})")
_ID_PATTERN = re.compile(r"[a-z0-9][a-z0-9_-]*\Z")
_NAME_PATTERN = re.compile(r"[A-Za-z0-9_<][A-Za-z0-9_.:<>\-]*\Z")


_LETTERS = bytes(ord(_ALPHABET[byte % 32]) for byte in range(256))
"""A table for `bytes.translate` that turns each random byte into a character of the alphabet."""
_PAIRS = [first + second for first in _ALPHABET for second in _ALPHABET]
"""The two characters for each 10-bit number, which lets `_base32` encode two characters per lookup."""


def _base32(number: int, characters: int) -> str:
    """Encode the lowest bits of a number as exactly `characters` characters, most significant first."""
    pairs = [_PAIRS[number >> shift & 1_023] for shift in range(10 * ((characters - 1) // 2), -1, -10)]
    return "".join(pairs)[-characters:]


class Ids:
    """Generates random values, and run ids that sort by creation time and can be abbreviated to a prefix.

    Args:
        seed: makes the random part reproducible, for tests; without it the operating system's randomness is used.
    """

    def __init__(self, seed: int | None = None) -> None:
        self._random = random.SystemRandom() if seed is None else random.Random(seed)
        # For speed, `run_id` caches the encoded time of the latest millisecond, and a supply of random characters.
        self._millisecond = -1
        self._time_prefix = self._spare_characters = ""
        self._pool = 0
        self._pool_bits = 0

    def bits(self, count: int) -> int:
        """Return an integer of `count` random bits, at most 4,096. A pool of bits saves a system call for each use."""
        if self._pool_bits < count:
            self._pool = self._random.getrandbits(4_096)
            self._pool_bits = 4_096
        self._pool_bits -= count
        value = self._pool & ((1 << count) - 1)
        self._pool >>= count
        return value

    def fraction(self) -> float:
        """Return a random number in the range [0, 1)."""
        return self.bits(53) / (1 << 53)

    def secret(self) -> str:
        """Return a new secret: 256 random bits as 52 characters."""
        return _base32(self.bits(256), 52)

    def token_id(self) -> str:
        """Return a new id for a token: 12 characters, which are not secret."""
        return _base32(self.bits(60), 12)

    def run_id(self, now: int) -> str:
        """Return a new run id: 9 characters for the millisecond of `now` (in microseconds), then 11 random ones."""
        now //= 1_000
        if now != self._millisecond:
            self._millisecond, self._time_prefix = now, _base32(now, _TIME_CHARACTERS)
        if len(self._spare_characters) < _RANDOM_CHARACTERS:
            self._spare_characters = self._random.randbytes(1_024).translate(_LETTERS).decode()
        letters, self._spare_characters = (
            self._spare_characters[:_RANDOM_CHARACTERS],
            self._spare_characters[_RANDOM_CHARACTERS:],
        )
        return self._time_prefix + letters


def random_uuid() -> str:
    """Return a UUID that is unique across passes and processes, even in a test that seeds `Ids`."""
    return str(uuid4())


def derived_id(*parts: str) -> str:
    """Return an id that depends only on `parts`, for idempotency keys and child runs."""
    digest = hashlib.sha256("\x00".join(parts).encode()).digest()
    return _base32(int.from_bytes(digest[:13], "big"), RUN_ID_CHARACTERS)


def derived_uuid(seed: str, position: str) -> UUID:
    """Return the version 4 UUID that is determined by a run's seed and an operation's position."""
    digest = hashlib.sha256(f"uuid\x00{seed}\x00{position}".encode()).digest()
    return UUID(bytes=digest[:16], version=4)


def derived_fraction(seed: str, position: str) -> float:
    """Return the number in the range [0, 1) that is determined by a run's seed and an operation's position."""
    digest = hashlib.sha256(f"random\x00{seed}\x00{position}".encode()).digest()
    # Keep 53 of the 64 bits, which is as many as a float holds exactly.
    return (int.from_bytes(digest[:8], "big") >> 11) / (1 << 53)


def normalize_id(value: str) -> str:
    """Return an id that a person has typed, in lower case.

    A value that is not ASCII text, apart from the ellipsis of a `short_id`, is returned unchanged for the lookup to
    reject.
    """
    is_plain = isinstance(value, str) and (value.isascii() or value.removeprefix("…").isascii())  # type: ignore[redundant-expr]
    return value.lower() if is_plain else value


def short_id(run_id: str) -> str:
    """Abbreviate a run id for the console. This keeps the end, since runs that start together share the beginning."""
    return run_id if len(run_id) <= _SHORT_CHARACTERS else f"…{run_id[-_SHORT_CHARACTERS:]}"


def parse_id_suffix(text: str) -> str | None:
    """Return the suffix of a run id that a text could be, or None if it cannot be one.

    A suffix is at least as long as a `short_id` and shorter than a whole id. Leading dots are optional, and removed.
    """
    match = _SHORT_ID.fullmatch(text)
    return match[1] if match else None


def check_run_reference(value: str) -> str:
    """Validate a run id, a prefix of one or a `short_id`, and return it in lower case for a lookup.

    Raises:
        InvalidNameError: the value is none of these.
    """
    typed = normalize_id(value)
    return typed if parse_id_suffix(typed) else check_id(typed)


def check_id(value: str, what: str = "run id") -> str:
    """Validate an id and return it. `what` names the id in the error.

    Raises:
        InvalidNameError: empty, too long, or with characters that no id has.
    """
    return _check(value, what, limits.ID_CHARACTERS, _ID_PATTERN, "lower-case letters, digits, '-' and '_'")


def check_name(value: str, what: str) -> str:
    """Validate a name, such as a workflow's or a step's, and return it. `what` names it in the error.

    Raises:
        InvalidNameError: empty, too long, or with characters outside ASCII letters, digits and ``_ . : -``.
    """
    return _check(value, what, limits.NAME_CHARACTERS, _NAME_PATTERN, "ASCII letters, digits and _ . : -")


def check_queue(name: str, option: str) -> str:
    """Validate the name of a queue and return it.

    Raises:
        InvalidOptionError: the name is invalid. The error refers to `option`.
    """
    try:
        return check_name(name, "queue name")
    except InvalidNameError as error:
        raise InvalidOptionError(option, str(error)) from None


def _check(value: object, what: str, max_characters: int, pattern: re.Pattern[str], allowed_description: str) -> str:
    if not isinstance(value, str):
        raise InvalidNameError(what, repr(value)[:60], "it is not text")
    if not value:
        raise InvalidNameError(what, value, "it is empty")
    if len(value) > max_characters:
        raise InvalidNameError(
            what, value[:40] + "…", f"{len(value)} characters are over the limit of {max_characters}"
        )
    if not pattern.match(value):
        raise InvalidNameError(what, value, f"only {allowed_description} are allowed")
    return value
