"""Runs that ask people, a server that can mail them, and their calls over HTTP."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any

from osprotocol import Context, workflow
from osprotocol.server.settings import ChannelSettings, ServerSettings
from tests.mailing import MailServer
from tests.server.security.world import World, world


@workflow(name="decides")
async def decides(ctx: Context, approvers: list[str]) -> str | None:
    approval = await ctx.wait_for_approval("Pay?", approvers=approvers)
    return approval.approved_by


async def sent(it: World, person: str, method: str, path: str, body: Any = None) -> tuple[int, Any]:
    """Status and JSON of an answer."""
    async with it.http(person) as http:
        answer = await http.request(method, f"/api/v1{path}", json=body)
    return answer.status_code, answer.json() if answer.content else None


async def asked(it: World, *approvers: str) -> str:
    """Start a run that asks these people; gives the id of the request."""
    return (await it.question(await it.start("operator", "decides", list(approvers)))).id


@asynccontextmanager
async def mailing(mail: MailServer) -> AsyncIterator[World]:
    """A server with one channel."""
    settings = ServerSettings(channels=(ChannelSettings("mail", mail.url, "OSP_CHANNEL_MAIL"),))
    async with world(settings) as it:
        await it.services.addresses.set_channels(it.app.state.channels.kinds)
        yield it
