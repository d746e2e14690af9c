"""The state of an OpenID Connect sign-in while the browser is at the provider.

The server stores nothing. The state is in a short-lived cookie, so only the browser that began a sign-in can complete
it. `console/pages/sso.py` calls `FlowCookies.begin` and `FlowCookies.store` when it redirects to the provider, and
`FlowCookies.find` and `FlowCookies.end` when the browser returns. There, a flow is called a *visit*.
"""

import hashlib
from base64 import urlsafe_b64decode, urlsafe_b64encode
from typing import Any, NamedTuple

from starlette.requests import HTTPConnection
from starlette.responses import Response

from osprotocol._foundation.ids import Ids

_MAX_AGE_S = 600
"""How long a person may take to sign in at the provider. Only the browser enforces this, by dropping the cookie."""
_MAX_COOKIE_CHARACTERS = 3_500
"""The maximum length of the cookie's value. Browsers limit a cookie to about 4 KB."""


class SignInFlow(NamedTuple):
    """A sign-in in progress. The protocol's state, nonce and PKCE verifier are all derived from its secret.

    Attributes:
        secret: a random value that only this browser and this server know.
        next_path: the path to redirect to after the sign-in.
        dropped_scopes: how many optional scopes to omit, because the provider has rejected earlier requests with them.
    """

    secret: str
    next_path: str
    dropped_scopes: int = 0

    @property
    def state(self) -> str:
        """The OAuth ``state``. The provider's redirect echoes it, which ties the redirect to this sign-in."""
        return self._derive("state")

    @property
    def nonce(self) -> str:
        """The ``nonce``. The ID token contains it, which ties the token to this sign-in."""
        return self._derive("nonce")

    @property
    def verifier(self) -> str:
        """The PKCE code verifier. Sent with the authorization code, it proves who began this sign-in."""
        return self._derive("verifier")

    @property
    def challenge(self) -> str:
        """The PKCE code challenge: the hash of `verifier`, which the provider receives when the sign-in begins."""
        return _base64url(hashlib.sha256(self.verifier.encode()).digest())

    def _derive(self, purpose: str) -> str:
        """Derive a value from the secret. It reveals neither the secret nor the values for other purposes."""
        return _base64url(hashlib.sha256(f"{purpose} {self.secret}".encode()).digest())


class FlowCookies:
    """Stores a `SignInFlow` in a cookie.

    The cookie is ``SameSite=Lax``. So unlike the session cookie, it is sent when the provider redirects the browser
    back.

    Args:
        secure: whether browsers reach the server over https.
        port: the server's port. It is part of the cookie's name over http, because all ports of a host share cookies.
        suffix: appended to the cookie's name, to separate servers under different paths of a host.
    """

    def __init__(self, *, secure: bool, port: int, suffix: str) -> None:
        self._name = f"__Host-osp_visit{suffix}" if secure else f"osp_visit_{port}{suffix}"
        self._cookie_options: dict[str, Any] = {"path": "/", "secure": secure, "httponly": True, "samesite": "lax"}

    def begin(self, next_path: str, dropped_scopes: int = 0) -> SignInFlow:
        """Return a new `SignInFlow` with a random secret. A very long `next_path` is replaced by ``/``."""
        # Half the limit leaves room for the secret, and for base64, which adds a third. This counts characters and not
        # bytes, so a long non-ASCII path can still exceed the limit.
        return SignInFlow(
            Ids().secret(), next_path if len(next_path) < _MAX_COOKIE_CHARACTERS // 2 else "/", dropped_scopes
        )

    def store(self, flow: SignInFlow, response: Response) -> None:
        """Set the cookie on a response. Its value is the three fields joined by dots, with the path in base64."""
        value = f"{flow.secret}.{_base64url(flow.next_path.encode())}.{flow.dropped_scopes}"
        response.set_cookie(self._name, value, max_age=_MAX_AGE_S, **self._cookie_options)

    def find(self, connection: HTTPConnection) -> SignInFlow | None:
        """Return the `SignInFlow` in a request's cookie; None if the cookie is missing, has expired or is malformed.

        The browser controls the cookie, so the caller must check that the path is local before it redirects there.
        """
        secret, _, rest = connection.cookies.get(self._name, "")[:_MAX_COOKIE_CHARACTERS].partition(".")
        encoded_path, _, dropped_scopes = rest.partition(".")
        try:
            path = urlsafe_b64decode(encoded_path).decode()
            # The browser could send a negative count, which `provider.py` would use as the end of a slice.
            return SignInFlow(secret, path, abs(int(dropped_scopes or 0))) if secret else None
        except ValueError:
            return None

    def end(self, response: Response) -> None:
        """Delete the cookie."""
        response.delete_cookie(self._name, **self._cookie_options)


def _base64url(data: bytes) -> str:
    return urlsafe_b64encode(data, padded=False).decode()
