"""Writes the text of notifications, in a form that every channel can send.

`compose_message` turns a *digest* (everything that is due at one address) into a `NotificationMessage`. A digest holds
three kinds of items: open requests, results of runs that the recipient started (or of requests in those runs), and
problems such as failed runs. A single item gets a message of its own, and several get a message with lists.
`channels.py` passes the message to a channel's sender. A message has *paragraphs*, then one link, and then *notes*,
which are lines of small print.

A message has a request's prompt and what approvers changed, but not the whole payload. Pass all text that runs or
people wrote through `sanitize`. Instants are microseconds since the epoch. A `RequestState` is the stored row of
a request, whose `rules`, `responses`, `payload` and `answer` are JSON text.
"""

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
from osprotocol._services.notifications.problems import OperatorProblem
from osprotocol._text.changes import changes_between, changes_of, summary
from osprotocol._text.format import count, listed
from osprotocol._text.status import ending, note_of, on_expiry, starters_text, tally
from osprotocol._values.json import decode
from osprotocol._values.redaction import merge_secrets_schemas, redact_text
from osprotocol.protocol.request import Request

_MAX_SUBJECT_CHARACTERS: Final = 100
_MAX_PROMPT_CHARACTERS: Final = 2_000
_MAX_CHANGE_CHARACTERS: Final = 900
_WEEKDAY_HORIZON: Final = timedelta(days=6)
"""An instant that is less than this far ahead is named by its weekday, and a later one by its date."""
_HTML_PAGE: Final = Markup(
    '<!doctype html><html><head><meta charset="utf-8"></head><body style="font: 16px/1.5 sans-serif; max-width: 40em">'
    '{}<p><a href="{}" style="display: inline-block; padding: .5em 1em; border-radius: 6px; background: #1f5fbf; '
    'color: #fff; text-decoration: none">{}</a></p><p style="color: #555; font-size: 14px">{}</p></body></html>'
)
"""The HTML body. Its placeholders are the paragraphs, the link, the link's label and the notes.

`Markup.format` and `Markup.join` escape their arguments, except those that have an ``__html__`` method.
"""
_HTML_PARAGRAPH: Final = Markup('<p style="white-space: pre-wrap">{}</p>')
_HTML_LINK: Final = Markup('<a href="{}">{}</a>')


class Listing(NamedTuple):
    """A paragraph that lists requests, results or problems.

    Attributes:
        title: the line above the list.
        lines: the text and the link of each listed item; the link is "" if the item has none.
        more: the number of further items, which are not listed.
    """

    title: str
    lines: tuple[tuple[str, str], ...]
    more: int

    def __str__(self) -> str:
        lines = [f"- {text}\n  {link}" if link else f"- {text}" for text, link in self.lines]
        return "\n".join((self.title, *lines, *self.overflow_lines))

    def __html__(self) -> Markup:
        lines = [Markup("- ") + (_HTML_LINK.format(link, text) if link else text) for text, link in self.lines]
        return Markup("\n").join((self.title, *lines, *self.overflow_lines))

    @property
    def overflow_lines(self) -> tuple[str, ...]:
        """The line about the items that are not listed, if there are any."""
        return (f"- and {self.more:,} more",) if self.more else ()


class Prompt(NamedTuple):
    """A paragraph with the prompt of a request.

    Attributes:
        text: what the request asks.
        changes: a summary of the edits that approvers have made to the payload; None if there are none.
    """

    text: str
    changes: str | None

    def __str__(self) -> str:
        return self.text if self.changes is None else f"{self.text}\n\nChanged: {self.changes}"


Paragraph = str | Prompt | Listing


