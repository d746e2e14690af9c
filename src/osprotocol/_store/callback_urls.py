"""Callback URLs: a service that a step calls posts its answer there, and it becomes a message to the run."""

from __future__ import annotations

import hashlib
import hmac
from urllib.parse import quote

from osprotocol._store.reader import Reader
from osprotocol.errors import NotSupportedError

ADDRESS, SECRET = "address", "callback-secret"
"""Settings: the server's last known address, and the secret from which callback URLs and its Web Push key derive."""


def url_for(reader: Reader, key: str, name: str) -> str:
    """Return the URL that accepts a message for the runs that wait for a key.

    Raises:
        NotSupportedError: no server has served this database yet.
    """
    found = [reader.rows("find_setting", (setting,)) for setting in (ADDRESS, SECRET)]
    if not all(found):
        raise NotSupportedError("callback_url()", "embedded", "start 'osp serve' on this database to receive the call")
    (((address,),), ((secret,),)) = found
    return f"{address}/webhooks/runs/{quote(key, safe='')}/{quote(name, safe='')}?token={token_of(secret, key, name)}"


def token_of(secret: str, key: str, name: str) -> str:
    """Return the token that authenticates a callback URL."""
    return hmac.new(secret.encode(), f"{key}\n{name}".encode(), hashlib.sha256).hexdigest()
