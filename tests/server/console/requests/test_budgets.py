"""What a run has spent, and the question for more, on the pages."""

from osprotocol import Budget, Context, RunStatus, current_step, workflow
from tests.server.console.reading import form_in, send
from tests.server.console.visits import text_of
from tests.server.security.world import world


async def buy(usd: float) -> float:
    current_step().spend(usd=usd, tokens=10)
    return usd


@workflow(name="page-shop", budget=Budget(usd=5))
async def shop(ctx: Context, usd: float) -> float:
    return await ctx.step(buy, usd) + await ctx.step(buy, 1)


async def test_a_person_raises_a_budget_on_its_page() -> None:
    """The form proposes an amount, and the page of the run says what it may spend then."""
    async with world() as made:
        run_id = await made.start("operator", "page-shop", 6)
        request = await made.question(run_id)
        browser = await made.browser("approver")
        assert "Spent $6.00 of $5.00, 10 tokens" in text_of((await browser.get(f"/runs/{run_id}")).text)
        page = (await browser.get(f"/requests/{request.id}")).text
        assert "The run has spent its budget" in text_of(page)
        assert "More US dollars" in text_of(page)
        action = f"/requests/{request.id}/answer"
        assert dict(form_in(page, action))["v"] == "5"
        assert (await send(browser, page, action, "respond")).status_code == 303
        await made.client.clock.settle()
        assert (await made.client.get(run_id)).status is RunStatus.COMPLETED
        assert "Spent $7.00 of $10.00, 20 tokens" in text_of((await browser.get(f"/runs/{run_id}")).text)


async def test_a_budget_can_be_given_over_http() -> None:
    """As an option of the run; the snapshot has what was spent."""
    async with world() as made, made.http("operator") as http:
        options = {"budget": {"tokens": 5}}
        started = await http.post("/api/v1/runs", json={"workflow": "page-shop", "input": 1, "options": options})
        assert started.status_code == 201, started.text
        await made.client.clock.settle()
        run = (await http.get(f"/api/v1/runs/{started.json()['id']}")).json()
        assert run["spending"] == {"usd": 1.0, "tokens": 10, "budgetUsd": None, "budgetTokens": 5}
        for odd in ({}, {"usd": -1}, {"usd": "5"}, {"tokens": 1.5}, {"eur": 5}):
            answer = await http.post("/api/v1/runs", json={"workflow": "page-shop", "options": {"budget": odd}})
            assert answer.status_code in (400, 422), (odd, answer.text)
