"""The check that a server makes before it starts, with or without a person who can sign in."""

from datetime import timedelta
from pathlib import Path

from osprotocol import testing
from osprotocol.server.settings import ServerSettings
from osprotocol.server.start_checks import check_start
from tests.server.security.world import password_hash
from tests.services.opening import services_of


async def check(settings: ServerSettings, *, people: str = "", path: Path | None = None) -> list[str]:
    """Check a start, with nobody, or with a person who has a password, a token or neither."""
    async with testing.connect(autojump=False) as client:
        services = services_of(client)
        if people:
            hashed = password_hash() if "password" in people else None
            await services.users.add("ann", ["admin"], password_hash=hashed, by="x")
        if "token" in people:
            await services.tokens.add("ann", "x", ["admin"], by="x")
        if "old" in people:
            soon = client.clock.moment + timedelta(minutes=1)
            await services.tokens.add("ann", "x", ["admin"], expires_at=soon, by="x")
            await client.clock.advance(timedelta(hours=1))
        if "revoked" in people:
            token, _ = await services.tokens.add("ann", "x", ["admin"], by="x")
            await services.tokens.revoke(token.id, by="x")
        if "disabled" in people:
            await services.users.change("ann", disabled=True, by="x")
        return await check_start(settings, services, [path] if path else [])