class NotificationMessage(NamedTuple):
    """A message to one address, before a channel has formatted it.

    Attributes:
        subject: a single line.
        paragraphs: the body before the link.
        link: the URL of the console page that the message leads to.
        button: the label of the link.
        notes: the lines of small print after the link.
        at: when the message is sent.
        thread: the id of the request that the message is about; "" if it is not about exactly one request.
        is_reply: whether an earlier message was sent about that request.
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
        blocks = (*map(str, self.paragraphs), f"{self.button}: {self.link}", "\n".join(self.notes))
        return "\n\n".join(blocks).rstrip() + "\n"

    def escaped(self, escape: Callable[[str], str]) -> NotificationMessage:
        """Return a copy with `escape` applied to the paragraphs and notes, but not to the subject or the links."""
        paragraphs = (
            paragraph._replace(lines=tuple((escape(text), link) for text, link in paragraph.lines))
            if isinstance(paragraph, Listing)
            else escape(str(paragraph))
            for paragraph in self.paragraphs
        )
        return self._replace(paragraphs=tuple(paragraphs), notes=tuple(map(escape, self.notes)))

    @property
    def html(self) -> str:
        """The body as an HTML page, with all text escaped."""
        paragraphs = Markup("").join(map(_HTML_PARAGRAPH.format, self.paragraphs))
        return str(_HTML_PAGE.format(paragraphs, self.link, self.button, Markup("<br>").join(self.notes)))


def compose_message(digest: Digest, server_url: str, links: Sequence[str]) -> NotificationMessage:
    """Return the message for a digest.

    Args:
        digest: has at least one request, result or problem.
        server_url: the server's URL.
        links: the links to the first requests of the digest, in the same order. A single request must have one.
    """
    if digest.size > 1:
        return _digest_message(digest, server_url, links)
    if digest.problems:
        return _problem_message(digest, server_url)
    return _request_message(digest, links[0]) if digest.requests else _result_message(digest, server_url)


def compose_test_message(server_url: str, at: int) -> NotificationMessage:
    """Return the message that tests a channel."""
    text = "This is a test. Notifications of requests arrive here."
    return NotificationMessage(
        subject="Test notification",
        paragraphs=(text,),
        link=f"{server_url}/settings",
        button="Change your settings",
        notes=(),
        at=at,
    )


# ------------------------------------------------------------------------ one request


def _request_message(digest: Digest, link: str) -> NotificationMessage:
    # The digest has exactly one request. `slot` says in whose name the recipient would answer.
    [(request, workflow, slot, is_reminder)] = digest.requests
    paragraphs: list[Paragraph] = [prompt_of(request)]
    # `note_of` returns the request's own message, if it has one. That is a paragraph, and not among the `notes`.
    if request_remark := note_of(request):
        paragraphs.append(sanitize(request_remark))
    if is_reminder:
        paragraphs.insert(0, "This request still needs your answer.")
    return NotificationMessage(
        subject=subject_of(request, digest.at),
        paragraphs=tuple(paragraphs),
        link=link,
        button="Look and decide" if request.kind == "approval" else "Look and answer",
        notes=(*request_notes(request, workflow, digest.at), _recipient_note(digest, slot)),
        at=digest.at,
        thread=request.id,
        is_reply=is_reminder,
    )


def request_notes(request: RequestState, workflow: str, now: int) -> tuple[str, ...]:
    """Return the notes about an open request: who asks, the votes so far, the deadline and any escalation."""
    asker = f"Asked by the workflow {sanitize(workflow)}{_started_by(request)}."
    return asker, *_vote_notes(request), _expiry_note(request, now), *_escalation_notes(request, now)


def _started_by(request: RequestState) -> str:
    """Return a clause such as ", started by Ann"; "" if no person started the request's run."""
    # The second argument is the prefix, which is left out if there are no names.
    return sanitize(starters_text(parse_rules(request.rules).starters, ", started by "))


def subject_of(request: RequestState, now: int) -> str:
    """Return the subject for a request: its prompt in one line, followed by its deadline."""
    until = "" if request.expires_at is None else f" (until {format_instant(request.expires_at, now)})"
    return _heading(request) + until


def _vote_notes(request: RequestState) -> tuple[str, ...]:
    """Return the notes on the approvals so far; none unless the request needs several approvals."""
    if request.kind != "approval" or required_approvals_of(request) == 1:
        return ()
    approvals = [response for response in decode(request.responses) if response["approved"]]
    approver_names = [sanitize(response["by"]) for response in approvals]
    edit_notes = [
        f"{sanitize(response['by'])} changed it, so everyone votes again."
        for response in approvals
        if response.get("changed")
    ]
    # `tally` words how many of the required approvals the request has.
    approvals_so_far = tally(len(approver_names), required_approvals_of(request))
    by_whom = f", by {listed(approver_names)}" if approver_names else ""
    return *edit_notes, f"{approvals_so_far}{by_whom}."


def _expiry_note(request: RequestState, now: int) -> str:
    """Return the note that says what happens if nobody answers."""
    if request.expires_at is None:
        return "There is no deadline. The run waits for an answer."
    deadline = format_instant(request.expires_at, now)
    return f"Without an answer by {deadline}, {on_expiry(request.kind, request.auto_approve)}."


def _escalation_notes(request: RequestState, now: int) -> tuple[str, ...]:
    """Return the note that says from when other people can answer too; none if no escalation is pending."""
    # `at` is None if the request never escalates, or already has.
    at, others = escalates_at(request.rules), parse_rules(request.rules).escalate_to
    if at is None:
        return ()
    return (f"From {format_instant(at, now)} on, {listed([sanitize(name) for name in others])} can answer too.",)


