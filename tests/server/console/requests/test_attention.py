"""What a run needs of those who look after it: it is theirs to decide, and no question to the people in the inbox."""

import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol.protocol.request import Request
from tests.server.console import questions
from tests.server.console.reading import buttons_in, send
from tests.server.console.visits import opened, text_of
from tests.server.security.world import World, world

pytestmark = pytest.mark.slow

assert questions.two.name == "page-two"  # started by name

PROMPT = "Step 'pay' was interrupted."


async def interrupted(made: World, payload: str = '{"reason":"interrupted","step":"pay","key":"1"}') -> Request:
    """A run that waits to be told how it goes on."""
    run_id = await made.start("operator", "page-two", ["ann", "bea"])
    command = c.OpenRequest(None, 0, "attention", "9", PROMPT, payload, shown_digest(PROMPT, payload))
    await made.client._engine.execute(run_id, command)
    return (await made.client.requests(run_id=run_id, kind="attention")).items[0]


def action_of(request: Request) -> str:
    return f"/requests/{request.id}/answer"


async def test_an_operator_lets_a_stopped_run_try_again() -> None:
    """On its own page, where the buttons are beside what happened."""
    async with world() as made:
        request = await interrupted(made)
        browser, page = await opened(made, "operator", f"/runs/{request.run_id}")
        assert PROMPT in text_of(page).replace("&#39;", "'")
        assert (await send(browser, page, action_of(request), "retry")).status_code == 303
        assert (await made.client._engine.find_request(request.id)).answer == "retry"


async def test_an_operator_skips_a_step_with_a_value() -> None:
    """As JSON; without one it comes back."""
    async with world() as made:
        request = await interrupted(made)
        browser, page = await opened(made, "operator", f"/requests/{request.id}")
        assert (await send(browser, page, action_of(request), "skip")).status_code == 422
        await send(browser, page, action_of(request), "skip", v='"paid by hand"')
        answer = (await made.client._engine.find_request(request.id)).answer
        assert answer == {"action": "skip", "value": "paid by hand"}


async def test_a_difference_that_can_be_accepted_has_a_button() -> None:
    """Only then."""
    async with world() as made:
        plain = await interrupted(made)
        changed = await interrupted(made, '{"reason":"mismatch","key":"1","accept":{"name":"pay","digest":"x"}}')
        offered = []
        for request in (plain, changed):
            _, page = await opened(made, "operator", f"/requests/{request.id}")
            offered.append(("decision", "accept") in buttons_in(page, action_of(request)))
        assert offered == [False, True]


@pytest.mark.parametrize("person", ["approver", "viewer"])
async def test_others_see_who_decides_it_and_are_refused(person: str) -> None:
    """By the page, by the API and by the run's id."""
    async with world() as made:
        request = await interrupted(made)
        browser, page = await opened(made, person, f"/requests/{request.id}")
        assert "Only people with the role operator can answer this." in page
        assert not buttons_in(page, action_of(request))
        forged = {"decision": "retry", "seen": request.seen}
        assert (await browser.post(action_of(request), data=forged)).status_code == 403
        async with made.http(person) as http:
            for path in (f"requests/{request.id}", f"runs/{request.run_id}"):
                answer = await http.post(f"/api/v1/{path}/respond", json={"value": "retry"})
                assert answer.status_code == 403
                assert "operator" in answer.json()["detail"]
        assert (await made.client._engine.find_request(request.id)).status == "open"


async def test_an_operator_answers_no_question_to_people() -> None:
    """Neither an input by the API nor an approval."""
    async with world() as made:
        run_id = await made.start("operator", "page-number", None)
        async with made.http("operator") as http:
            answer = await http.post(f"/api/v1/runs/{run_id}/respond", json={"value": 3})
        assert answer.status_code == 403
        assert "approver" in answer.json()["detail"]


async def test_it_is_in_nobodys_inbox() -> None:
    """Neither in the list nor in the number beside it; approvers are not told of it at all."""
    async with world() as made:
        await made.add_person("cleo", "operator", "approver")
        request = await interrupted(made)
        for person in ("approver", "cleo"):
            _, page = await opened(made, person, "/inbox?view=all")
            assert request.id not in page
            assert 'data-inbox=""' in page


async def test_it_stands_with_what_failed() -> None:
    """On the first page, with a way to the run."""
    async with world() as made:
        request = await interrupted(made)
        _, page = await opened(made, "operator", "/")
        failed = page.split("Failed and stuck")[1]
        assert f'href="/runs/{request.run_id}"' in failed
        assert "stopped" in failed
        assert "1 run stopped and needs a developer." in page


async def test_a_program_asks_for_what_its_person_may_answer() -> None:
    """`mine` has attention for those who may steer, questions for those who may answer."""
    async with world() as made:
        stopped = await interrupted(made)
        question = await made.start("operator", "page-number", None)
        found = {}
        for person in ("operator", "approver", "viewer"):
            async with made.http(person) as http:
                items = (await http.get("/api/v1/requests?mine=true")).json()["items"]
                found[person] = {one["runId"] for one in items}
        assert found == {"operator": {stopped.run_id}, "approver": {question}, "viewer": set()}


async def test_what_only_the_engine_needs_is_folded() -> None:
    """Both sides of a difference are in sight, digests are with the rest of the data."""
    payload = '{"reason":"mismatch","key":"1","recorded":"step pay","asked":"step refund","tried":["a20fa0739acf"]}'
    async with world() as made:
        request = await interrupted(made, payload)
        _, page = await opened(made, "operator", f"/requests/{request.id}")
        shown, _, proof = page.partition("As data")
        assert "step refund" in shown
        assert "a20fa0739acf" not in shown
        assert "a20fa0739acf" in proof
