"""Workflows whose events go out as webhooks, and the part of a server that sends them."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from osprotocol import Context, workflow
from osprotocol._services.services import Services
from osprotocol._services.webhooks.dispatcher import WebhookSupervisor
from osprotocol.client import Client
from osprotocol.server.outbound.webhooks import WebhookSender
from tests.services.opening import engine_of, services_of

ADDRESS = "https://runs.example.org"


@workflow(name="told")
async def told(ctx: Context, topic: str) -> str:
    approval = await ctx.wait_for_approval(f"Publish {topic}?", payload={"secret": topic})
    return "published" if approval.approved else "dropped"


@workflow(name="told.quick")
async def quick(ctx: Context) -> None: ...


@asynccontextmanager
async def serving(client: Client) -> AsyncIterator[Services]:
    """What `osp serve` does for webhooks."""
    engine = engine_of(client)
    async with WebhookSender(engine.clock) as sending, WebhookSupervisor(engine.database, sending.send, ADDRESS):
        yield services_of(client)