def _recipient_note(digest: Digest, slot: VoterSlot) -> str:
    """Return the note that says why the recipient gets the message.

    `slot` says in whose name the recipient would answer: their own, a group's, or another person's.
    """
    # `EVERYBODY` owns the addresses that are notified of requests without named approvers.
    if digest.destination.owner == EVERYBODY:
        return "You get this because the request names no approvers."
    # Without a person, the address belongs to a group.
    if digest.person is None or slot.group is not None:
        return f"You get this because you are in the group {sanitize(slot.group or slot.name).removeprefix('@')}."
    if not slot.is_own(digest.person):
        return f"You get this because you can answer for {sanitize(slot.name)}."
    return "You get this because you are an approver of this request."


# ------------------------------------------------------------------------- one result


def _result_message(digest: Digest, server_url: str) -> NotificationMessage:
    """Return the message that says how a run ended, or how a request in the run was closed."""
    [result] = digest.results
    request, text = result.request, _result_sentence(result)
    notes = ("You get this because you started the run.",)
    if request is None:
        page = f"{server_url}/runs/{result.run_id}"
        return NotificationMessage(
            subject=text.removesuffix("."),
            paragraphs=(text,),
            link=page,
            button="Look at the run",
            notes=notes,
            at=digest.at,
        )
    page, subject = f"{server_url}/requests/{request.id}", subject_of(request, digest.at)
    return NotificationMessage(
        subject=subject,
        paragraphs=(text, prompt_of(request)),
        link=page,
        button="Look at it",
        notes=notes,
        at=digest.at,
        thread=request.id,
        is_reply=result.is_reply,
    )


def _result_sentence(result: RunResult) -> str:
    """Return a sentence such as "Approved by Ann." for a request, or the sentence that says how a run ended."""
    request = result.request
    if request is None:
        run_name = f"of {sanitize(result.workflow)}" if result.title is None else f"“{_one_line(result.title)}”"
        return f"Your run {run_name} {ending(result.status)}."
    if request.status == "expired":
        return "Expired without a decision."
    voters = [sanitize(response["by"]) for response in decode(request.responses)]
    return f"{request.status.capitalize()} by {listed(voters)}."


# ------------------------------------------------------------------------ one problem


def _problem_message(digest: Digest, server_url: str) -> NotificationMessage:
    [problem] = digest.problems
    paragraph_texts = (
        f"{sanitize(problem.summary)}.",
        sanitize(problem.detail)[:_MAX_PROMPT_CHARACTERS],
        sanitize(problem.advice),
    )
    paragraphs = tuple(filter(None, paragraph_texts))
    notes = ("You get this because this address subscribes to problems.",)
    return NotificationMessage(
        subject=_one_line(problem.summary),
        paragraphs=paragraphs,
        link=f"{server_url}/{problem.path}",
        button="Look at it",
        notes=notes,
        at=digest.at,
    )


# ----------------------------------------------------------------------------- digest


def _digest_message(digest: Digest, server_url: str, links: Sequence[str]) -> NotificationMessage:
    """Return the message for several items, with one list each for the requests, the results and the problems."""
    listings: list[Listing] = []
    if digest.requests:
        lines = [
            subject_of(pending.request, digest.at) + _started_by(pending.request)[:_MAX_SUBJECT_CHARACTERS]
            for pending in digest.requests[:MAX_LISTED]
        ]
        listings.append(_listing(_requests_title(digest), lines, len(digest.requests), links))
    if digest.results:
        lines = [_result_item(result) for result in digest.results[:MAX_LISTED]]
        listings.append(_listing(_results_title(digest), lines, len(digest.results)))
    if digest.problems:
        problems = _listed_problems(digest)
        lines = [_problem_item(problem) for problem in problems]
        problem_links = [f"{server_url}/{problem.path}" for problem in problems]
        listings.append(_listing(_problems_title(digest), lines, len(digest.problems), problem_links))
    subject, path, button = _headline_of(digest)
    return NotificationMessage(
        subject=subject[0].upper() + subject[1:],
        paragraphs=tuple(listings),
        link=f"{server_url}/{path}",
        button=button,
        notes=(),
        at=digest.at,
    )


class _Headline(NamedTuple):
    """The subject of a message for several items, with the console path and the label of its link."""

    subject: str
    path: str
    button: str


