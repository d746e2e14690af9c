"""Builds Slack messages and the dialog for a rejection, as *blocks*: the JSON of Slack's Block Kit.

All text is sent as plain text, so nothing that a run writes becomes a mention or a link. An approval has Approve and
Reject buttons only if the message can show everything that is being decided. The value of those buttons names the
version of the request, so that a vote counts only for what the person has seen. `interactions.py` parses the action IDs
and values that are set here.

`message_sync.py` uses `request_message` for a message about one request, `api.py` uses `message_of` for a plain
notification, and `interactions.py` replies to a button press with `rejection_modal` or a `notice`.
"""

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
    format_instant,
    prompt_of,
    request_notes,
    sanitize,
    subject_of,
)

MAX_PAYLOAD_CHARACTERS: Final = 2_500
"""The longest payload text that a message shows. Slack allows 3,000 characters in a section block."""
MAX_PAYLOAD_LINES: Final = 40
_MAX_REASON_CHARACTERS: Final = 3_000

NO_PREVIEWS: Final = {"unfurl_links": False, "unfurl_media": False, "mrkdwn": False}
"""Fields for ``chat.postMessage`` that keep Slack from opening links for previews, and from formatting `text`."""

Block = dict[str, Any]


class SlackMessage(NamedTuple):
    """A Slack message.

    Attributes:
        text: what Slack shows in notifications, which cannot show blocks.
        blocks: the content of the message.
    """

    text: str
    blocks: list[Block]

    @property
    def fields(self) -> dict[str, Any]:
        """The message as the fields of an API call that posts or updates it."""
        return {"text": escape_slack_text(self.text), "blocks": self.blocks, "parse": "none"}


class RequestVersion(NamedTuple):
    """The version of a request that a message shows. As a JSON list, it is the value of the vote buttons.

    Attributes:
        request: the id of the request.
        seen: the request's `Request.seen`, which identifies the version.
    """

    request: str
    seen: str


def message_of(notification: NotificationMessage) -> SlackMessage:
    """Convert a notification to a Slack message, with a button for its link but none for voting."""
    paragraph_blocks = [block for paragraph in notification.paragraphs for block in _sections(paragraph)]
    blocks = [
        *paragraph_blocks,
        *_note_blocks(notification.notes),
        _actions_block(_link_button(notification.button, notification.link)),
    ]
    return SlackMessage(notification.subject, blocks)


def request_message(
    request: Request, state: RequestState, *, at: int, link: str, is_reminder: bool = False
) -> SlackMessage:
    """Return the message that shows a request in its current state.

    A closed request shows its prompt and how it ended. An open one shows its prompt and notes. An open approval also
    shows its payload and the vote buttons, if `payload_text_of` allows that.

    Args:
        request: the request as the API shows it.
        state: the stored row of the same request.
        at: the current time, in microseconds.
        link: the URL of the request's page.
        is_reminder: whether the recipient was notified of the request before.
    """
    prompt = _section(str(prompt_of(state)))
    subject = subject_of(state, at)
    if request.status != "open":
        closed_at_text = "" if state.closed_at is None else f" ({format_instant(state.closed_at, at)})"
        # `receipt` words the outcome, such as "Ben approved this".
        ending = f"{sanitize(receipt(request))}{closed_at_text}."
        return SlackMessage(
            f"{ending} {subject}", [prompt, *_note_blocks([ending]), _actions_block(_link_button("Open", link))]
        )
    # None means that there must be no vote buttons, and "" that there is no payload.
    payload_text = payload_text_of(request)
    reminder = [_section("This request still needs an answer.")] if is_reminder else []
    # The notes need the request's stored rules, which may be unreadable if it is damaged.
    notes = [] if request.damaged else [*request_notes(state, request.workflow, at)]
    buttons = [_link_button("Open", link)]
    if request.kind == "approval" and payload_text is None:
        notes.append("Open the request to see everything and decide.")
    elif request.kind == "approval":
        button_value = encode(list(RequestVersion(request.id, request.seen)))
        # Slack shows this dialog itself, and sends the button press only if the person confirms.
        confirm_dialog = {"title": _plain_text("Approve?"), "text": _plain_text(subject)}
        confirm_dialog |= {"confirm": _plain_text("Approve"), "deny": _plain_text("Cancel")}
        buttons += [
            _vote_button("Approve", "primary", button_value) | {"confirm": confirm_dialog},
            _vote_button("Reject", "danger", button_value),
        ]
    payload_blocks = [_section(payload_text)] if payload_text else []
    return SlackMessage(subject, [*reminder, prompt, *payload_blocks, *_note_blocks(notes), _actions_block(*buttons)])


def notice(text: str, button: str = "", link: str = "") -> SlackMessage:
    """Return a short reply to a button press. With a `link`, the reply has a link button labeled `button`."""
    blocks = [_section(sanitize(text))]
    if link:
        blocks.append(_actions_block(_link_button(button, link)))
    return SlackMessage(text, blocks)


