"""How often somebody may ask: token buckets in memory, bounded, by principal and by address."""

from __future__ import annotations

import ipaddress
import math
from collections import OrderedDict
from collections.abc import Callable, Hashable, Mapping
from contextlib import suppress
from typing import Any

from starlette.datastructures import Headers

from osprotocol._clock import monotonic_s
from osprotocol._http.address import is_loopback
from osprotocol._lifecycle.votes import identity
from osprotocol.errors import TooManyRequestsError
from osprotocol.server.auth.csrf import SAFE_METHODS

BUCKETS = 20_000
"""How many askers are remembered; the one that asked longest ago is forgotten first."""

STARTS_PER_S, STARTS_AT_ONCE = 100.0, 500.0
_LIMITS = {
    # By person or token.
    "requests": (200.0, 1_000.0),
    "changes": (100.0, 500.0),
    "starts": (STARTS_PER_S, STARTS_AT_ONCE),
    "test notifications": (1 / 60, 10.0),
    # By address. Nobody mistypes tokens and cookies by hand.
    "requests with a wrong token": (1.0, 60.0),
    "sign-in links": (1 / 6, 20.0),
    "unknown links": (1 / 6, 20.0),
    "sign-ins with a company account": (1.0, 60.0),
    "failed sign-ins": (1 / 6, 30.0),
    # Failed sign-ins by address and person, and by person over all addresses. When the latter is used up each address
    # has fewer tries for that person, but never none: an attack from elsewhere slows nobody down who knows it.
    "pairs": (1 / 60, 10.0),
    "persons": (1 / 10, 100.0),
    # Records of failed sign-ins, so that an attack does not fill the audit log.
    "notes": (1 / 10, 100.0),
}
"""How many are possible per second in the long run, and how many at once."""
_PAIR_AT_ONCE_UNDER_ATTACK = 3.0


class Buckets:
    """Many token buckets of one size.

    Args:
        per_s: tokens that come back in a second.
        at_once: how many there are at most.
        now: seconds of a clock that never goes back.
    """

    def __init__(
        self, per_s: float, at_once: float, now: Callable[[], float] = monotonic_s, bound: int = BUCKETS
    ) -> None:
        self.per_s = per_s
        self.at_once = at_once
        self._now = now
        self._bound = bound
        self._spent: OrderedDict[Hashable, tuple[float, float]] = OrderedDict()

    def __len__(self) -> int:
        return len(self._spent)

    def used(self, key: Hashable) -> float:
        """How many tokens are missing now."""
        spent, at = self._spent.get(key, (0.0, 0.0))
        return max(0.0, spent - (self._now() - at) * self.per_s) if spent else 0.0

    def wait_s(self, key: Hashable, at_once: float | None = None) -> int:
        """Whole seconds until a token is there; 0 when one is."""
        missing = self.used(key) + 1 - (self.at_once if at_once is None else at_once)
        return max(1, math.ceil(missing / self.per_s)) if missing > 1e-9 else 0

    def take(self, key: Hashable) -> None:
        """Use one, also one that is not there."""
        self._spent[key] = (min(self.used(key) + 1, self.at_once + 1), self._now())
        self._spent.move_to_end(key)
        while len(self._spent) > self._bound:
            self._spent.popitem(last=False)

    def check(self, key: Hashable, what: str) -> None:
        """Refuse when none is there.

        Raises:
            TooManyRequestsError: with the seconds until there is one.
        """
        wait_s = self.wait_s(key)
        if wait_s:
            raise TooManyRequestsError(what, wait_s)

    def forget(self, key: Hashable) -> None:
        """All tokens are there again."""
        self._spent.pop(key, None)


class Throttle:
    """All limits of a server on how often."""

    def __init__(self, now: Callable[[], float] = monotonic_s, bound: int = BUCKETS) -> None:
        self._buckets = {what: Buckets(*limit, now, bound) for what, limit in _LIMITS.items()}

    def remembered(self) -> int:
        """How many buckets are kept now."""
        return sum(map(len, self._buckets.values()))

    def spend(self, what: str, key: Hashable) -> None:
        """Count one of `_LIMITS`.

        Raises:
            TooManyRequestsError: there were too many of this person, token or address.
        """
        self._buckets[what].check(key, what)
        self._buckets[what].take(key)

    def check_request(self, principal: str, method: str, path: str) -> None:
        """Count a request of a signed-in person or token.

        Raises:
            TooManyRequestsError: there were too many.
        """
        is_start = method == "POST" and path == "/api/v1/runs"
        self.spend("requests" if method in SAFE_METHODS else "starts" if is_start else "changes", principal)

    def begin_sign_in(self, address: str, name: str) -> None:
        """Count a try to sign in, before it is judged: those under way count too.

        Raises:
            TooManyRequestsError: too many failed from this address, for this person or for any.
        """
        addresses, pairs, persons = (self._buckets[what] for what in ("failed sign-ins", "pairs", "persons"))
        person = identity(name[:200])
        addresses.check(address, "failed sign-ins")
        wait_s = pairs.wait_s((address, person), _PAIR_AT_ONCE_UNDER_ATTACK if persons.wait_s(person) else None)
        if wait_s:
            raise TooManyRequestsError("failed sign-ins", wait_s)
        addresses.take(address)
        pairs.take((address, person))
        persons.take(person)

    def signed_in(self, address: str, name: str) -> None:
        """The try succeeded: it does not count."""
        self._buckets["pairs"].forget((address, identity(name[:200])))
        self._buckets["failed sign-ins"].forget(address)

    def notes_failure(self) -> bool:
        """Whether one more failed sign-in is to be written down."""
        with suppress(TooManyRequestsError):
            self.spend("notes", None)
            return True
        return False


def address_of(scope: Mapping[str, Any], behind_proxy: bool) -> str:
    """Where a request came from, as limits count it: an IPv4 address, or the network of an IPv6 one.

    Behind a reverse proxy on the same machine it is what that proxy added last; what a client wrote there itself
    stands before it and is not looked at.
    """
    peer = str((scope.get("client") or ("unknown",))[0])
    if behind_proxy and (peer == "unknown" or is_loopback(peer)):
        forwarded = Headers(raw=scope.get("headers", [])).getlist("x-forwarded-for")
        with suppress(ValueError):
            peer = str(ipaddress.ip_address(",".join(forwarded).rpartition(",")[2].strip()))
    try:
        address = ipaddress.ip_address(peer)
    except ValueError:
        return peer[:64]
    if isinstance(address, ipaddress.IPv6Address):
        if address.ipv4_mapped is not None:
            return str(address.ipv4_mapped)
        return str(ipaddress.ip_network((address, 64), strict=False))
    return str(address)
