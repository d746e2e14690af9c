"""Votes in Slack: whose they are, which count, and what everybody sees afterwards."""

from datetime import timedelta

import pytest

from osprotocol.errors import CorruptDatabaseError, InvalidOptionError
from tests.server.channels.slack.desk import ANN, BO, EVE, TEAM, desk
from tests.slacking import buttons, submission, text_of
from tests.zones import local_zone

pytestmark = pytest.mark.slow


@pytest.fixture
def _in_utc():
    with local_zone("UTC0"):
        yield


@pytest.mark.usefixtures("_in_utc")
async def test_a_vote_counts_and_the_message_is_rewritten_for_everybody() -> None:
    """The audit log says from which Slack account it came."""
    async with desk() as it:
        run = await it.ask("ann", "bo", payload={"amount": 500})
        messages = await it.look()
        assert len(messages) == 2
        await it.press(messages[0], "Approve", ANN)
        assert await run.result() == "approved"
        for message in await it.look():
            assert "ann approved this (Thu 00:00 UTC)." in text_of(message)
            assert (list(buttons(message)), "500" in text_of(message)) == (["Open"], False)
        [vote] = [one for one in await it.it.services.audit_log.entries(run=run.id) if one.action == "request.vote"]
        assert (vote.by, vote.via) == ("ann", f"slack {ANN}")
        assert it.slack.is_idle("chat.postEphemeral")


async def test_a_rejection_asks_for_the_reason() -> None:
    """In a window that says what is rejected."""
    async with desk() as it:
        run = await it.ask("ann", prompt="Pay 500?")
        [message] = await it.look()
        await it.press(message, "Reject", ANN)
        view = (await it.slack.next("views.open"))["view"]
        assert view["blocks"][0]["text"]["text"] == "Pay 500?"
        assert (await it.request(run)).status == "open"
        await it.clicks.handle(submission(view, "too much", ANN))
        request = await it.request(run)
        assert (request.status, request.responses[0].reason) == ("rejected", "too much")


async def test_a_message_says_how_many_votes_there_are() -> None:
    """Wherever they were given."""
    async with desk() as it:
        run = await it.ask("ann", "bo", required=2)
        await it.look()
        await run.approve(by="bo")
        assert all("1 of 2 approvals, by bo." in text_of(message) for message in await it.look())


async def test_somebody_in_the_channel_has_no_vote() -> None:
    """Only that person is told why, and how to get one."""
    async with desk() as it:
        run = await it.ask("@finance")
        [message] = await it.look()
        await it.press(message, "Approve", EVE)
        member, text = await it.told()
        assert member == EVE
        assert f"add the address {EVE} for the channel slack" in text
        assert (await it.request(run)).responses == ()


async def test_the_settings_say_which_address_slack_needs() -> None:
    """Who has confirmed one there can vote."""
    async with desk() as it:
        browser = await it.it.browser("approver")
        assert "Copy member ID" in (await browser.get("/settings")).text
        answer = await browser.put("/api/v1/me/reach", json={"addresses": [{"channel": "slack", "to": EVE}]})
        assert answer.status_code == 200
        await it.confirm("approver", EVE)
        run = await it.ask("approver")
        [message] = await it.look()
        await it.press(message, "Approve", EVE)
        assert [one.by for one in (await it.request(run)).responses] == ["approver"]


async def test_a_vote_in_a_channel_is_judged_like_any_other() -> None:
    """bo is in the group, and ann is not."""
    async with desk() as it:
        await it.it.services.users.change("bo", groups=["finance"], by="setup")
        run = await it.ask("@finance")
        [message] = await it.look()
        assert message["channel"] == f"D{TEAM}"
        await it.press(message, "Approve", ANN)
        assert await it.told() == (ANN, "Only @finance can answer this.")
        await it.press(message, "Approve", BO)
        assert [one.by for one in (await it.request(run)).responses] == ["bo"]


async def test_nobody_approves_their_own_run_in_slack() -> None:
    async with desk() as it:
        run = await it.ask("@finance", by="ann", four_eyes=True)
        [message] = await it.look()
        await it.press(message, "Approve", ANN)
        assert await it.told() == (ANN, "You started this run, so another person must decide.")
        assert (await it.request(run)).status == "open"


async def test_a_disabled_user_has_no_vote() -> None:
    async with desk() as it:
        run = await it.ask("ann")
        [message] = await it.look()
        await it.it.services.users.change("ann", disabled=True, by="setup")
        await it.press(message, "Approve", ANN)
        assert "belongs to no user" in (await it.told())[1]
        assert (await it.request(run)).status == "open"


