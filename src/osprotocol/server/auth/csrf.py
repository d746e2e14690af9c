"""Protects against cross-site request forgery (CSRF), in which another site's page acts through a user's browser.

There are three checks:

- `check_source` rejects requests that the browser marks as coming from another site. The security middleware calls it.
- `check_token` requires a session's CSRF token on each write that a cookie authenticates. `Authenticator` calls it.
- `check_from_our_page` covers the forms that have no session and so no token: sign-in and answer links.
"""

import hashlib
import hmac
from collections.abc import Collection

from fastapi import Request

from osprotocol.errors import NotPermittedError

MAX_FORM_FIELDS = 20_000
"""The maximum number of form fields. Starlette caches the form that is parsed here for its token, so this limit also
applies to the route, and a form with long lists has thousands of fields."""
FIELD = "csrf"
"""The form field that carries the token. Scripts send the token in `HEADER` instead."""
HEADER = "x-csrf-token"
SAFE_METHODS = frozenset(("GET", "HEAD", "OPTIONS"))
"""The HTTP methods that change nothing, and so need no token."""
_FORM_TYPES = ("application/x-www-form-urlencoded", "multipart/form-data")
_ADVICE = "reload the page and send the form again"


def make_token(server_key: bytes, session_hash: str) -> str:
    """Return a session's CSRF token, which cannot be computed without the server key and expires with the session."""
    return hmac.new(server_key, b"csrf\x00" + session_hash.encode(), hashlib.sha256).hexdigest()


def is_form(content_type: str) -> bool:
    """Return whether a content type is that of an HTML form."""
    return content_type.split(";")[0].strip().lower() in _FORM_TYPES


async def check_token(request: Request, expected: str) -> None:
    """Reject a request that lacks the expected CSRF token in its header or form.

    Raises:
        NotPermittedError: the token is missing or belongs to another session.
    """
    token = request.headers.get(HEADER)
    if token is None and is_form(request.headers.get("content-type", "")):
        field = (await request.form(max_files=0, max_fields=MAX_FORM_FIELDS)).get(FIELD)
        token = field if isinstance(field, str) else None
    if token is None or not hmac.compare_digest(token.encode("utf-8", "replace"), expected.encode()):
        problem = "without its token" if token is None else "with the token of another session"
        raise NotPermittedError(f"a form {problem}", "change anything", _ADVICE)


def check_source(method: str, origins: list[str], fetch_site: str | None, own_origins: Collection[str]) -> None:
    """Reject a request that the browser marks as coming from another site.

    Args:
        method: the HTTP method.
        origins: the values of the Origin header; a legitimate request has at most one.
        fetch_site: the Sec-Fetch-Site header, which scripts cannot set.
        own_origins: the server's origins.

    Raises:
        NotPermittedError: the request came from another site.
    """
    advice = "only the server's own pages are; if their address is another one, set it with --public-url"
    if len(origins) > 1:
        raise NotPermittedError("a request with several Origin headers", "use this server", advice)
    if origins:
        [origin] = origins
        # A same-origin page that sends no referrer has the origin "null"; Sec-Fetch-Site then decides.
        is_own_page_without_referrer = origin == "null" and fetch_site == "same-origin"
        if origin.lower() not in own_origins and not is_own_page_without_referrer:
            raise NotPermittedError(f"a page of {_origin_text(origin)}", "use this server", advice)
    # Following a link from another site is allowed, but a write is not. "none" means that the user made the request
    # directly, for example from a bookmark.
    if method not in SAFE_METHODS and fetch_site is not None and fetch_site not in ("same-origin", "none"):
        raise NotPermittedError(f"a page of another site ({fetch_site[:20]!r})", "change anything", advice)


def _origin_text(origin: str) -> str:
    """Return an untrusted origin in a form that is safe to quote in an error message."""
    return repr(origin[:80]) if origin.lower().startswith(("http://", "https://")) else "an unknown site"


def check_from_our_page(request: Request, operation: str = "sign in") -> None:
    """Reject a form without a session unless the server's own page sent it. This prevents login CSRF.

    `check_source` has already rejected wrong Origin and Sec-Fetch-Site headers, so this only requires that one of them
    vouches for the form. `operation` completes "is not allowed to ..." in the error.

    Raises:
        NotPermittedError: the browser does not report the form's origin.
    """
    if "origin" not in request.headers and request.headers.get("sec-fetch-site") != "same-origin":
        raise NotPermittedError(
            "a request without an Origin header", operation, "programs must send a token from 'osp token create'"
        )
