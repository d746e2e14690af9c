"""Text stays text: in the bytes of a mail, and in what Apprise sends to chats."""

# ruff: noqa: F811 - a fixture is imported
import re
from email import message_from_bytes, policy
from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from osprotocol.errors import InvalidOptionError
from osprotocol.server.channels.apprise import AppriseSender
from osprotocol.server.channels.mail import MailSender
from osprotocol.server.channels.markup import break_markup, escape_markdown
from osprotocol.server.channels.messages import Listing, NotificationMessage
from tests.server.channels.letters import (
    DISCORD,
    LINK,
    TELEGRAM,
    letter,
    posted,  # noqa: F401 - a fixture
    settings,
    texts_in,
)

pytestmark = pytest.mark.slow

SMTP = "smtp://mail.invalid?from=runs@example.org"
ENCODED = "=?utf-8?q?Acme=0D=0AReply-To:_x@example.org?="
PARTS = [ENCODED, "=?utf-8?b?DQpCY2M6IHg=?=", "=?", "?=", "\r\n", "\n", "\x85", "\u2028", "Bcc: x", "é", "x" * 80, ";"]


@given(st.lists(st.sampled_from([*PARTS, "a b", "😀" * 20]), min_size=1, max_size=6).map("".join), st.booleans())
@example(f"Pay {ENCODED}", False)
@example("x" * 69, False)
@example("x" * 70, False)
def test_a_subject_is_read_as_it_was_written_and_adds_no_header(subject: str, is_reply: bool) -> None:
    mail = MailSender(settings(SMTP))
    message, plain = (mail.message("ann@example.org", letter(one, is_reply=is_reply)) for one in (subject, "Pay?"))
    sent = message.as_bytes(policy=message.policy.clone(linesep="\r\n"))
    assert message_from_bytes(sent).keys() == plain.keys()
    if subject.isprintable():
        assert message_from_bytes(sent, policy=policy.default)["Subject"] == "Re: " * is_reply + subject


@pytest.mark.parametrize(
    "to", [f"{ENCODED}@example.org", "a@example.org, b@example.org", "A <a@example.org>", "a@example.org\nBcc: b"]
)
def test_only_one_plain_address_gets_mail(to: str) -> None:
    """The address of a company account may be any text."""
    assert MailSender(settings(SMTP)).send(to, letter()) == "this is not an e-mail address"


def test_the_name_of_the_sender_adds_no_header() -> None:
    with pytest.raises(InvalidOptionError, match="has no sender"):
        MailSender(settings("smtp://mail.invalid?from==?utf-8?q?A=0D=0ABcc=3A_x?= <runs@example.org>"))


# ---------------------------------------------------------------------------- chats

HOSTILE = (
    "@everyone x@here.now <!channel> <@123> <at>a</at> [pay](https://e.example) <https://e.example|pay> ~~5~~ ||0||"
)
MARKUP = re.compile(r"@(everyone|here|123)|<!channel|<at>|\]\(https|<https|~~|\|\|")
MATTERMOST = f"mmost://127.0.0.1/{'a' * 32}"
TEAMS = "workflow://127.0.0.1/workflow/signature"


def with_text(text: str) -> NotificationMessage:
    return NotificationMessage(text, (text, Listing("Two:", ((text, LINK),), 0)), LINK, "Look", (text,), 0)


@pytest.mark.parametrize(
    "url",
    [
        DISCORD,
        f"{DISCORD}?format=markdown",
        MATTERMOST,
        TEAMS,
        TELEGRAM,
        f"{TELEGRAM}?format=markdown",
        "slack://T1JJ3T3L2/A1BRTD4JD/TIiajkdnlazkcOXrIdevi7FQ/#team",
        "gchat://space/key/token",
        "rocket://web/token@127.0.0.1/#team",
    ],
    ids=lambda url: url[:5] + url[-5:],
)
def test_no_chat_gets_a_mention_a_tag_or_a_masked_link(url: str, posted: list[Any]) -> None:
    assert AppriseSender(settings(url, "chat")).send("", with_text(HOSTILE)) is None
    sent = "\n".join(texts_in(posted))
    assert sent.count("everyone") == 4
    assert MARKUP.findall(sent) == []
    assert LINK in sent.replace("\\", "")


def shown(markdown: str) -> str:
    """What CommonMark shows of a text; it fails if that has any formatting."""
    blocks = MarkdownIt().enable("strikethrough").parse(markdown)
    assert {block.type for block in blocks} <= {"paragraph_open", "inline", "paragraph_close"}
    spans = [span for block in blocks for span in block.children or ()]
    assert {span.type for span in spans} <= {"text", "softbreak"}
    return "".join(span.content or "\n" for span in spans).replace("\u200b", "")


@pytest.mark.parametrize(
    "url", [DISCORD, f"{DISCORD}?format=markdown", MATTERMOST, f"{MATTERMOST}?format=markdown", TEAMS]
)
def test_markdown_is_escaped_once_in_title_and_body(url: str, posted: list[Any]) -> None:
    text = r"**5** _a_ `b` \* <i>"
    AppriseSender(settings(url, "chat")).send(
        "", NotificationMessage(text, (text,), "https://runs.example.org", "Look", (), 0)
    )
    sent = [one.removeprefix("# ") for one in texts_in(posted) if "*5" in one]  # Apprise may make the title a heading
    assert "".join(map(shown, sent)).count(text) == 2


@given(st.lists(st.sampled_from([*"*_~`[]()<>#+-=!\\&|@:.1a", "\n", "a ", "&amp;", "1. a"]), max_size=12).map("".join))
@example("1)")
@example("1.")
def test_escaped_text_is_shown_as_it_was_written(text: str) -> None:
    for less_than in (r"\<", "&lt;"):
        assert "".join(shown(escape_markdown(break_markup(text), less_than=less_than)).split()) == "".join(text.split())


def test_addresses_and_urls_stay_as_they_are() -> None:
    text = "Mail ann@example.org about https://example.org/a_b?c=1&d=2, 5 @ 3 € (2 + 1)."
    assert escape_markdown(break_markup(text)) == text
