"""A sign-in that is under way at the provider: what the browser keeps of it, so that only this browser can end it."""

from __future__ import annotations

import hashlib
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Any, NamedTuple

from starlette.requests import HTTPConnection
from starlette.responses import Response

from osprotocol._foundation.ids import Ids

_MAX_AGE_S = 600
"""How long somebody may take to sign in there."""
_COOKIE_CHARACTERS = 3_500


class Visit(NamedTuple):
    """One visit to the provider.

    Attributes:
        secret: known to this browser and this server only.
        there: the path to go to afterwards.
        dropped: how many optional scopes are left out, because the provider rejected the visits before this one.
    """

    secret: str
    there: str
    dropped: int = 0

    @property
    def state(self) -> str:
        """Comes back with the browser: the answer is for this visit."""
        return self._part("state")

    @property
    def nonce(self) -> str:
        """Comes back in the ID token: it was made for this visit."""
        return self._part("nonce")

    @property
    def verifier(self) -> str:
        """Sent with the code: who redeems it began this visit."""
        return self._part("verifier")

    @property
    def challenge(self) -> str:
        """What the provider may know of the verifier beforehand."""
        return _text(hashlib.sha256(self.verifier.encode()).digest())

    def _part(self, name: str) -> str:
        return _text(hashlib.sha256(f"{name} {self.secret}".encode()).digest())


class Visits:
    """Keeps visits in cookies, which unlike those of sessions come along when the provider sends a browser back.

    Args:
        secure: whether browsers reach the server by https.
        port: of the server; cookies are shared by all ports of a host.
        suffix: of the cookie's name, for a server under a path.
    """

    def __init__(self, *, secure: bool, port: int, suffix: str) -> None:
        self._name = f"__Host-osp_visit{suffix}" if secure else f"osp_visit_{port}{suffix}"
        self._cookie: dict[str, Any] = {"path": "/", "secure": secure, "httponly": True, "samesite": "lax"}

    def begin(self, there: str, dropped: int = 0) -> Visit:
        """A new visit."""
        return Visit(Ids().secret(), there if len(there) < _COOKIE_CHARACTERS // 2 else "/", dropped)

    def keep(self, visit: Visit, response: Response) -> None:
        """Give it to the browser."""
        value = f"{visit.secret}.{_text(visit.there.encode())}.{visit.dropped}"
        response.set_cookie(self._name, value, max_age=_MAX_AGE_S, **self._cookie)

    def find(self, connection: HTTPConnection) -> Visit | None:
        """The visit of a browser that comes back; None if it began none, or too long ago."""
        secret, _, rest = connection.cookies.get(self._name, "")[:_COOKIE_CHARACTERS].partition(".")
        there, _, dropped = rest.partition(".")
        try:
            path = urlsafe_b64decode(there + "=" * (-len(there) % 4)).decode()
            return Visit(secret, path, abs(int(dropped or 0))) if secret else None
        except ValueError:
            return None

    def end(self, response: Response) -> None:
        """Let the browser forget it."""
        response.delete_cookie(self._name, **self._cookie)


def _text(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()
