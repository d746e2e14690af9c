"""Callback URLs: where a service that a step calls sends its answer, as a message to the run."""

from __future__ import annotations

import hashlib
import hmac
from urllib.parse import quote

from osprotocol._store.reader import Reading
from osprotocol.errors import NotSupportedError

ADDRESS, SECRET = "address", "callback-secret"
"""Settings: where the server was reached last, and what it makes its callback URLs and its key for Web Push from."""


def url_for(reading: Reading, key: str, name: str) -> str:
    """The URL that takes a message for the runs that wait for a key.

    Raises:
        NotSupportedError: no server has served these runs yet.
    """
    found = [reading.rows("find_setting", (setting,)) for setting in (ADDRESS, SECRET)]
    if not all(found):
        raise NotSupportedError("callback_url()", "embedded", "start 'osp serve' on this database to receive the call")
    (((address,),), ((secret,),)) = found
    return f"{address}/webhooks/runs/{quote(key, safe='')}/{quote(name, safe='')}?token={token_of(secret, key, name)}"


def token_of(secret: str, key: str, name: str) -> str:
    """What only a URL of ours has."""
    return hmac.new(secret.encode(), f"{key}\n{name}".encode(), hashlib.sha256).hexdigest()
