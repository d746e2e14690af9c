"""Small JSON documents of other servers: bounded in size and time, and from nowhere but the address asked for."""

from __future__ import annotations

import ssl
from collections.abc import Mapping
from functools import cache
from typing import Any
from urllib.parse import urlsplit

from pydantic_core import from_json

from osprotocol._http.address import is_loopback
from osprotocol.errors import EngineError

ANSWER_S = 10.0
"""How long a server may take for its whole answer."""
ANSWER_BYTES = 1_048_576


async def fetch(
    url: str,
    *,
    form: Mapping[str, str] | None = None,
    auth: tuple[str, str] | None = None,
    token: str | None = None,
    proxy: str | None = None,
) -> tuple[int, dict[str, Any]]:
    """The status and the JSON object that a server answers with. Redirects are not followed.

    Args:
        url: its address; http or https.
        form: fields to post; without any it is a GET.
        auth: name and password.
        token: a bearer token.
        proxy: the URL of a proxy to use in place of that of the environment.

    Raises:
        EngineError: it does not answer in time, or not with a JSON object of at most ANSWER_BYTES.
    """
    import anyio
    import httpx2

    host = urlsplit(url).netloc
    try:
        with anyio.fail_after(ANSWER_S):
            status, body = await _read(url, form, auth, token, proxy)
    except TimeoutError:
        raise EngineError(host, f"no answer within {ANSWER_S:g} s") from None
    except (httpx2.HTTPError, httpx2.InvalidURL) as problem:
        raise EngineError(host, f"cannot be reached ({str(problem) or type(problem).__name__})") from None
    try:
        found = from_json(body)
    except ValueError:
        found = None
    if not isinstance(found, dict):
        raise EngineError(host, f"answered {status}, but not with a JSON object")
    return status, found


async def _read(
    url: str, form: Mapping[str, str] | None, auth: tuple[str, str] | None, token: str | None, proxy: str | None
) -> tuple[int, bytes]:
    import httpx2

    parts = urlsplit(url)
    headers = {"Accept": "application/json", "Accept-Encoding": "identity"}
    if token is not None:
        headers["Authorization"] = f"Bearer {token}"
    # Between this machine and itself there is no proxy.
    trust_env = proxy is None and not is_loopback(parts.hostname or "")
    async with httpx2.AsyncClient(verify=_certificates(), timeout=None, trust_env=trust_env, proxy=proxy) as http:
        method = "GET" if form is None else "POST"
        async with http.stream(method, url, data=form, headers=headers, auth=auth) as answer:
            body = bytearray()
            async for part in answer.aiter_bytes():
                body += part
                if len(body) > ANSWER_BYTES:
                    raise EngineError(parts.netloc, f"the answer is larger than {ANSWER_BYTES:,} bytes")
            return answer.status_code, bytes(body)


@cache
def _certificates() -> ssl.SSLContext:
    """Read once: it takes a while."""
    return ssl.create_default_context()
