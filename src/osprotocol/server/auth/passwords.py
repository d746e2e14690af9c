"""Hashes and verifies users' passwords with scrypt.

A hash is stored as ``scrypt$N$r$p$SALT$HASH``, with the salt and the hash in Base64. It includes its cost parameters,
so stored hashes stay valid when `_SCRYPT_COST` changes. Verification takes the same time for a user who does not exist,
so that timing does not reveal user names. Hashing is slow and needs much memory by design, so the server goes through
`Passwords`, which limits how many hashes run at once.
"""

import asyncio
import hashlib
import hmac
import secrets
import unicodedata
from base64 import b64decode, b64encode

from osprotocol.errors import InvalidOptionError, TooManyRequestsError

# The scrypt parameters N, r and p: 32 MiB and three passes. OWASP's cheat sheet lists this as equivalent to its other
# scrypt settings.
_SCRYPT_COST = (1 << 15, 8, 3)
_MAX_MEMORY_BYTES = 64 * 1_048_576
"""The most memory that scrypt may use. It has to exceed what `_SCRYPT_COST` needs."""
_SALT_BYTES = 16
_HASH_BYTES = 32
_SCHEME = "scrypt"

CHARACTERS_MIN = 12
CHARACTERS_MAX = 256

_MAX_CONCURRENT_HASHES = 2
"""The limit on concurrent hashes. It bounds memory (32 MiB each) and leaves CPU time for other work."""
_MAX_QUEUED = 16
"""How many verifications may wait for a free slot before further sign-ins are rejected."""


def hash_password(password: str) -> str:
    """Return the salted hash to store for a password. This takes a quarter of a second, so call it in a thread.

    Raises:
        InvalidOptionError: the password is too short or too long, or has fewer than four distinct characters.
    """
    password = unicodedata.normalize("NFKC", password)  # keyboards encode the same text in different ways
    if not CHARACTERS_MIN <= len(password) <= CHARACTERS_MAX:
        raise InvalidOptionError(
            "password", f"must have {CHARACTERS_MIN} to {CHARACTERS_MAX} characters, not {len(password)}"
        )
    if len(set(password)) < 4:
        raise InvalidOptionError("password", "must have at least four different characters")
    salt = secrets.token_bytes(_SALT_BYTES)
    derived = _derive(password, salt, *_SCRYPT_COST)
    return "$".join((_SCHEME, *map(str, _SCRYPT_COST), b64encode(salt).decode(), b64encode(derived).decode()))


def verify_password(password: str, stored: str | None) -> bool:
    """Return whether a password matches a stored hash.

    Pass None for a user who does not exist or has no password. That takes the same time, and never matches.
    """
    # Bound the work for a huge input. The bound is above the maximum length, because normalization can shorten a text.
    password = unicodedata.normalize("NFKC", password[: 2 * CHARACTERS_MAX])
    n, r, p, salt, expected = _parse_hash(stored) if stored is not None else (*_SCRYPT_COST, *_DUMMY_SALT_AND_HASH)
    derived = _derive(password, salt, n, r, p)
    return hmac.compare_digest(derived, expected) and stored is not None


def _derive(password: str, salt: bytes, n: int, r: int, p: int) -> bytes:
    data = password.encode("utf-8", "surrogatepass")
    return hashlib.scrypt(data, salt=salt, n=n, r=r, p=p, maxmem=_MAX_MEMORY_BYTES, dklen=_HASH_BYTES)


def _parse_hash(stored: str) -> tuple[int, int, int, bytes, bytes]:
    """Return the parameters N, r and p, the salt and the derived key of a stored hash."""
    scheme, n, r, p, salt, derived = stored.split("$")
    if scheme != _SCHEME:
        raise ValueError(f"a password was stored by the unknown scheme {scheme[:20]!r}")
    return int(n), int(r), int(p), b64decode(salt), b64decode(derived)


_DUMMY_SALT_AND_HASH = (bytes(_SALT_BYTES), bytes(_HASH_BYTES))


class Passwords:
    """Hashes and verifies passwords in threads, with bounded concurrency and a bounded queue of verifications."""

    def __init__(self, concurrency: int = _MAX_CONCURRENT_HASHES, max_queued: int = _MAX_QUEUED) -> None:
        self._slots = asyncio.Semaphore(concurrency)
        self._capacity = concurrency + max_queued
        self._pending = 0
        """The number of verifications that are running or waiting."""

    async def verify(self, password: str, stored: str | None) -> bool:
        """Run `verify_password` in a thread.

        Raises:
            TooManyRequestsError: the queue is full.
        """
        if self._pending >= self._capacity:
            # The second argument is the number of seconds after which the client may try again.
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
