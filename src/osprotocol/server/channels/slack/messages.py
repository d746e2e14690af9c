"""What messages in Slack say. All text in them is literal: nothing that a run writes becomes a mention or a link.

An approval has buttons only if the message shows everything that is decided on. Their value names the version of the
request, so that a vote counts for what the person has seen.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from osprotocol._foundation.invisible import mark_invisible
from osprotocol._lifecycle.state import RequestState
from osprotocol._text.status import receipt
from osprotocol._values.attachments import attachments_in, with_documents_described
from osprotocol._values.json import decode, encode
from osprotocol._values.redaction import redact
from osprotocol.protocol.request import Request
from osprotocol.server.channels.messages import (
    Listing,
    NotificationMessage,
    Paragraph,
    clean,
    instant,
    notes_on,
    prompt_of,
    subject_of,
)

DATA_CHARACTERS: Final = 2_500
"""A section of a message takes 3,000."""
DATA_LINES: Final = 40
_REASON_CHARACTERS: Final = 3_000

NO_PREVIEWS: Final = {"unfurl_links": False, "unfurl_media": False, "mrkdwn": False}
"""Of a call that sends a message: Slack does not open the links in it, nor format the text of its notification."""

Block = dict[str, Any]


class Message(NamedTuple):
    """A message.

    Attributes:
        text: for notifications, which do not show blocks.
    """

    text: str
    blocks: list[Block]

    @property
    def fields(self) -> dict[str, Any]:
        """Of the call that sends it."""
        return {"text": escaped(self.text), "blocks": self.blocks, "parse": "none"}


class Version(NamedTuple):
    """The version of a request that somebody has seen; the value of a button."""

    request: str
    seen: str


def message_of(notification: NotificationMessage) -> Message:
    """A letter as a message."""
    told = [block for one in notification.paragraphs for block in _sections(one)]
    blocks = [*told, *_notes(notification.notes), _buttons(_link(notification.button, notification.link))]
    return Message(notification.subject, blocks)


def request_message(request: Request, state: RequestState, *, at: int, link: str, is_reminder: bool = False) -> Message:
    """A request as it is now.

    Args:
        request: it.
        state: the same as it is stored.
        at: the instant.
        link: where people answer it.
        is_reminder: there was a message about it before.
    """
    prompt, subject = _section(str(prompt_of(state))), subject_of(state, at)
    if request.status != "open":
        when = "" if state.closed_at is None else f" ({instant(state.closed_at, at)})"
        ending = f"{clean(receipt(request))}{when}."
        return Message(f"{ending} {subject}", [prompt, *_notes([ending]), _buttons(_link("Open", link))])
    data = data_of(request)
    reminder = [_section("This request still needs an answer.")] if is_reminder else []
    notes = [] if request.damaged else [*notes_on(state, request.workflow, at)]
    buttons = [_link("Open", link)]
    if request.kind == "approval" and data is None:
        notes.append("Open the request to see everything and decide.")
    elif request.kind == "approval":
        value = encode(list(Version(request.id, request.seen)))
        confirm = {"title": _plain("Approve?"), "text": _plain(subject)}
        confirm |= {"confirm": _plain("Approve"), "deny": _plain("Cancel")}
        buttons += [_button("Approve", "primary", value) | {"confirm": confirm}, _button("Reject", "danger", value)]
    shown = [_section(data)] if data else []
    return Message(subject, [*reminder, prompt, *shown, *_notes(notes), _buttons(*buttons)])


def notice(text: str, button: str = "", link: str = "") -> Message:
    """What one person is told of a click, perhaps with a button that opens a link."""
    return Message(text, [_section(clean(text)), *([_buttons(_link(button, link))] if link else [])])


def reason_view(version: Version, channel: str, prompt: str) -> Block:
    """The window that asks why somebody rejects a request; it gives back what it was made for."""
    field = {
        "type": "plain_text_input",
        "action_id": "reason",
        "multiline": True,
        "max_length": _REASON_CHARACTERS,
    }
    return {
        "type": "modal",
        "callback_id": "reject",
        "private_metadata": encode([*version, channel]),
        "title": _plain("Reject"),
        "submit": _plain("Reject"),
        "close": _plain("Cancel"),
        "blocks": [
            _section(prompt),
            {"type": "input", "block_id": "reason", "optional": True, "label": _plain("Reason"), "element": field},
        ],
    }


def version_in(value: str) -> Version:
    """The version that the value of a button names."""
    return Version(*decode(value))


def data_of(request: Request) -> str | None:
    """All that an approval is about, with a line for each value; None if a message cannot show everything.

    Secrets are not sent to Slack, files are opened in the console, and changes by approvers are easier to read
    there.
    """
    if request.kind != "approval" or request.damaged or request.original is not None or attachments_in(request.payload):
        return None
    text = (
        "" if request.payload is None else mark_invisible("\n".join(_lines(with_documents_described(request.payload))))
    )
    has_secret = redact(request.payload, fully=True, schema=request._redaction_schema) != request.payload
    is_cut = str(prompt_of(request)) != mark_invisible(request.prompt)
    if has_secret or is_cut or len(text) > DATA_CHARACTERS or text.count("\n") >= DATA_LINES:
        return None
    return text


def escaped(text: str) -> str:
    """Text for a field in which Slack reads marks."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def _lines(value: Any, name: str = "") -> Iterator[str]:
    """No line can pass for another field: those of a longer text begin with a bar."""
    if isinstance(value, dict) and value:
        for key, child in value.items():
            shown = key if key.isprintable() else encode(key)
            yield from _lines(child, f"{name}.{shown}" if name else shown)
    elif isinstance(value, list) and value:
        for number, child in enumerate(value, 1):
            yield from _lines(child, f"{name}[{number}]")
    elif isinstance(value, str) and "\n" in value:
        yield f"{name}:"
        yield from (f"| {line}" for line in value.split("\n"))
    else:
        text = value if isinstance(value, str) else encode(value)
        yield f"{name}: {text}" if name else text


def _plain(text: str) -> Block:
    return {"type": "plain_text", "text": text, "emoji": False}


def _section(text: str) -> Block:
    """With `expand`, Slack folds nothing."""
    return {"type": "section", "text": _plain(text if text.strip() else "–"), "expand": True}


def _sections(paragraph: Paragraph) -> list[Block]:
    """Literal text has no links, so each item with one gets a button."""
    if not isinstance(paragraph, Listing) or not all(link for _, link in paragraph.lines):
        return [_section(str(paragraph))]
    items = [_section(text) | {"accessory": _link("Open", link)} for text, link in paragraph.lines]
    return [_section(paragraph.title), *items, *map(_section, paragraph.rest)]


def _notes(notes: Sequence[str]) -> list[Block]:
    return [{"type": "context", "elements": [_plain("\n".join(notes))]}] if notes else []


def _buttons(*buttons: Block) -> Block:
    return {"type": "actions", "elements": list(buttons)}


def _link(name: str, url: str) -> Block:
    return {"type": "button", "action_id": "open", "text": _plain(name), "url": url}


def _button(name: str, style: str, value: str) -> Block:
    return {"type": "button", "action_id": name.lower(), "text": _plain(name), "style": style, "value": value}
