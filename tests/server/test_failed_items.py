"""A server names failed items in the console and to its clients, but not those of a hidden child."""

import pytest

from osprotocol import Context, workflow
from osprotocol._client.run_errors import error_of
from osprotocol.protocol.http import RunDetail
from tests.server.console.visits import opened, text_of
from tests.server.security.world import world

pytestmark = pytest.mark.slow


def parse(path: str) -> None:
    raise ValueError("no header")


@workflow(name="served_items")
async def load(ctx: Context) -> None:
    await ctx.map(parse, ["<b>bad</b>.csv"])


@workflow(name="served_items_parent")
async def parent(ctx: Context) -> None:
    await ctx.run(load)


async def failed_run_id(flow):
    run = await flow.start()
    assert await run.wait() == "failed"
    return run.id


async def test_the_page_of_a_run_names_the_item_above_the_timeline():
    async with world() as made:
        _, page = await opened(made, "viewer", f"/runs/{await failed_run_id(load)}")
    summary = page.partition('id="failure-title"')[2].partition("Full traceback")[0]
    assert "item [0]: path=&lt;b&gt;bad&lt;/b&gt;.csv" in text_of(summary)


async def test_what_a_client_receives_gives_the_error_its_note():
    async with world() as made, made.http("viewer") as http:
        answer = await http.get(f"/api/v1/runs/{await failed_run_id(load)}")
    assert error_of(RunDetail.model_validate(answer.json())).__notes__ == ["item [0]: path=<b>bad</b>.csv"]


@pytest.mark.parametrize("path", ["", "/steps", "/events", "/logs"])
async def test_the_item_of_a_hidden_child_is_hidden(path):
    async with world() as made:
        await made.add_token("limited", "viewer", "viewer", workflows=["served_items_parent"])
        run_id = await failed_run_id(parent)
        async with made.http("limited") as http:
            answer = await http.get(f"/api/v1/runs/{run_id}{path}")
    assert (answer.status_code, "bad" in answer.text) == (200, False)
