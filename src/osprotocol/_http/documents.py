"""Fetches a small JSON object from a third-party server, such as an identity provider.

The other server is not trusted, so the response is limited in time and size, and redirects are not followed.
`HttpEngine` does not use this module.
"""

import ssl
from collections.abc import Mapping
from functools import cache
from typing import Any
from urllib.parse import urlsplit

from pydantic_core import from_json

from osprotocol._http.address import is_loopback
from osprotocol.errors import EngineError

RESPONSE_TIMEOUT_S = 10.0
"""How long a server may take for its whole response."""
MAX_RESPONSE_BYTES = 1_048_576


async def fetch(
    url: str,
    *,
    form: Mapping[str, str] | None = None,
    auth: tuple[str, str] | None = None,
    token: str | None = None,
    proxy: str | None = None,
) -> tuple[int, dict[str, Any]]:
    """Send a request, and return the status code and JSON object of the response, also for an error status.

    Args:
        url: an http or https URL.
        form: form fields to POST; None for a GET.
        auth: the user name and password for basic authentication.
        token: a bearer token.
        proxy: the URL of a proxy to use instead of the one in the environment.

    Raises:
        EngineError: the server cannot be reached or is too slow, or the response is not a JSON object of at most
            `MAX_RESPONSE_BYTES`.
    """
    import anyio
    import httpx2

    host = urlsplit(url).netloc
    try:
        with anyio.fail_after(RESPONSE_TIMEOUT_S):
            status, body = await _send(url, form, auth, token, proxy)
    except TimeoutError:
        raise EngineError(host, f"no answer within {RESPONSE_TIMEOUT_S:g} s") from None
    except (httpx2.HTTPError, httpx2.InvalidURL) as error:
        raise EngineError(host, f"cannot be reached ({str(error) or type(error).__name__})") from None
    try:
        document = from_json(body)
    except ValueError:
        document = None
    if not isinstance(document, dict):
        raise EngineError(host, f"answered {status}, but not with a JSON object")
    return status, document


async def _send(
    url: str, form: Mapping[str, str] | None, auth: tuple[str, str] | None, token: str | None, proxy: str | None
) -> tuple[int, bytes]:
    """Send the request, and return the status code and body. `fetch` applies the timeout."""
    import httpx2

    url_parts = urlsplit(url)
    headers = {"Accept": "application/json", "Accept-Encoding": "identity"}
    if token is not None:
        headers["Authorization"] = f"Bearer {token}"
    # With `trust_env`, httpx uses the environment's proxy. A request to this machine must not go through it.
    trust_env = proxy is None and not is_loopback(url_parts.hostname or "")
    async with httpx2.AsyncClient(verify=_tls_context(), timeout=None, trust_env=trust_env, proxy=proxy) as client:
        method = "GET" if form is None else "POST"
        async with client.stream(method, url, data=form, headers=headers, auth=auth) as response:
            body = bytearray()
            async for chunk in response.aiter_bytes():
                body += chunk
                if len(body) > MAX_RESPONSE_BYTES:
                    raise EngineError(url_parts.netloc, f"the answer is larger than {MAX_RESPONSE_BYTES:,} bytes")
            return response.status_code, bytes(body)


@cache
def _tls_context() -> ssl.SSLContext:
    """Return the default TLS context. It is cached, because loading the system's certificates is slow."""
    return ssl.create_default_context()