def rejection_modal(version: RequestVersion, channel: str, prompt: str) -> Block:
    """Return the modal (Slack's dialog) that asks for the reason of a rejection.

    Slack sends ``private_metadata`` back on submission, which tells `parse_click` the request's version and the
    channel.
    """
    field = {
        "type": "plain_text_input",
        "action_id": "reason",
        "multiline": True,
        "max_length": _MAX_REASON_CHARACTERS,
    }
    return {
        "type": "modal",
        "callback_id": "reject",
        "private_metadata": encode([*version, channel]),
        "title": _plain_text("Reject"),
        "submit": _plain_text("Reject"),
        "close": _plain_text("Cancel"),
        "blocks": [
            _section(prompt),
            {"type": "input", "block_id": "reason", "optional": True, "label": _plain_text("Reason"), "element": field},
        ],
    }


def parse_version(value: str) -> RequestVersion:
    """Parse the value of a vote button."""
    return RequestVersion(*decode(value))


def payload_text_of(request: Request) -> str | None:
    """Return the payload of an approval as text, with a line for each value; "" if it has no payload.

    Return None if people should not decide from the message alone:

    - The request is not an approval, or is damaged.
    - An approver has edited the payload (`original` is set). Edits are easier to read in the console.
    - The payload has files, which only the console opens, or secrets, which are not sent to Slack.
    - The prompt would be truncated or redacted, or the payload is too long.
    """
    if request.kind != "approval" or request.damaged or request.original is not None or attachments_in(request.payload):
        return None
    text = ""
    if request.payload is not None:
        # `with_documents_described` replaces each link object in the payload with a one-line description.
        text = mark_invisible("\n".join(_payload_lines(with_documents_described(request.payload))))
    has_secret = redact(request.payload, fully=True, schema=request._redaction_schema) != request.payload
    # `prompt_of` truncates and redacts. If the result differs, the message does not show the whole prompt.
    is_prompt_incomplete = str(prompt_of(request)) != mark_invisible(request.prompt)
    is_too_long = len(text) > MAX_PAYLOAD_CHARACTERS or text.count("\n") >= MAX_PAYLOAD_LINES
    if has_secret or is_prompt_incomplete or is_too_long:
        return None
    return text


def escape_slack_text(text: str) -> str:
    """Escape the three characters with which Slack marks mentions and links in the `text` of a message."""
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def _payload_lines(value: Any, path: str = "") -> Iterator[str]:
    """Yield a line such as ``items[1].price: 5`` for each value in a payload.

    `path` is where `value` is in the payload; lists count from 1. Each line of a multi-line string begins with a bar,
    and a key with a line break is quoted, so that no text can pass for another field.
    """
    if isinstance(value, dict) and value:
        for key, child in value.items():
            key_text = key if key.isprintable() else encode(key)
            yield from _payload_lines(child, f"{path}.{key_text}" if path else key_text)
    elif isinstance(value, list) and value:
        for number, child in enumerate(value, 1):
            yield from _payload_lines(child, f"{path}[{number}]")
    elif isinstance(value, str) and "\n" in value:
        yield f"{path}:"
        yield from (f"| {line}" for line in value.split("\n"))
    else:
        text = value if isinstance(value, str) else encode(value)
        yield f"{path}: {text}" if path else text


def _plain_text(text: str) -> Block:
    return {"type": "plain_text", "text": text, "emoji": False}


def _section(text: str) -> Block:
    """Return a block of plain text. ``expand`` keeps Slack from collapsing it, and a dash stands in for blank text."""
    return {"type": "section", "text": _plain_text(text if text.strip() else "–"), "expand": True}


def _sections(paragraph: Paragraph) -> list[Block]:
    """Return the blocks for a paragraph.

    Plain text cannot have links. So if every item of a list has a link, each item becomes a block with a button.
    """
    if not isinstance(paragraph, Listing) or not all(link for _, link in paragraph.lines):
        return [_section(str(paragraph))]
    items = [_section(text) | {"accessory": _link_button("Open", link)} for text, link in paragraph.lines]
    return [_section(paragraph.title), *items, *map(_section, paragraph.overflow_lines)]


def _note_blocks(notes: Sequence[str]) -> list[Block]:
    """Return a block that shows the notes in small print; no block if there are no notes."""
    return [{"type": "context", "elements": [_plain_text("\n".join(notes))]}] if notes else []


def _actions_block(*buttons: Block) -> Block:
    return {"type": "actions", "elements": list(buttons)}


def _link_button(name: str, url: str) -> Block:
    """Return a button that opens a URL."""
    return {"type": "button", "action_id": "open", "text": _plain_text(name), "url": url}


def _vote_button(name: str, style: str, value: str) -> Block:
    """Return a vote button. Its action ID is its label in lower case, which `parse_click` matches."""
    return {"type": "button", "action_id": name.lower(), "text": _plain_text(name), "style": style, "value": value}