def _headline_of(digest: Digest) -> _Headline:
    """Choose the subject and the link by the most pressing kind of item: requests, then problems, then results."""
    if digest.requests:
        subject = _requests_title(digest)
        if digest.problems:
            subject += f"; {_problems_title(digest)}"
        return _Headline(subject, path="inbox", button="Open your inbox")
    if digest.problems:
        first = _listed_problems(digest)[0]
        example = "" if first.is_resolved else f", such as: {_one_line(first.summary)}"
        return _Headline(_problems_title(digest) + example, path="", button="Open the console")
    is_about_one_run = len({result.run_id for result in digest.results}) == 1
    if is_about_one_run:
        last = digest.results[-1]
        return _Headline(_result_sentence(last).removesuffix("."), path=f"runs/{last.run_id}", button="Look at the run")
    return _Headline(_results_title(digest), path="runs", button="Look at the runs")


def _requests_title(digest: Digest) -> str:
    number = len(digest.requests)
    # A digest holds at most this many items, so a full one may have left some out.
    more_than = "more than " if number >= MAX_DIGEST_SIZE else ""
    verb = "needs" if number == 1 else "need"
    return f"{more_than}{count(number, 'request')} {verb} your answer"


def _results_title(digest: Digest) -> str:
    return f"{count(len(digest.results), 'result')} of your runs"


def _problems_title(digest: Digest) -> str:
    """Return a title such as "2 problems and 1 resolved incident"."""
    count_by_noun = Counter("resolved incident" if problem.is_resolved else "problem" for problem in digest.problems)
    return " and ".join(count(number, noun) for noun, number in sorted(count_by_noun.items()))


def _listed_problems(digest: Digest) -> list[OperatorProblem]:
    """Return the problems that the message names, with the unresolved problems first."""
    return sorted(digest.problems, key=lambda problem: problem.is_resolved)[:MAX_LISTED]


def _problem_item(problem: OperatorProblem) -> str:
    text = ": ".join(filter(None, map(_one_line, (problem.summary, problem.detail))))
    return f"{text}. {sanitize(problem.advice)}" if problem.advice else text


def _result_item(result: RunResult) -> str:
    about = "" if result.request is None else f" {_heading(result.request)}"
    return _result_sentence(result) + about


def _listing(title: str, lines: Sequence[str], total: int, links: Sequence[str] = ()) -> Listing:
    """Build a list whose `lines` describe the first of `total` items. Lines beyond `links` get no link."""
    items = zip_longest(lines, links[: len(lines)], fillvalue="")
    return Listing(f"{title[0].upper()}{title[1:]}:", tuple(items), total - len(lines))


# ------------------------------------------------------------------------- formatting


def sanitize(text: str) -> str:
    """Return untrusted text with secrets redacted and invisible characters marked."""
    return mark_invisible(redact_text(text, fully=True))


def prompt_of(request: RequestState | Request) -> Prompt:
    """Return the prompt, truncated if necessary, and what approvers have changed since."""
    text, changed = sanitize(request.prompt), _change_summary(request)
    text = text if len(text) <= _MAX_PROMPT_CHARACTERS else text[:_MAX_PROMPT_CHARACTERS] + "…"
    return Prompt(text, changed[:_MAX_CHANGE_CHARACTERS] or None)


def _change_summary(request: RequestState | Request) -> str:
    """Return a summary of the edits that approvers have made to the payload; "" if there are none.

    `request` is either the public model or the stored row.
    """
    if isinstance(request, Request):
        return sanitize(summary(changes_of(request)))
    # In the stored row of an edited approval, `payload` is the original version and `answer` is the edited one.
    if not is_changed(request):
        return ""
    original, edited = decode(request.payload), decode(request.answer)
    # The merged schema declares all secrets of both versions, for `changes_between`.
    schema = merge_secrets_schemas(decode(request.schema), request.payload, request.answer)
    return sanitize(summary(changes_between(original, edited, schema)))


def _heading(request: RequestState) -> str:
    """Return a request's prompt in one line, followed by what approvers have changed."""
    changed = _change_summary(request)
    return _one_line(request.prompt) + (f" (changed: {_one_line(changed)})" if changed else "")


def _one_line(text: str) -> str:
    """Sanitize a text and cut it to one short line, so that nothing in it can end a mail header."""
    line = " ".join(sanitize(text).split())
    return line if len(line) <= _MAX_SUBJECT_CHARACTERS else line[: _MAX_SUBJECT_CHARACTERS - 1] + "…"


def format_instant(at: int, now: int) -> str:
    """Format an instant in the server's time zone: ``Tue 14:00 CET`` if it is past or near, else with its date."""
    moment = to_datetime(at).astimezone()
    day = f"{moment:%a}" if moment - to_datetime(now) < _WEEKDAY_HORIZON else f"{moment.day} {moment:%b %Y}"
    return f"{day} {moment:%H:%M %Z}"
