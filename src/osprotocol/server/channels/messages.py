"""The text of notifications. A message has the prompt and what approvers changed, but not the whole payload."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from datetime import timedelta
from itertools import zip_longest
from typing import Final, NamedTuple

from markupsafe import Markup

from osprotocol._foundation.clock import to_datetime
from osprotocol._foundation.invisible import mark_invisible
from osprotocol._lifecycle.edits import is_changed
from osprotocol._lifecycle.eligibility import VoterSlot, required_approvals_of
from osprotocol._lifecycle.rules import escalates_at, parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._services.accounts.stored_addresses import EVERYBODY
from osprotocol._services.notifications.outbox import MAX_DIGEST_SIZE, MAX_LISTED, Digest, RunResult
from osprotocol._services.notifications.problems import Problem
from osprotocol._text.changes import changes_between, changes_of, summary
from osprotocol._text.format import count, listed
from osprotocol._text.status import ending, note_of, on_expiry, starters_text, tally
from osprotocol._values.json import decode
from osprotocol._values.redaction import merge_secrets_schemas, redact_text
from osprotocol.protocol.request import Request

_MAX_SUBJECT_CHARACTERS: Final = 100
_MAX_PROMPT_CHARACTERS: Final = 2_000
_MAX_CHANGE_CHARACTERS: Final = 900
_SOON: Final = timedelta(days=6)
_PAGE: Final = Markup(
    '<!doctype html><html><head><meta charset="utf-8"></head><body style="font: 16px/1.5 sans-serif; max-width: 40em">'
    '{}<p><a href="{}" style="display: inline-block; padding: .5em 1em; border-radius: 6px; background: #1f5fbf; '
    'color: #fff; text-decoration: none">{}</a></p><p style="color: #555; font-size: 14px">{}</p></body></html>'
)
_PARAGRAPH: Final = Markup('<p style="white-space: pre-wrap">{}</p>')
_LINK: Final = Markup('<a href="{}">{}</a>')


class Listing(NamedTuple):
    """A list of requests or results in a digest.

    Attributes:
        title: of the list.
        lines: the text and the link of each of the first items; "" for no link.
        more: the number of items that are not listed.
    """

    title: str
    lines: tuple[tuple[str, str], ...]
    more: int

    def __str__(self) -> str:
        lines = [f"- {text}\n  {link}" if link else f"- {text}" for text, link in self.lines]
        return "\n".join((self.title, *lines, *self.rest))

    def __html__(self) -> Markup:
        lines = [Markup("- ") + (_LINK.format(link, text) if link else text) for text, link in self.lines]
        return Markup("\n").join((self.title, *lines, *self.rest))

    @property
    def rest(self) -> tuple[str, ...]:
        """The line about the items that are not listed, if there are any."""
        return (f"- and {self.more:,} more",) if self.more else ()


class Prompt(NamedTuple):
    """What a request asks, and a summary of what approvers have changed since; None if nothing."""

    text: str
    changes: str | None

    def __str__(self) -> str:
        return self.text if self.changes is None else f"{self.text}\n\nChanged: {self.changes}"


Paragraph = str | Prompt | Listing


class NotificationMessage(NamedTuple):
    """A message to one address.

    Attributes:
        subject: one line.
        paragraphs: the body before the link.
        button: the label of the link.
        notes: the lines after the link.
        at: when it is sent.
        thread: the id of the request that it is about; "" for several, or none.
        is_reply: an earlier message was sent about that request.
    """

    subject: str
    paragraphs: tuple[Paragraph, ...]
    link: str
    button: str
    notes: tuple[str, ...]
    at: int
    thread: str = ""
    is_reply: bool = False

    @property
    def text(self) -> str:
        """The body as plain text."""
        return (
            "\n\n".join((*map(str, self.paragraphs), f"{self.button}: {self.link}", "\n".join(self.notes))).rstrip()
            + "\n"
        )

    def escaped(self, escape: Callable[[str], str]) -> NotificationMessage:
        """Return a copy with a function applied to every text of the body, but not to the links."""
        paragraphs = (
            one._replace(lines=tuple((escape(text), link) for text, link in one.lines))
            if isinstance(one, Listing)
            else escape(str(one))
            for one in self.paragraphs
        )
        return self._replace(paragraphs=tuple(paragraphs), notes=tuple(map(escape, self.notes)))

    @property
    def html(self) -> str:
        """The body as an HTML page, with all text escaped."""
        paragraphs = Markup("").join(map(_PARAGRAPH.format, self.paragraphs))
        return str(_PAGE.format(paragraphs, self.link, self.button, Markup("<br>").join(self.notes)))


def compose_message(digest: Digest, address: str, links: Sequence[str]) -> NotificationMessage:
    """Return the message for a destination's pending notifications.

    Args:
        digest: at least one request, result or problem.
        address: the server's URL.
        links: for answering the first requests, in their order.
    """
    if digest.size > 1:
        return _digest_message(digest, address, links)
    if digest.problems:
        return _problem_message(digest, address)
    return _request_message(digest, links[0]) if digest.requests else _result_message(digest, address)


def compose_test_message(address: str, at: int) -> NotificationMessage:
    """Return the message that tests a channel."""
    text = "This is a test. Notifications of requests arrive here."
    return NotificationMessage("Test notification", (text,), f"{address}/settings", "Change your settings", (), at)


# ------------------------------------------------------------------------ one request


def _request_message(digest: Digest, link: str) -> NotificationMessage:
    [(request, workflow, slot, is_reminder)] = digest.requests
    paragraphs: list[Paragraph] = [prompt_of(request)]
    if note := note_of(request):
        paragraphs.append(clean(note))
    if is_reminder:
        paragraphs.insert(0, "This request still needs your answer.")
    return NotificationMessage(
        subject_of(request, digest.at),
        tuple(paragraphs),
        link,
        "Look and decide" if request.kind == "approval" else "Look and answer",
        (*notes_on(request, workflow, digest.at), _reason(digest, slot)),
        digest.at,
        request.id,
        is_reminder,
    )


def notes_on(request: RequestState, workflow: str, now: int) -> tuple[str, ...]:
    """Return notes on who asks, the votes so far, and what happens without an answer."""
    asker = f"Asked by the workflow {clean(workflow)}{_started_by(request)}."
    return asker, *_votes(request), _expiry(request, now), *_escalation(request, now)


def _started_by(request: RequestState) -> str:
    return clean(starters_text(parse_rules(request.rules).starters, ", started by "))


def subject_of(request: RequestState, now: int) -> str:
    """Return the prompt in one line, with its deadline."""
    until = "" if request.expires_at is None else f" (until {instant(request.expires_at, now)})"
    return _heading(request) + until


def _votes(request: RequestState) -> tuple[str, ...]:
    if request.kind != "approval" or required_approvals_of(request) == 1:
        return ()
    approvals = [one for one in decode(request.responses) if one["approved"]]
    by = [clean(one["by"]) for one in approvals]
    changed = [f"{clean(one['by'])} changed it, so everyone votes again." for one in approvals if one.get("changed")]
    return *changed, tally(len(by), required_approvals_of(request)) + (f", by {listed(by)}." if by else ".")


def _expiry(request: RequestState, now: int) -> str:
    if request.expires_at is None:
        return "There is no deadline. The run waits for an answer."
    return f"Without an answer by {instant(request.expires_at, now)}, {on_expiry(request.kind, request.auto_approve)}."


def _escalation(request: RequestState, now: int) -> tuple[str, ...]:
    at, others = escalates_at(request.rules), parse_rules(request.rules).escalate_to
    if at is None:
        return ()
    return (f"From {instant(at, now)} on, {listed([clean(name) for name in others])} can answer too.",)


def _reason(digest: Digest, slot: VoterSlot) -> str:
    """Return why the recipient gets the message."""
    if digest.destination.owner == EVERYBODY:
        return "You get this because the request names no approvers."
    if digest.person is None or slot.group is not None:
        return f"You get this because you are in the group {clean(slot.group or slot.name).removeprefix('@')}."
    if not slot.is_own(digest.person):
        return f"You get this because you can answer for {clean(slot.name)}."
    return "You get this because you are an approver of this request."


# ------------------------------------------------------------------------- one result


def _result_message(digest: Digest, address: str) -> NotificationMessage:
    [result] = digest.results
    request, text = result.request, _result_sentence(result)
    notes = ("You get this because you started the run.",)
    if request is None:
        page = f"{address}/runs/{result.run_id}"
        return NotificationMessage(text.removesuffix("."), (text,), page, "Look at the run", notes, digest.at)
    page, subject = f"{address}/requests/{request.id}", subject_of(request, digest.at)
    return NotificationMessage(
        subject, (text, prompt_of(request)), page, "Look at it", notes, digest.at, request.id, result.is_reply
    )


def _result_sentence(result: RunResult) -> str:
    request = result.request
    if request is None:
        run = f"of {clean(result.workflow)}" if result.title is None else f"“{_one_line(result.title)}”"
        return f"Your run {run} {ending(result.status)}."
    if request.status == "expired":
        return "Expired without a decision."
    return f"{request.status.capitalize()} by {listed([clean(one['by']) for one in decode(request.responses)])}."


# ------------------------------------------------------------------------ one problem


def _problem_message(digest: Digest, address: str) -> NotificationMessage:
    [problem] = digest.problems
    texts = (f"{clean(problem.summary)}.", clean(problem.detail)[:_MAX_PROMPT_CHARACTERS], clean(problem.advice))
    paragraphs = tuple(filter(None, texts))
    notes = ("You get this because this address subscribes to problems.",)
    return NotificationMessage(
        _one_line(problem.summary), paragraphs, f"{address}/{problem.path}", "Look at it", notes, digest.at
    )


# ----------------------------------------------------------------------------- digest


def _digest_message(digest: Digest, address: str, links: Sequence[str]) -> NotificationMessage:
    requests, results = digest.requests, digest.results
    more = "more than " if len(requests) >= MAX_DIGEST_SIZE else ""
    verb = "needs" if len(requests) == 1 else "need"
    waiting = f"{more}{count(len(requests), 'request')} {verb} your answer"
    ended = f"{count(len(results), 'result')} of your runs"
    paragraphs = list[Listing]()
    if requests:
        subjects = [
            subject_of(one.request, digest.at) + _started_by(one.request)[:_MAX_SUBJECT_CHARACTERS]
            for one in requests[:MAX_LISTED]
        ]
        paragraphs.append(_listing(waiting, subjects, len(requests), links))
    if results:
        paragraphs.append(_listing(ended, [_result_item(one) for one in results[:MAX_LISTED]], len(results)))
    subject, page, button = waiting, "inbox", "Open your inbox"
    if digest.problems:
        named = sorted(digest.problems, key=lambda one: one.is_resolved)[:MAX_LISTED]
        numbers = Counter("resolved incident" if one.is_resolved else "problem" for one in digest.problems)
        title = " and ".join(count(number, noun) for noun, number in sorted(numbers.items()))
        lines = list(map(_problem_item, named))
        paragraphs.append(_listing(title, lines, len(digest.problems), [f"{address}/{one.path}" for one in named]))
        if requests:
            subject = f"{waiting}; {title}"
        else:
            example = "" if named[0].is_resolved else f", such as: {_one_line(named[0].summary)}"
            subject, page, button = title + example, "", "Open the console"
    elif not requests:
        subject, page, button = ended, "runs", "Look at the runs"
        if len({one.run_id for one in results}) == 1:
            subject, page, button = _result_sentence(results[-1])[:-1], f"runs/{results[-1].run_id}", "Look at the run"
    return NotificationMessage(
        subject[0].upper() + subject[1:], tuple(paragraphs), f"{address}/{page}", button, (), digest.at
    )


def _problem_item(problem: Problem) -> str:
    text = ": ".join(filter(None, map(_one_line, (problem.summary, problem.detail))))
    return f"{text}. {clean(problem.advice)}" if problem.advice else text


def _result_item(result: RunResult) -> str:
    about = "" if result.request is None else f" {_heading(result.request)}"
    return _result_sentence(result) + about


def _listing(title: str, lines: Sequence[str], number: int, links: Sequence[str] = ()) -> Listing:
    items = zip_longest(lines, links[: len(lines)], fillvalue="")
    return Listing(f"{title[0].upper()}{title[1:]}:", tuple(items), number - len(lines))


# ------------------------------------------------------------------------- formatting


def clean(text: str) -> str:
    """Return untrusted text with secrets redacted and invisible characters marked."""
    return mark_invisible(redact_text(text, fully=True))


def prompt_of(request: RequestState | Request) -> Prompt:
    """Return the prompt, truncated if necessary, and what approvers have changed since."""
    text, changed = clean(request.prompt), _change_summary(request)
    text = text if len(text) <= _MAX_PROMPT_CHARACTERS else text[:_MAX_PROMPT_CHARACTERS] + "…"
    return Prompt(text, changed[:_MAX_CHANGE_CHARACTERS] or None)


def _change_summary(request: RequestState | Request) -> str:
    """Return a summary of what approvers have changed; "" if nothing."""
    if isinstance(request, Request):
        return clean(summary(changes_of(request)))
    if not is_changed(request):
        return ""
    return clean(
        summary(
            changes_between(
                decode(request.payload),
                decode(request.answer),
                merge_secrets_schemas(decode(request.schema), request.payload, request.answer),
            )
        )
    )


def _heading(request: RequestState) -> str:
    changed = _change_summary(request)
    return _one_line(request.prompt) + (f" (changed: {_one_line(changed)})" if changed else "")


def _one_line(text: str) -> str:
    """Return the text as one short line, so that nothing in it can end a header."""
    line = " ".join(clean(text).split())
    return line if len(line) <= _MAX_SUBJECT_CHARACTERS else line[: _MAX_SUBJECT_CHARACTERS - 1] + "…"


def instant(at: int, now: int) -> str:
    """Format an instant in the server's time zone."""
    moment = to_datetime(at).astimezone()
    day = f"{moment:%a}" if moment - to_datetime(now) < _SOON else f"{moment.day} {moment:%b %Y}"
    return f"{day} {moment:%H:%M %Z}"
