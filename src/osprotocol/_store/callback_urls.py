"""Builds callback URLs, through which an external service sends a message to a run.

A step passes such a URL to a slow service. The service later posts its result there, and the server delivers that as a
message. The URL contains a token that is derived from a secret in the database, so the service needs no account, and
nothing has to be stored for each URL. `server/inbound/access.py` checks the token by computing it again.

A message is addressed by a `key` and a `name`. This key is not a run's number, but its `RunState.key_root_id`: a run id
that a retry inherits, so that the retry has the same URL.
"""

import hashlib
import hmac
from urllib.parse import quote

from osprotocol._store.queries import scalar
from osprotocol._store.reader import Reader
from osprotocol.errors import NotSupportedError

ADDRESS_SETTING, SECRET_SETTING = "address", "callback-secret"
"""The names of two settings that the server stores: its last known address, and the secret from which the tokens of
callback URLs and its Web Push key derive."""


def url_for(reader: Reader, key: str, name: str) -> str:
    """Return the URL that sends a message to the runs that wait for the given message key and name.

    Raises:
        NotSupportedError: no server has served this database yet, so its address is unknown.
    """
    address = scalar(reader.query("find_setting", ADDRESS_SETTING))
    secret = scalar(reader.query("find_setting", SECRET_SETTING))
    if address is None or secret is None:
        raise NotSupportedError("callback_url()", "embedded", "start 'osp serve' on this database to receive the call")
    return f"{address}/webhooks/runs/{quote(key, safe='')}/{quote(name, safe='')}?token={token_of(secret, key, name)}"


def token_of(secret: str, key: str, name: str) -> str:
    """Return the token that authenticates the callback URL for a message key and name.

    Changing the formula would invalidate every URL that has been handed out.
    """
    return hmac.new(secret.encode(), f"{key}\n{name}".encode(), hashlib.sha256).hexdigest()
