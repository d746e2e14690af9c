"""Checks whether a path under ``/webhooks/`` is a real endpoint of this server.

An endpoint is either a *receiver*, which an operator has registered under a name, or a *callback URL*, which a step has
created and which carries a token. `http/middleware.py` accepts a large body only for these.
"""

import hmac

from osprotocol._store.callback_urls import SECRET_SETTING, token_of
from osprotocol.errors import ReceiverNotFoundError
lazy from osprotocol._services.services import Services


async def is_callback_token(services: Services, key: str, name: str, token: str) -> bool:
    """Return whether a token is the valid one for the callback URL with this message key and name.

    Tokens are not stored, but derived from the server's secret, the key and the name.
    """
    secret = await services.settings.get(SECRET_SETTING)
    return secret is not None and hmac.compare_digest(token.encode(), token_of(secret, key, name).encode())


async def is_webhook_endpoint(services: Services, path: str, token: str) -> bool:
    """Return whether a path belongs to an existing receiver, or to a callback URL for which `token` is valid."""
    match path.split("/"):
        case ["", "webhooks", "runs", key, name]:
            return await is_callback_token(services, key, name, token)
        case ["", "webhooks", name]:
            try:
                await services.receivers.find(name)
            except ReceiverNotFoundError:
                return False
            return True
        case _:
            return False
