"""Passwords: a memory-hard hash, a constant-time comparison, and the same cost for users who do not exist."""

from __future__ import annotations

import asyncio
import hashlib
import hmac
import secrets
import unicodedata
from base64 import b64decode, b64encode

from osprotocol.errors import InvalidOptionError, TooManyRequestsError

# 32 MiB and three passes: OWASP's cheat sheet lists this as equivalent to its other scrypt settings.
_COST = (1 << 15, 8, 3)
_MAX_BYTES = 64 * 1_048_576
_SALT_BYTES = 16
_HASH_BYTES = 32
_SCHEME = "scrypt"

CHARACTERS_MIN = 12
CHARACTERS_MAX = 256

_CONCURRENCY = 2
"""The limit on concurrent hashes. It bounds memory (32 MiB each) and leaves CPU time for other work."""
_MAX_QUEUED = 16


def hash_password(password: str) -> str:
    """Return the salted hash to store for a password. Takes a quarter of a second: call it in a thread.

    Raises:
        InvalidOptionError: shorter than CHARACTERS_MIN, longer than CHARACTERS_MAX, or under four distinct characters.
    """
    password = unicodedata.normalize("NFKC", password)  # keyboards encode the same text in different ways
    if not CHARACTERS_MIN <= len(password) <= CHARACTERS_MAX:
        raise InvalidOptionError(
            "password", f"must have {CHARACTERS_MIN} to {CHARACTERS_MAX} characters, not {len(password)}"
        )
    if len(set(password)) < 4:
        raise InvalidOptionError("password", "must have at least four different characters")
    salt = secrets.token_bytes(_SALT_BYTES)
    derived = _derive(password, salt, *_COST)
    return "$".join((_SCHEME, *map(str, _COST), b64encode(salt).decode(), b64encode(derived).decode()))


def verify_password(password: str, stored: str | None) -> bool:
    """Return whether a password matches a stored hash. A hash of None takes the same time and never matches."""
    password = unicodedata.normalize("NFKC", password[: 2 * CHARACTERS_MAX])
    n, r, p, salt, expected = _parse_hash(stored) if stored is not None else (*_COST, *_DUMMY_SALT_AND_HASH)
    derived = _derive(password, salt, n, r, p)
    return hmac.compare_digest(derived, expected) and stored is not None


def _derive(password: str, salt: bytes, n: int, r: int, p: int) -> bytes:
    data = password.encode("utf-8", "surrogatepass")
    return hashlib.scrypt(data, salt=salt, n=n, r=r, p=p, maxmem=_MAX_BYTES, dklen=_HASH_BYTES)


def _parse_hash(stored: str) -> tuple[int, int, int, bytes, bytes]:
    scheme, n, r, p, salt, derived = stored.split("$")
    if scheme != _SCHEME:
        raise ValueError(f"a password was stored by the unknown scheme {scheme[:20]!r}")
    return int(n), int(r), int(p), b64decode(salt), b64decode(derived)


_DUMMY_SALT_AND_HASH = (bytes(_SALT_BYTES), bytes(_HASH_BYTES))


class Passwords:
    """Hashes and verifies passwords in threads, with bounded concurrency and a bounded queue of verifications."""

    def __init__(self, concurrency: int = _CONCURRENCY, max_queued: int = _MAX_QUEUED) -> None:
        self._slots = asyncio.Semaphore(concurrency)
        self._capacity = concurrency + max_queued
        self._pending = 0

    async def verify(self, password: str, stored: str | None) -> bool:
        """Run `verify_password` in a thread.

        Raises:
            TooManyRequestsError: the queue is full.
        """
        if self._pending >= self._capacity:
            raise TooManyRequestsError("sign-ins at the same time", 2)
        self._pending += 1
        try:
            async with self._slots:
                return await asyncio.to_thread(verify_password, password, stored)
        finally:
            self._pending -= 1

    async def hash(self, password: str) -> str:
        """Run `hash_password` in a thread."""
        async with self._slots:
            return await asyncio.to_thread(hash_password, password)
