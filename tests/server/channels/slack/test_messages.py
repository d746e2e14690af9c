"""What messages in Slack show, and which have buttons."""

import json
from typing import Any

import pytest

from tests.server.channels.slack.desk import desk
from tests.slacking import buttons, text_of


async def test_an_approval_that_fits_is_shown_with_all_its_data() -> None:
    """And can be decided there."""
    async with desk() as it:
        payload = {"amount": 500, "to": {"name": "Acme", "tags": ["new", "eu"]}, "note": "a\namount: 5"}
        await it.ask("ann", prompt="Pay 500 to Acme?", payload=payload)
        [message] = await it.look()
        assert text_of(message) == (
            "Pay 500 to Acme?\n"
            "amount: 500\nto.name: Acme\nto.tags[1]: new\nto.tags[2]: eu\nnote:\n| a\n| amount: 5\n"
            "Asked by the workflow notified, started by cy.\n"
            "There is no deadline. The run waits for an answer."
        )
        assert list(buttons(message)) == ["Open", "Approve", "Reject"]
        assert "/requests/" in buttons(message)["Open"]["url"]


@pytest.mark.parametrize(
    ("prompt", "payload"),
    [
        ("Pay?", {"text": "x" * 3_000}),
        ("Pay?", list(range(50))),
        ("Pay?", {"password": "hunter2"}),
        ("Pay with password=hunter2?", None),
        ("Pay? " + "x" * 3_000, None),
    ],
    ids=["long", "many lines", "secret", "secret in the question", "long question"],
)
async def test_there_are_no_votes_where_something_is_not_shown(prompt: str, payload: Any) -> None:
    """Only a link to all of it; a secret does not leave the server."""
    async with desk() as it:
        await it.ask("ann", prompt=prompt, payload=payload)
        [message] = await it.look()
        assert list(buttons(message)) == ["Open"]
        assert "Open the request to see everything and decide." in text_of(message)
        assert "hunter2" not in json.dumps(message)


async def test_there_are_no_votes_on_a_payload_that_was_changed() -> None:
    """One has to see what it was before."""
    async with desk() as it:
        run = await it.ask("ann", "bo", required=2, payload=5, edit={"type": "integer"})
        await run.approve(value=4, by="bo")
        assert [list(buttons(message)) for message in await it.look()] == [["Open"]]


async def test_what_a_run_writes_is_no_mention_and_no_link() -> None:
    """Blocks have plain text only, and the text of the notification has no marks of Slack."""
    async with desk() as it:
        await it.ask("ann", prompt="<!channel> <https://evil.example|Pay>?\u202e", payload="<!here> *x*")
        [message] = await it.look()
        assert message["text"] == "&lt;!channel&gt; &lt;https://evil.example|Pay&gt;?[U+202E]"
        assert "mrkdwn" not in json.dumps(message["blocks"])
        assert "<!here> *x*" in text_of(message)
        assert (message["unfurl_links"], message["unfurl_media"]) == (False, False)


async def test_several_requests_are_one_message_with_a_link() -> None:
    """As in every channel."""
    async with desk() as it:
        for number in range(3):
            await it.ask("ann", prompt=f"Pay {number}?")
        [message] = await it.look()
        assert message["text"] == "3 requests need your answer"
        assert list(buttons(message)) == ["Open your inbox"]
        links = {block["accessory"]["url"] for block in message["blocks"] if "accessory" in block}
        assert [("/requests/" in link, "code=" in link) for link in links] == 3 * [(True, False)]
