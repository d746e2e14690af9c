"""What notifications say."""

from datetime import timedelta
from typing import Any

import pytest

from osprotocol.protocol.reach import Address
from osprotocol.server.channels.messages import NotificationMessage, compose_message
from osprotocol.server.channels.slack.messages import SlackMessage, request_message
from tests.notifying import Office, office
from tests.zones import local_zone

ADDRESS = "https://runs.example.org"
LINK = f"{ADDRESS}/requests/r1-4?code=x"


async def letter_of(it: Office, zone: str = "UTC0") -> NotificationMessage:
    """The next message, from a server in that time zone."""
    await it.look()
    with local_zone(zone):
        return compose_message(it.sent[-1], ADDRESS, [LINK])


async def test_a_question_says_what_one_needs_to_know_before_one_looks() -> None:
    """Who asks, the votes, what happens without an answer, and why this person is asked; but not the payload."""
    async with office() as it:
        options = {"required": 2, "payload": {"iban": "NL02ABNA0123456789"}, "timeout": 3 * 86_400, "escalate": 3_600}
        run = await it.ask("ann", "bo", by="cy", prompt="Pay 500 to Acme?", escalate_to=["@leads"], **options)
        await run.approve(by="bo")
        letter = await letter_of(it)
        assert letter.subject == "Pay 500 to Acme? (until Sun 00:00 UTC)"
        assert letter.text == (
            "Pay 500 to Acme?\n\n"
            f"Look and decide: {LINK}\n\n"
            "Asked by the workflow notified, started by cy.\n"
            "1 of 2 approvals, by bo.\n"
            "Without an answer by Sun 00:00 UTC, it is rejected.\n"
            "From Thu 01:00 UTC on, @leads can answer too.\n"
            "You get this because you are an approver of this request.\n"
        )
        assert "NL02" not in letter.text + letter.html


@pytest.mark.parametrize(
    ("options", "told"),
    [
        ({}, "There is no deadline. The run waits for an answer."),
        ({"timeout": 60}, "Without an answer by Thu 00:01 UTC, it is rejected."),
        ({"timeout": 30 * 86_400}, "Without an answer by 31 Jan 2026 00:00 UTC, it is rejected."),
    ],
)
async def test_a_question_says_what_happens_without_an_answer(options: dict[str, Any], told: str) -> None:
    async with office() as it:
        await it.ask("ann", **options)
        assert told in (await letter_of(it)).notes


async def test_a_deadline_is_in_the_time_zone_of_the_server() -> None:
    async with office() as it:
        await it.ask("ann", timeout=60)
        assert "Without an answer by Wed 19:01 EST, it is rejected." in (await letter_of(it, "EST5")).notes


async def test_a_message_says_that_the_payload_was_changed() -> None:
    """Who has voted before wonders why they are asked again."""
    async with office() as it:
        run = await it.ask("ann", "bo", "cy", required=2, payload=5, edit={"type": "integer"})
        await run.approve(value=4, by="bo")
        assert (await letter_of(it)).notes[1:3] == (
            "bo changed it, so everyone votes again.",
            "1 of 2 approvals, by bo.",
        )


async def test_a_message_names_the_change_and_no_secret() -> None:
    """Also in its subject, which is all that a phone shows: the question still has the old amount."""
    async with office() as it:
        payload = {"amount": 500, "password": "old-one", "iban": "NL02"}
        run = await it.ask("ann", "bo", "cy", prompt="Pay 500?", required=2, payload=payload, edit={"type": "object"})
        await run.approve(value={**payload, "amount": 95_000, "password": "new-one"}, by="bo")
        letter = await letter_of(it)
        assert letter.subject == "Pay 500? (changed: Amount: 500 → 95000; Password changed)"
        assert tuple(map(str, letter.paragraphs)) == ("Pay 500?\n\nChanged: Amount: 500 → 95000; Password changed",)


async def slack_message_of(it: Office, run: Any) -> SlackMessage:
    await it.look()
    [question] = it.sent[-1].requests
    return request_message(run.requests[0], question.request, at=0, link=LINK)


