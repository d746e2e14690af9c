"""Rate limits for requests and sign-ins, by caller and by client address.

Each limit is a *token bucket*: an action takes a token, tokens refill at a steady rate, and the bucket's size allows a
burst. (These tokens have nothing to do with API tokens.) The buckets are kept in memory, so each server process counts
separately, and their number is bounded so that an attacker cannot exhaust the memory. To add a limit, list it in
`_LIMITS` and call `RateLimiter.spend`.
"""

import ipaddress
import math
from collections import OrderedDict
from collections.abc import Callable, Hashable, Mapping
from contextlib import suppress
from typing import Any

from starlette.datastructures import Headers

from osprotocol._foundation.clock import monotonic_s
from osprotocol._http.address import is_loopback
from osprotocol._lifecycle.votes import identity
from osprotocol.errors import TooManyRequestsError
from osprotocol.server.auth.csrf import SAFE_METHODS

BUCKETS = 20_000
"""The maximum number of buckets per limit. The least recently used one is evicted first."""

STARTS_PER_S = 100.0
STARTS_BURST = 500.0
_LIMITS = {
    # Each entry is (tokens per second, burst size).
    # By user or API token.
    "requests": (200.0, 1_000.0),
    "changes": (100.0, 500.0),
    "starts": (STARTS_PER_S, STARTS_BURST),
    "test notifications": (1 / 60, 10.0),
    # By address. API tokens and cookies are not typed by hand, so a wrong one is not a typo.
    "requests with a wrong token": (1.0, 60.0),
    "sign-in links": (1 / 6, 20.0),
    "unknown links": (1 / 6, 20.0),
    "sign-ins with a company account": (1.0, 60.0),
    "failed sign-ins": (1 / 6, 30.0),
    # Failed sign-ins: "pairs" counts by address and user, and "persons" by user across all addresses. When "persons" is
    # exhausted, each address gets fewer tries for that user, but never none, so an attack from elsewhere cannot lock
    # out the real user.
    "pairs": (1 / 60, 10.0),
    "persons": (1 / 10, 100.0),
    # Audit records of failed sign-ins, so that an attack does not fill the audit log.
    "notes": (1 / 10, 100.0),
}
"""The refill rate per second and the burst size of each limit, by name. `RateLimiter.spend` puts the name in its
error."""
_PAIR_BURST_UNDER_ATTACK = 3.0
"""The burst size of "pairs" for a user whose "persons" bucket is empty."""


class TokenBuckets:
    """The token buckets of one limit, by key. All have the same rate and size, and each starts full.

    Args:
        per_s: the tokens refilled per second.
        burst: the size of a bucket.
        now: a monotonic clock, in seconds.
        max_buckets: the maximum number of buckets. An evicted bucket counts as full again.
    """

    def __init__(
        self, per_s: float, burst: float, now: Callable[[], float] = monotonic_s, max_buckets: int = BUCKETS
    ) -> None:
        self.per_s = per_s
        self.burst = burst
        self._now = now
        self._max_buckets = max_buckets
        self._spent_by_key: OrderedDict[Hashable, tuple[float, float]] = OrderedDict()
        """For each key, the tokens spent and the time of that count. The least recently used key comes first."""

    def __len__(self) -> int:
        return len(self._spent_by_key)

    def used(self, key: Hashable) -> float:
        """Return how many tokens a bucket is short of being full."""
        spent, counted_at = self._spent_by_key.get(key, (0.0, 0.0))
        if not spent:
            return 0.0
        refilled = (self._now() - counted_at) * self.per_s
        return max(0.0, spent - refilled)

    def wait_s(self, key: Hashable, burst: float | None = None) -> int:
        """Return the whole seconds until a token is available, or 0 if there is one. `burst` overrides the size."""
        size = self.burst if burst is None else burst
        missing = self.used(key) + 1 - size  # how many tokens must refill before one more can be taken
        # The tolerance absorbs floating-point error.
        return max(1, math.ceil(missing / self.per_s)) if missing > 1e-9 else 0

    def take(self, key: Hashable) -> None:
        """Take a token, even from an empty bucket. A bucket is never overdrawn by more than one token."""
        self._spent_by_key[key] = (min(self.used(key) + 1, self.burst + 1), self._now())
        self._spent_by_key.move_to_end(key)
        while len(self._spent_by_key) > self._max_buckets:
            self._spent_by_key.popitem(last=False)

    def check(self, key: Hashable, limit_name: str) -> None:
        """Require that a token is available, without taking it.

        Raises:
            TooManyRequestsError: the bucket is empty. The error has the seconds to wait.
        """
        wait_s = self.wait_s(key)
        if wait_s:
            raise TooManyRequestsError(limit_name, wait_s)

    def reset(self, key: Hashable) -> None:
        """Refill a bucket completely."""
        self._spent_by_key.pop(key, None)


