"""An interrupt on the pages, and in bulk actions."""

import pytest

from tests.people.interrupts import pay
from tests.server.console.reading import send
from tests.server.console.visits import asked as asked_by
from tests.server.console.visits import link_to
from tests.server.security.world import world


async def answer_of(made, request):
    return (await made.client.find_request(request.id))[1].answer


@pytest.mark.parametrize("path", ["/inbox?at={0.id}", "/runs/{0.run_id}", "link"])
async def test_the_choices_are_labelled_with_their_values(path):
    async with world() as made:
        request, browser = await asked_by(made, pay.name, {}), await made.browser("approver")
        address = await link_to(made, request) if path == "link" else path.format(request)
        page = (await browser.get(address, follow_redirects=True)).text
        assert all(label in page for label in ("Approve (True)", "Reject (False)"))
        await send(browser, page, f"/requests/{request.id}/answer", "approve")
        assert await answer_of(made, request) is True


@pytest.mark.parametrize(("typed", "decision", "answer"), [("no", "text", "no"), ('"No!"', "reject", False)])
async def test_who_types_a_refusal_is_asked_which_they_mean(typed, decision, answer):
    async with world() as made:
        request, browser = await asked_by(made, pay.name, {}), await made.browser("approver")
        path = f"/requests/{request.id}"
        asked = await send(browser, (await browser.get(path)).text, f"{path}/answer", "respond", v=typed)
        assert "Which do you mean?" in asked.text
        assert await answer_of(made, request) is None
        await send(browser, asked.text, f"{path}/answer", decision)
        assert await answer_of(made, request) == answer


@pytest.mark.parametrize(("typed", "answer"), [("", None), ("false", False), ('"yes"', "yes")])
async def test_other_entries_mean_what_they_say(typed, answer):
    async with world() as made:
        request, browser = await asked_by(made, pay.name, {}), await made.browser("approver")
        path = f"/requests/{request.id}"
        await send(browser, (await browser.get(path)).text, f"{path}/answer", "respond", v=typed)
        assert await answer_of(made, request) == answer


async def test_a_bulk_vote_skips_an_interrupt():
    async with world() as made, made.http("approver") as http:
        request = await asked_by(made, pay.name, {})
        body = {"action": "approve", "requests": [{"id": request.id, "seen": request.seen}]}
        assert (await http.post("/api/v1/requests/bulk", json=body)).json()["items"][0]["code"] == "request-not-found"
        assert await answer_of(made, request) is None