async def test_a_message_in_slack_names_the_change() -> None:
    async with office() as it:
        run = await it.ask("ann", "bo", prompt="Pay 500?", required=2, payload={"amount": 500}, edit={"type": "object"})
        await run.approve(value={"amount": 95_000}, by="bo")
        assert "Amount: 500 → 95000" in str((await slack_message_of(it, run)).blocks)


async def test_a_message_in_slack_has_no_button_to_approve_a_file() -> None:
    async with office() as it:
        file = {"$file": "invoice.pdf", "type": "application/pdf", "size": 1, "sha256": "a" * 64}
        run = await it.ask("ann", payload={"invoice": file})
        assert "Approve" not in str((await slack_message_of(it, run)).blocks)


async def test_a_message_says_why_somebody_gets_it() -> None:
    """As a member, for somebody else, or because nobody is named."""
    async with office() as it:
        await it.add("di", "finance")
        await it.ask("@finance")
        assert (await letter_of(it)).notes[-1] == "You get this because you are in the group finance."
        await it.services.users.set_away("ann", it.client.clock.moment + timedelta(days=1), "bo", by="ann")
        await it.ask("ann")
        assert (await letter_of(it)).notes[-1] == "You get this because you can answer for ann."
        await it.reach("*", Address(channel="chat"))
        await it.ask()
        assert (await letter_of(it)).notes[-1] == "You get this because the request names no approvers."
        await it.reach("@leads", Address(channel="chat"))
        await it.ask("@leads")
        assert (await letter_of(it)).notes[-1] == "You get this because you are in the group leads."


async def test_what_a_run_writes_cannot_deceive() -> None:
    """No line break gets into a subject, no markup into a page; invisible characters and secrets are marked."""
    async with office() as it:
        prompt = "Pay?\r\nBcc: eve@example.org\u202e\u200b <a href='https://evil.example'>x</a> password=hunter2"
        await it.ask("ann", prompt=prompt)
        letter = await letter_of(it)
        assert "\r" not in letter.subject + letter.text
        assert "\n" not in letter.subject
        assert "[U+202E][U+200B]" in letter.text
        assert letter.html.count("<a ") == 1
        assert "hunter2" not in letter.text + letter.html + letter.subject


async def test_several_questions_are_one_list_with_a_link_to_each_and_to_the_inbox() -> None:
    """The first ten are named. What a run writes is no markup there either."""
    async with office() as it:
        for number in range(12):
            await it.ask("ann", prompt=f"Pay <b>{number}?", by="bo")
        await it.look()
        letter = compose_message(it.sent[-1], ADDRESS, [f"{LINK}{number}" for number in range(10)])
        assert (letter.subject, letter.link) == ("12 requests need your answer", f"{ADDRESS}/inbox")
        assert f"- Pay <b>9?, started by bo\n  {LINK}9\n- and 2 more\n" in letter.text
        assert f'- <a href="{LINK}9">Pay &lt;b&gt;9?, started by bo</a>\n- and 2 more</p>' in letter.html
        assert "10?" not in letter.text


async def test_an_outcome_names_who_decided() -> None:
    """And the end of a run names the workflow."""
    async with office() as it:
        await it.reach("cy", Address(channel="mail", to="cy@example.org", outcomes=True))
        run = await it.ask("ann", by="cy", prompt="Pay 500?")
        await it.look()
        await run.reject(by="ann")
        await it.client.clock.settle()
        letter = await letter_of(it)
        assert (letter.subject, letter.link) == ("Your run “Pay 500?” has completed", f"{ADDRESS}/runs/{run.id}")
        assert "- Rejected by ann. Pay 500?\n- Your run “Pay 500?” has completed." in letter.text
        news = it.sent[-1]
        one = compose_message(news._replace(results=news.results[:1]), ADDRESS, ())
        assert (one.subject, one.paragraphs[0]) == ("Pay 500?", "Rejected by ann.")
        assert one.link.startswith(f"{ADDRESS}/requests/{run.id}-")
        other = compose_message(news._replace(results=news.results[1:]), ADDRESS, ())
        assert (other.subject, other.link) == ("Your run “Pay 500?” has completed", f"{ADDRESS}/runs/{run.id}")
