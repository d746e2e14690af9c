"""A validator that crashes on an answer has not rejected it: the run keeps the answer, and asks for attention."""

from typing import Annotated

import pytest
from pydantic import AfterValidator, BaseModel

from osprotocol import Context, workflow
from osprotocol.connect import connect_hooked
from tests.processes.waiting import until_it

REGIONS = {}


class Order(BaseModel):
    country: Annotated[str, AfterValidator(lambda country: country if country == "de" else REGIONS[country])]


@workflow(name="crashing_validators")
async def order(ctx: Context, kind: str) -> str:
    if kind == "message":
        return (await ctx.wait_for_message("order", Order)).country
    if kind == "input":
        return (await ctx.wait_for_input("Where?", Order)).country
    return (await ctx.wait_for_approval("Ship?", payload=Order(country="de"), edit=Order)).value.country


ANSWER_BY_KIND = {
    "message": lambda run: run.send("order", {"country": "fr"}),
    "input": lambda run: run.respond({"country": "fr"}),
    "approval": lambda run: run.approve(value={"country": "fr"}, by="ann"),
}


async def until_it_waits(run, *, for_attention):
    async def is_waiting():
        await run.refresh()
        return run.status == "awaiting" and any(one.kind == "attention" for one in run.requests) == for_attention

    await until_it(is_waiting)


@pytest.mark.parametrize("linger_ms", [0, 600_000], ids=["parked", "in memory"])
@pytest.mark.parametrize("kind", ANSWER_BY_KIND)
async def test_the_answer_reaches_the_code_once_its_validator_works(kind, linger_ms, tmp_path, monkeypatch):
    async with connect_hooked(tmp_path / "runs.db", durability="off", linger_ms=linger_ms) as client:
        run = await client.start(order, kind)
        await until_it_waits(run, for_attention=False)
        await ANSWER_BY_KIND[kind](run)
        await until_it_waits(run, for_attention=True)
        assert "KeyError: 'fr'" in run.requests[0].prompt
        monkeypatch.setitem(REGIONS, "fr", "eu")
        await run.respond("retry")
        assert await run.result == "eu"
