"""Approve and reject answer an interrupt with True and False, in this process and through a server."""

from contextlib import asynccontextmanager

import pytest

from osprotocol import connect, errors, testing
from osprotocol._client.engine_access import engine_of
from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._text.refusals import sounds_like_no
from osprotocol.engine import RequestFilter
from tests.people.interrupts import beside, pay
from tests.served import Served


@pytest.fixture(params=["embedded", "http"])
def waiting(request):
    """Starts a run, and gives a handle to it once it waits."""

    @asynccontextmanager
    async def start(flow, *arguments):
        async with testing.connect(autojump=False) as client:
            run = await flow.start(*arguments)
            await client.clock.settle()
            if request.param == "embedded":
                yield run
                return
            async with (
                Served(client) as served,
                connect(served.url, token=(await served.token_of("ann")).secret) as remote,
            ):
                yield await remote.get(run.id)

    return start


@pytest.mark.parametrize(("verb", "value"), [("approve", True), ("reject", False)])
async def test_a_vote_is_the_answer_of_an_input_with_its_reason(waiting, verb, value):
    async with waiting(pay) as run:
        done = await getattr(run, verb)("why")
        assert (done.kind, done.status, done.answer, done.responses[0].reason) == ("input", "answered", value, "why")
        assert await run.result() == f"got {value}"


async def test_the_public_fields_are_those_of_a_plain_input(waiting):
    async with waiting(beside, "input") as run:
        interrupt, plain = (request.to_wire() for request in run.requests)
        assert {name for name in interrupt if interrupt[name] != plain[name]} == {"id", "prompt", "digest"}
        assert interrupt["schema"] == {}


async def test_every_way_to_read_a_request_tells_an_interrupt_from_a_plain_input(waiting):
    async with waiting(beside, "input") as run:
        engine, requests = engine_of(run), run.requests
        listed = (await engine.requests(RequestFilter(), 10, None)).items
        found = [await engine.find_request(request.id) for request in requests]
        answered = [await request.respond("x" * 100_000) for request in requests]
        closed = (await engine.requests(RequestFilter(False), 10, None)).items
        for read in (requests, listed, found, answered, closed):
            assert [request.prompt for request in read if is_interrupt(request)] == ["Pay?"]


async def test_a_repeated_vote_changes_nothing_and_the_log_has_its_value_once(waiting):
    async with waiting(pay) as run:
        [request] = run.requests
        assert await request.reject() == await request.reject()
        for late in (request.approve, run.approve):
            with pytest.raises(errors.RequestClosedError, match="already answered"):
                await late()
        [line] = await run.read_logs()
        assert line.message.endswith(f"answered interrupt {request.id} with False")


async def test_text_stays_text_and_the_log_warns_of_a_refusal(waiting):
    async with waiting(pay) as run:
        await run.respond("no")
        assert await run.result() == "got 'no'"
        assert [line.level for line in await run.read_logs()] == ["warning"]


@pytest.mark.parametrize(
    ("approver", "options", "error"),
    [
        ("bob", {}, errors.NotAnApproverError),
        ("", {"value": 5}, errors.InvalidAnswerError),
        ("", {"seen": "2:0"}, errors.StaleRequestError),
    ],
)
async def test_a_vote_is_checked_as_any_answer(waiting, approver, options, error):
    async with waiting(pay, approver) as run:
        with pytest.raises(error):
            await run.approve(**options)


async def test_an_open_approval_takes_precedence(waiting):
    async with waiting(beside, "approval") as run:
        assert [(await run.approve()).prompt, (await run.reject()).prompt] == ["Ship?", "Pay?"]


async def test_beside_the_approval_of_a_child_an_interrupt_must_be_named(waiting):
    async with waiting(beside, "child") as run:
        with pytest.raises(errors.RequestNotFoundError, match="a child run has one"):
            await run.approve()
        assert (await run.approve(request_id=run.requests[0].id)).answer is True


async def test_one_of_several_interrupts_must_be_named(waiting):
    async with waiting(beside, "interrupt") as run:
        with pytest.raises(errors.AmbiguousRequestError, match="2 open requests of kind input"):
            await run.approve()


async def test_another_input_takes_no_vote(waiting):
    async with waiting(beside, "input") as run:
        with pytest.raises(errors.RequestNotFoundError, match="answer it with respond"):
            await run.requests[1].approve()


async def test_a_scripted_person_votes_only_with_a_prompt():
    async with testing.connect(people=testing.People(testing.Person("ann").approve().reject("Pay"))):
        assert await (await pay.start()).result() == "got False"


def test_refusals_are_recognized_as_people_type_them():
    refusals = ["no", " No. ", "N", "no, too much", "Don’t", "do not pay", "REJECTED", "False", "cancel", "nein"]
    refusals += ["nope", "don't", "I do not approve", "we cannot pay", "I won't", "this is not ours", "👎"]
    others = ["yes", "Nora", "November", "pay now", "", "pay, and do not tell", False, {"no": 1}]
    assert list(filter(sounds_like_no, refusals + others)) == refusals
