"""What tokens, sessions and links share: the hash of a secret, and a throttle on recording its use.

Only the hash is stored, so a copy of the database contains no usable token, session or link.
"""

import hashlib

from osprotocol._foundation.clock import US_PER_S

_WRITE_INTERVAL_US = 60 * US_PER_S
_MAX_TRACKED = 10_000


def hash_of(secret: str) -> str:
    """Return the stored form of a secret. Secrets have 256 random bits, so a plain hash is enough."""
    return hashlib.sha256(secret.encode("utf-8", "surrogatepass")).hexdigest()


class LastUseThrottle:
    """Limits the writes of a credential's last use to one a minute, so that not every HTTP request costs a commit."""

    def __init__(self) -> None:
        self._written_at_by_id: dict[str, int] = {}

    def should_write(self, credential_id: str, stored_at: int, now: int) -> bool:
        """Return whether to write this use of a credential, and if so assume that the caller writes it.

        `stored_at` is the last use according to the database, which may not include this process's latest write yet.
        """
        # A negative age means that a clock is off, which must not suppress writes until it catches up.
        if 0 <= now - max(stored_at, self._written_at_by_id.get(credential_id, 0)) < _WRITE_INTERVAL_US:
            return False
        if len(self._written_at_by_id) >= _MAX_TRACKED:
            # This bounds the memory, and costs at most one extra write for each credential.
            self._written_at_by_id.clear()
        self._written_at_by_id[credential_id] = now
        return True

    def forget(self, credential_id: str) -> None:
        """Stop tracking a credential."""
        self._written_at_by_id.pop(credential_id, None)