async def test_a_look_up_that_fails_gives_no_vote(monkeypatch: pytest.MonkeyPatch) -> None:
    """Whatever the error is."""
    async with desk() as it:
        run = await it.ask("ann")
        [message] = await it.look()
        for error in (CorruptDatabaseError("users"), RuntimeError("a mistake")):

            async def fail(member: str, error: Exception = error) -> None:
                raise error

            monkeypatch.setattr(it.it.services.slack_accounts, "find_user", fail)
            await it.press(message, "Approve", ANN)
            assert "Your answer was not recorded" in (await it.told())[1]
        assert (await it.request(run)).status == "open"


async def test_a_vote_counts_only_for_the_version_that_was_shown() -> None:
    """An approver has changed the payload since."""
    async with desk() as it:
        run = await it.ask("ann", "bo", required=2, payload=5, edit={"type": "integer"})
        shown = (await it.look())[0]
        await run.approve(value=4, by="bo")
        await it.press(shown, "Approve", ANN)
        assert "This request has changed" in (await it.told())[1]
        assert [one.by for one in (await it.request(run)).responses] == ["bo"]


async def test_a_vote_that_is_too_late_is_told_privately() -> None:
    """And brings a message up to date that the server has forgotten."""
    async with desk() as it:
        run = await it.ask("ann")
        [message] = await it.look()
        await it.it.services.settings.set("posts", "[]")
        await run.reject(by="ann")
        assert "Approve" in buttons((await it.look())[0])
        await it.press(message, "Approve", ANN)
        assert await it.told() == (ANN, "You rejected this. Your answer was not recorded.")
        assert list(buttons((await it.look())[0])) == ["Open"]


async def test_a_slack_account_belongs_to_one_user() -> None:
    """Else one person could give the votes of two."""
    async with desk() as it:
        with pytest.raises(InvalidOptionError, match="is the Slack account of another user"):
            await it.reach("bo", ANN)
        await it.reach("@leads", ANN)
        await it.reach("ann", ANN, TEAM)


async def test_a_message_that_cannot_be_rewritten_is_tried_again() -> None:
    """But not if it was deleted."""
    async with desk() as it:
        run = await it.ask("ann")
        await it.look()
        await run.approve(by="ann")
        it.slack.errors["chat.update"] = "ratelimited"
        due_at = await it.board.work()
        assert due_at == it.it.client.clock.now() + timedelta(minutes=1) // timedelta(microseconds=1)
        it.slack.errors["chat.update"] = "message_not_found"
        assert await it.board.work() is None
        del it.slack.errors["chat.update"]
        await it.board.work()
        assert it.slack.is_idle("chat.update")


async def test_a_message_that_does_not_arrive_is_a_problem_with_advice() -> None:
    """Without the tokens."""
    async with desk() as it:
        it.slack.errors["chat.postMessage"] = "not_in_channel"
        await it.ask("@finance")
        await it.look()
        [failing] = (await it.it.services.addresses.get("@finance")).failing
        assert failing.problem == "Slack answered not_in_channel; check the ID, and invite the app to the channel"


@pytest.mark.parametrize(("header", "wait_s"), [("90", 90), ("soon", 60)])
async def test_a_method_is_not_called_again_before_retry_after(header: str, wait_s: int) -> None:
    """Other methods go on meanwhile, and all messages are rewritten afterwards."""
    async with desk() as it:
        clock, run = it.it.client.clock, await it.ask("ann", "bo")
        await it.look()
        await run.approve(by="ann")
        it.slack.retry_after["chat.update"] = header
        assert await it.board.work() == clock.now() + wait_s * 1_000_000
        await clock.advance(timedelta(seconds=wait_s - 1))
        await it.ask("@finance")
        assert (len(await it.look()), it.slack.limited) == (3, ["chat.update"])
        it.slack.retry_after.clear()
        await clock.advance(timedelta(seconds=1))
        assert ["ann approved this" in text_of(message) for message in await it.look()] == [True, True, False]


async def test_a_new_message_waits_for_retry_after_and_is_not_lost() -> None:
    async with desk() as it:
        it.slack.retry_after["chat.postMessage"] = "600"
        await it.ask("ann")
        for _ in range(10):
            await it.look()
            await it.it.client.clock.advance(timedelta(seconds=59))
        assert it.slack.limited == ["chat.postMessage"]
        it.slack.retry_after.clear()
        await it.it.client.clock.advance(timedelta(hours=1))
        assert len(await it.look()) == 1


async def test_a_user_has_no_vote_in_a_workflow_that_was_taken_away() -> None:
    """The user's own message stops showing the request."""
    async with desk() as it:
        run = await it.ask("ann", "bo", required=2)
        message = next(one for one in await it.look() if one["channel"] == f"D{ANN}")
        await it.it.services.users.change("ann", workflows=["other"], by="setup")
        await it.press(message, "Approve", ANN)
        assert "not recorded" in (await it.told())[1]
        await run.approve(by="bo")
        await it.look()
        assert it.slack.messages[message["ts"]]["text"] == "You can no longer see this request."
        assert [one.by for one in (await it.request(run)).responses] == ["bo"]
