"""An input with very many problems gets a short answer, with the first ones and a count."""

import json

import pytest

from osprotocol import Context, workflow
from osprotocol.errors import InvalidAnswerError, InvalidValueError
from tests.server.agents.calls import agents, call, text_of
from tests.server.console.reading import send
from tests.server.security.world import world

pytestmark = pytest.mark.slow
WRONG = ["x"] * 50_000
COUNT = "has 50,000 problems in all"
FEW_KILOBYTES = 4_000


@workflow(name="many_problems")
async def load(ctx: Context, rows: list[int]) -> None:
    await ctx.wait_for_input("More?", list[int] | None)


@workflow(name="many-problems.listen")
async def listen(ctx: Context) -> None:
    await ctx.wait_for_message("rows", list[int])


@workflow(name="many-problems.totals")
async def totals(ctx: Context, totals: dict[str, int]) -> None:
    pass


async def test_a_start_in_python_has_the_first_problems_and_a_count():
    async with world():
        with pytest.raises(InvalidValueError, match=COUNT) as caught:
            await load.start(WRONG)
    *first, count = caught.value.problems
    assert ([path for path, _ in first], count) == ([f"$.rows[{index}]" for index in range(10)], ("$", COUNT))


@pytest.mark.parametrize(
    "body",
    [{"input": {"rows": WRONG}}, {"input": [1], "notes": dict.fromkeys(range(50_000), 1)}],
    ids=["input", "notes"],
)
async def test_a_start_over_http_gets_a_short_answer(body):
    async with world() as made, made.http("operator") as http:
        answer = await http.post("/api/v1/runs", json={"workflow": load.name, **body})
    assert (answer.status_code, answer.json()["errors"][-1]) == (422, ["$", COUNT])
    assert len(answer.content) < FEW_KILOBYTES


async def test_a_start_over_mcp_names_the_first_problem_and_the_count():
    pytest.importorskip("mcp", reason="the extra [mcp] is not installed")
    async with agents() as made:
        text = text_of(await call(made, "clerk", load.name, rows=WRONG))
    assert f"{COUNT}; $.rows[0]: " in text


async def test_the_console_shows_where_the_first_problems_are_and_the_count():
    action = f"/workflows/{totals.name}/start"
    async with world() as made:
        browser = await made.browser("operator")
        page = (await browser.get(action)).text
        typed = json.dumps({f"k{number}": "x" for number in range(20_000)})
        page = (await send(browser, page, action, "start", v__totals=typed)).text
    assert ["Totals: k9: " in page, "k10: " in page, "has 20,000 problems in all" in page] == [True, False, True]


async def test_an_answer_is_rejected_at_once():
    async with world() as made:
        execution = await load.start([])
        await made.client.clock.settle()
        with pytest.raises(InvalidAnswerError, match=r"has 200 or more problems in all; \$\[0\]: must be an integer"):
            await execution.respond(WRONG)


async def test_a_message_is_rejected_at_once():
    async with world() as made:
        execution = await listen.start()
        await made.client.clock.settle()
        with pytest.raises(InvalidAnswerError, match="has 200 or more problems in all"):
            await execution.send("rows", WRONG)


async def test_unknown_query_parameters_are_counted():
    async with world() as made, made.http("operator") as http:
        answer = await http.get("/api/v1/runs", params={f"p{number}": 1 for number in range(500)})
    assert answer.json()["errors"][10:] == [["$", "has 500 problems in all"]]