class RateLimiter:
    """All rate limits of a server. `bound` is the maximum number of buckets for each limit."""

    def __init__(self, now: Callable[[], float] = monotonic_s, bound: int = BUCKETS) -> None:
        self._buckets_by_limit = {limit_name: TokenBuckets(*limit, now, bound) for limit_name, limit in _LIMITS.items()}

    def bucket_count(self) -> int:
        """Return the number of buckets in memory."""
        return sum(map(len, self._buckets_by_limit.values()))

    def spend(self, limit_name: str, key: Hashable) -> None:
        """Take a token from the limit with that name in `_LIMITS`.

        Raises:
            TooManyRequestsError: this user, token or address has exceeded the limit.
        """
        self._buckets_by_limit[limit_name].check(key, limit_name)
        self._buckets_by_limit[limit_name].take(key)

    def check_request(self, caller_key: str, method: str, path: str) -> None:
        """Count an authenticated request as a read, a start of a run, or another change.

        `caller_key` identifies whose limit applies: a user's name, or the id of an API token or an answer link.

        Raises:
            TooManyRequestsError: the limit is exceeded.
        """
        if method in SAFE_METHODS:
            limit_name = "requests"
        elif method == "POST" and path == "/api/v1/runs":
            limit_name = "starts"
        else:
            limit_name = "changes"
        self.spend(limit_name, caller_key)

    def begin_sign_in(self, address: str, name: str) -> None:
        """Count a sign-in as failed before its password is verified, so that concurrent tries count too.

        Call `record_sign_in` if the password turns out to be right.

        Raises:
            TooManyRequestsError: too many sign-ins failed from this address, for this user or for all users together.
        """
        addresses = self._buckets_by_limit["failed sign-ins"]
        pairs = self._buckets_by_limit["pairs"]
        persons = self._buckets_by_limit["persons"]
        person = _person_key(name)
        addresses.check(address, "failed sign-ins")
        is_under_attack = persons.wait_s(person) > 0
        wait_s = pairs.wait_s((address, person), burst=_PAIR_BURST_UNDER_ATTACK if is_under_attack else None)
        if wait_s:
            raise TooManyRequestsError("failed sign-ins", wait_s)
        addresses.take(address)
        pairs.take((address, person))
        persons.take(person)

    def record_sign_in(self, address: str, name: str) -> None:
        """Reset the counts of the address, and of the user at that address, after a successful sign-in."""
        self._buckets_by_limit["pairs"].reset((address, _person_key(name)))
        self._buckets_by_limit["failed sign-ins"].reset(address)

    def may_audit_failure(self) -> bool:
        """Return whether another failed sign-in may be written to the audit log, and count it if so."""
        with suppress(TooManyRequestsError):
            # The key None makes this a single bucket for the whole server.
            self.spend("notes", key=None)
            return True
        return False


def _person_key(name: str) -> str:
    """Return the key of a user's buckets, the same for all spellings. The name is untrusted, so it is shortened."""
    return identity(name[:200])


def address_of(scope: Mapping[str, Any], behind_proxy: bool, *, is_proxy: bool = False) -> str:
    """Return the client address that rate limits use: an IPv4 address, or the /64 network of an IPv6 address.

    A single IPv6 client usually controls a whole /64. If the peer is a proxy, the address is the last entry of
    X-Forwarded-For, which the proxy added. Earlier entries may come from the client and are ignored.

    Args:
        scope: the request's ASGI scope.
        behind_proxy: whether to treat a peer on the same host as a reverse proxy.
        is_proxy: whether the peer is known to be a proxy, on whichever host.
    """
    peer = str((scope.get("client") or ("unknown",))[0])
    if is_proxy or (behind_proxy and _is_same_host(peer)):
        forwarded = Headers(raw=scope.get("headers", [])).getlist("x-forwarded-for")
        with suppress(ValueError):
            last_entry = ",".join(forwarded).split(",")[-1]
            peer = str(ipaddress.ip_address(last_entry.strip()))
    try:
        address = ipaddress.ip_address(peer)
    except ValueError:
        return peer[:64]
    if isinstance(address, ipaddress.IPv6Address):
        if address.ipv4_mapped is not None:
            return str(address.ipv4_mapped)
        return str(ipaddress.ip_network((address, 64), strict=False))
    return str(address)


def _is_same_host(peer: str) -> bool:
    """Return whether a peer is on this host. A peer without an address, as on a Unix socket, counts."""
    return peer == "unknown" or is_loopback(peer)
