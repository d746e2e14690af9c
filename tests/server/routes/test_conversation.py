"""The state of a run and calls to it, over HTTP: who may do what, and what stays hidden."""

import pytest
from pydantic import BaseModel, Field

from osprotocol import Context, workflow
from osprotocol._values.redaction import MASK
from osprotocol.server.routes import conversation
from tests.server.routes.samples import call
from tests.server.security.world import world


class Card(BaseModel):
    holder: str
    pin: str = Field(serialization_alias="digits", json_schema_extra={"writeOnly": True})
    notes: str


@workflow(name="api-wallet")
async def wallet(ctx: Context, size: int = 0) -> None:
    ctx.publish(cards=[Card(holder="<b>Ann</b>", pin="canary-1", notes="x" * size)], api_key="canary-2")
    await ctx.wait_for_message("go")
    for number in range(1, 3):
        (await ctx.wait_for_call("next")).reply(number)


@pytest.mark.parametrize("size", [0, 70_000])
@pytest.mark.parametrize("path", ["/api/v1/runs/{}/state", "/api/v1/runs/{}/events", "/runs/{}"])
async def test_only_viewers_have_the_secrets_in_the_state_hidden(path, size):
    async with world() as made:
        address = path.format(await made.start("operator", "api-wallet", {"size": size}))
        viewer, operator = [(await (await made.browser(who)).get(address)).text for who in ("viewer", "operator")]
        assert ("Ann" in viewer, viewer.count("canary"), operator.count("canary")) == (True, 0, 2)


async def test_the_page_of_a_run_shows_its_state_as_text():
    async with world() as made:
        run = await made.start("operator", "api-wallet", {})
        assert "&lt;b&gt;Ann" in (await (await made.browser("viewer")).get(f"/runs/{run}")).text


@pytest.mark.parametrize("role", ["viewer", "approver"])
async def test_only_operators_call(role):
    async with world() as made:
        run = await made.start("operator", "api-wallet", {})
        assert (await call(made, role, "POST", f"/runs/{run}/calls", json={"name": "next"})).status_code == 403


async def test_a_pending_call_stays_for_its_repetition(monkeypatch):
    async with world() as made:
        run = await made.start("operator", "api-wallet", {})
        with monkeypatch.context() as patch:
            patch.setattr(conversation, "_LONG_POLL_MS", 1)
            first = (await call(made, "operator", "POST", f"/runs/{run}/calls", json={"name": "next"})).json()
        await (await made.client.get(run)).send("go")
        await made.client.clock.settle()
        second = await call(made, "operator", "POST", f"/runs/{run}/calls", json={"name": "next", "id": first["id"]})
        assert (first["pending"], second.json()["result"]) == (True, 1)


async def test_viewers_see_no_reply():
    async with world() as made:
        execution = await made.client.get(await made.start("operator", "api-wallet", {}))
        await execution.send("go")
        await execution.call("next")
        events = (await call(made, "viewer", "GET", f"/runs/{execution.id}/events")).json()["items"]
        assert [one["data"]["value"] for one in events if one["type"] == "call.answered"] == [MASK]
