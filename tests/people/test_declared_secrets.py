"""A viewer sees no declared secret, wherever its model is in a payload."""

import asyncio
from dataclasses import dataclass
from typing import Annotated, Any

import pytest
from pydantic import BaseModel, Field, RootModel

from osprotocol import Context, connect, step, workflow
from osprotocol._foundation.tasks import cancel_all
from osprotocol.server.auth.redaction import redact_request
from osprotocol.server.channels.slack.messages import payload_text_of
from tests.browser.desk import until_open
from tests.served import Served
from tests.server.console.visits import listed
from tests.server.security.world import world

SECRET = Field(json_schema_extra={"writeOnly": True})


class Card(BaseModel):
    holder: str = "Kim"
    pin: Annotated[str, SECRET] = Field(serialization_alias="PIN")


@dataclass
class Door:
    codes: list[Annotated[str, SECRET]]
    spare: Annotated[Card, SECRET]


class Box(BaseModel):
    thing: Any = Field(serialization_alias="Thing")


CARD = Card(pin="canary")
PAYLOAD = {
    "cards": [1, CARD],
    "door": Door(["canary"], Card(holder="canary", pin="")),
    "box": Box(thing=(CARD,)),
    "root": RootModel[dict[int, Any]]({7: CARD}),
    "other": {"PIN": "public"},
}


@step
def new_card() -> Card:
    return CARD


@workflow(name="card-child")
async def child(ctx: Context) -> Card:
    return await ctx.step(new_card)


@workflow(name="card")
async def issue(ctx: Context, editable: bool) -> None:
    await ctx.step(new_card)
    await ctx.run(child)
    payload = PAYLOAD | {"box": None, "root": None} if editable else PAYLOAD  # these would come back as dicts
    await ctx.wait_for_approval("Issue?", payload=payload, edit=dict if editable else None)
    await ctx.wait_for_input("Another?", Card)


@pytest.mark.slow
@pytest.mark.parametrize("editable", [False, True])
async def test_only_viewers_and_the_export_lack_the_secret(client, editable):
    async with world(given=client) as it:
        request = await it.question(run := await it.start("operator", "card", editable))
        viewer, approver, admin = [await it.browser(one) for one in ("viewer", "approver", "admin")]
        found = [listed((await one.get("/inbox?view=all&text=canary")).text) for one in (viewer, approver)]
        assert (found, payload_text_of(request)) == ([[], [request.id]], None)
        await request.approve(
            by="approver", value=request.payload | {"cards": [{"PIN": "canary2"}]} if editable else None
        )
        await client.clock.settle()
        await (await it.question(run)).respond({"pin": "canary3"}, by="approver")
        await client.clock.settle()
        paths = [f"{api}/{path}" for api in ("", "/api/v1") for path in (f"requests/{request.id}", f"runs/{run}")]
        paths += ["/inbox?view=done", f"/api/v1/runs/{run}/steps", f"/api/v1/runs/{run}/events"]
        pages = [await viewer.get(path) for path in paths] + [await admin.get("/audit/decisions?format=ndjson")]
        assert [one.url.path for one in pages if "canary" in one.raise_for_status().text] == []
        assert all(word in pages[0].text for word in ("Kim", "public"))


async def test_a_gate_that_is_added_over_http_hides_it_too():
    async with world() as it, Served(it.client) as served:
        run = await it.start("operator", "guarded", "x")
        async with connect(served.url, token=it.secrets["operator"]) as remote:
            gate = asyncio.ensure_future((await remote.get(run)).wait_for_approval("Issue?", payload=PAYLOAD))
            await until_open(await it.client.get(run), 2)
            await cancel_all(gate)
        shown = str([redact_request(one, fully=True).payload for one in (await it.client.requests(open=None)).items])
        assert ("Kim" in shown, "canary" in shown) == (True, False)
