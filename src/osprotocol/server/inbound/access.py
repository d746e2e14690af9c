"""Which requests to ``/webhooks/`` are expected. The middleware asks before it reads a large body."""

from __future__ import annotations

import hmac
from typing import TYPE_CHECKING

from osprotocol._store.callback_urls import SECRET_SETTING, token_of
from osprotocol.errors import ReceiverNotFoundError

if TYPE_CHECKING:
    from osprotocol._services.services import Services


async def is_callback_token(services: Services, key: str, name: str, token: str) -> bool:
    """Return whether a step has created the callback URL with this token."""
    secret = await services.settings.get(SECRET_SETTING)
    return secret is not None and hmac.compare_digest(token.encode(), token_of(secret, key, name).encode())


async def is_expected(services: Services, path: str, token: str) -> bool:
    """Return whether a path is that of a receiver, or of a callback URL with its token."""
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
