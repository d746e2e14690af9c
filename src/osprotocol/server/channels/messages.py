"""Letters: what a notification says. It has the question and what approvers changed, but not the whole payload."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import timedelta
from itertools import zip_longest
from typing import Final, NamedTuple

from markupsafe import Markup

from osprotocol._clock import to_datetime
from osprotocol._invisible import mark_invisible
from osprotocol._lifecycle.edits import is_changed
from osprotocol._lifecycle.eligibility import Seat, required_of
from osprotocol._lifecycle.rules import escalates_at, parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._services.accounts.stored_addresses import EVERYBODY
from osprotocol._services.notifications.outbox import COUNTED, LISTED, News, Outcome
from osprotocol._text.changes import changes_between, changes_of, summary
from osprotocol._text.format import count, listed
from osprotocol._text.status import ending, on_expiry, tally
from osprotocol._values.json import decode
from osprotocol._values.redaction import redact_text
from osprotocol.protocol.request import Request

_SUBJECT_CHARACTERS: Final = 100
_PROMPT_CHARACTERS: Final = 2_000
_CHANGE_CHARACTERS: Final = 900
_SOON: Final = timedelta(days=6)
_PAGE: Final = Markup(
    '<!doctype html><html><head><meta charset="utf-8"></head><body style="font: 16px/1.5 sans-serif; max-width: 40em">'
    '{}<p><a href="{}" style="display: inline-block; padding: .5em 1em; border-radius: 6px; background: #1f5fbf; '
    'color: #fff; text-decoration: none">{}</a></p><p style="color: #555; font-size: 14px">{}</p></body></html>'
)
_PARAGRAPH: Final = Markup('<p style="white-space: pre-wrap">{}</p>')
_LINK: Final = Markup('<a href="{}">{}</a>')


class Listing(NamedTuple):
    """Several things of which one message tells.

    Attributes:
        title: of the list.
        lines: what it says of each of the first ones, and where that leads; "" for nowhere.
        more: how many others there are.
    """

    title: str
    lines: tuple[tuple[str, str], ...]
    more: int

    def __str__(self) -> str:
        lines = [f"- {text}\n  {link}" if link else f"- {text}" for text, link in self.lines]
        return "\n".join((self.title, *lines, *self._rest))

    def __html__(self) -> Markup:
        lines = [Markup("- ") + (_LINK.format(link, text) if link else text) for text, link in self.lines]
        return Markup("\n").join((self.title, *lines, *self._rest))

    @property
    def _rest(self) -> tuple[str, ...]:
        return (f"- and {self.more:,} more",) if self.more else ()


class Letter(NamedTuple):
    """A message to one address.

    Attributes:
        subject: one line.
        paragraphs: before the link.
        button: what the link is called.
        notes: lines after it.
        at: when it is sent.
        thread: the request that it is about; "" for several, or none.
        is_reply: there was a message about that request before.
    """

    subject: str
    paragraphs: tuple[str | Listing, ...]
    link: str
    button: str
    notes: tuple[str, ...]
    at: int
    thread: str = ""
    is_reply: bool = False

    @property
    def text(self) -> str:
        """As plain text."""
        return (
            "\n\n".join((*map(str, self.paragraphs), f"{self.button}: {self.link}", "\n".join(self.notes))).rstrip()
            + "\n"
        )

    def escaped(self, escape: Callable[[str], str]) -> Letter:
        """The letter with a function applied to every text of its body, but not to its links."""
        paragraphs = (
            escape(one)
            if isinstance(one, str)
            else one._replace(lines=tuple((escape(text), link) for text, link in one.lines))
            for one in self.paragraphs
        )
        return self._replace(paragraphs=tuple(paragraphs), notes=tuple(map(escape, self.notes)))

    @property
    def html(self) -> str:
        """As a page; all text in it is escaped."""
        paragraphs = Markup("").join(map(_PARAGRAPH.format, self.paragraphs))
        return str(_PAGE.format(paragraphs, self.link, self.button, Markup("<br>").join(self.notes)))


def write_letter(news: News, address: str, links: Sequence[str]) -> Letter:
    """The message for some news.

    Args:
        news: at least one question or outcome.
        address: of the server.
        links: to answer the first questions, in their order.
    """
    if len(news.questions) + len(news.outcomes) > 1:
        return _digest(news, address, links)
    return _question(news, links[0]) if news.questions else _outcome(news, address)


def trial_letter(address: str, at: int) -> Letter:
    """A message that tells of nothing."""
    told = "This is a test. Notifications of requests arrive here."
    return Letter("Test notification", (told,), f"{address}/settings", "Change your settings", (), at)


# ----------------------------------------------------------------------- one question


def _question(news: News, link: str) -> Letter:
    [(request, workflow, seat, is_reminder)] = news.questions
    paragraphs = [prompt_of(request)]
    if request.message:
        paragraphs.append(f"The last answer was rejected: {clean(request.message)}")
    if is_reminder:
        paragraphs.insert(0, "This request still needs your answer.")
    return Letter(
        subject_of(request, news.at),
        tuple(paragraphs),
        link,
        "Look and decide" if request.kind == "approval" else "Look and answer",
        (*notes_on(request, workflow, news.at), _reason(news, seat)),
        news.at,
        request.id,
        is_reminder,
    )


def notes_on(request: RequestState, workflow: str, now: int) -> tuple[str, ...]:
    """Who asks, how far the votes are, and what happens without an answer."""
    starters = [clean(name) for name in parse_rules(request.rules).starters[:1]]
    asker = f"Asked by the workflow {clean(workflow)}" + "".join(f", started by {name}" for name in starters) + "."
    return asker, *_votes(request), _fate(request, now), *_escalation(request, now)


def subject_of(request: RequestState, now: int) -> str:
    """The question in one line, with its deadline."""
    until = "" if request.expires_at is None else f" (until {instant(request.expires_at, now)})"
    return _heading(request) + until


def _votes(request: RequestState) -> tuple[str, ...]:
    if request.kind != "approval" or required_of(request) == 1:
        return ()
    approvals = [one for one in decode(request.responses) if one["approved"]]
    by = [clean(one["by"]) for one in approvals]
    changed = [f"{clean(one['by'])} changed it, so everyone votes again." for one in approvals if one.get("changed")]
    return *changed, tally(len(by), required_of(request)) + (f", by {listed(by)}." if by else ".")


def _fate(request: RequestState, now: int) -> str:
    if request.expires_at is None:
        return "There is no deadline. The run waits for an answer."
    return f"Without an answer by {instant(request.expires_at, now)}, {on_expiry(request.kind, request.auto_approve)}."


def _escalation(request: RequestState, now: int) -> tuple[str, ...]:
    at, others = escalates_at(request.rules), parse_rules(request.rules).escalate_to
    if at is None:
        return ()
    return (f"From {instant(at, now)} on, {listed([clean(name) for name in others])} can answer too.",)


def _reason(news: News, seat: Seat) -> str:
    """Why somebody is told."""
    if news.destination.owner == EVERYBODY:
        return "You get this because the request names no approvers."
    if news.person is None or seat.group is not None:
        return f"You get this because you are in the group {clean(seat.group or seat.name).removeprefix('@')}."
    if not seat.is_own(news.person):
        return f"You get this because you can answer for {clean(seat.name)}."
    return "You get this because you are an approver of this request."


# ------------------------------------------------------------------------ one outcome


def _outcome(news: News, address: str) -> Letter:
    [outcome] = news.outcomes
    request, told = outcome.request, _sentence(outcome)
    notes = ("You get this because you started the run.",)
    if request is None:
        page = f"{address}/runs/{outcome.run_id}"
        return Letter(told.removesuffix("."), (told,), page, "Look at the run", notes, news.at)
    page, subject = f"{address}/requests/{request.id}", subject_of(request, news.at)
    return Letter(subject, (told, prompt_of(request)), page, "Look at it", notes, news.at, request.id, outcome.is_reply)


def _sentence(outcome: Outcome) -> str:
    request = outcome.request
    if request is None:
        run = f"of {clean(outcome.workflow)}" if outcome.title is None else f"“{_line(outcome.title)}”"
        return f"Your run {run} {ending(outcome.status)}."
    if request.status == "expired":
        return "Expired without a decision."
    return f"{request.status.capitalize()} by {listed([clean(one['by']) for one in decode(request.responses)])}."


# ---------------------------------------------------------------------------- several


def _digest(news: News, address: str, links: Sequence[str]) -> Letter:
    questions, outcomes = news.questions, news.outcomes
    more = "more than " if len(questions) >= COUNTED else ""
    verb = "needs" if len(questions) == 1 else "need"
    waiting = f"{more}{count(len(questions), 'request')} {verb} your answer"
    ended = f"{count(len(outcomes), 'result')} of your runs"
    paragraphs = list[Listing]()
    if questions:
        subjects = [subject_of(one.request, news.at) for one in questions[:LISTED]]
        paragraphs.append(_list(waiting, subjects, len(questions), links))
    if outcomes:
        paragraphs.append(_list(ended, [_item(one) for one in outcomes[:LISTED]], len(outcomes)))
    subject, page, button = waiting, "inbox", "Open your inbox"
    if not questions:
        subject, page, button = ended, "runs", "Look at the runs"
        if len({one.run_id for one in outcomes}) == 1:
            subject, page, button = _sentence(outcomes[-1])[:-1], f"runs/{outcomes[-1].run_id}", "Look at the run"
    return Letter(subject[0].upper() + subject[1:], tuple(paragraphs), f"{address}/{page}", button, (), news.at)


def _item(outcome: Outcome) -> str:
    about = "" if outcome.request is None else f" {_heading(outcome.request)}"
    return _sentence(outcome) + about


def _list(title: str, lines: Sequence[str], number: int, links: Sequence[str] = ()) -> Listing:
    led = zip_longest(lines, links[: len(lines)], fillvalue="")
    return Listing(f"{title[0].upper()}{title[1:]}:", tuple(led), number - len(lines))


# ------------------------------------------------------------------------------ words


def clean(text: str) -> str:
    """What somebody else wrote, without secrets and with everything in sight."""
    return mark_invisible(redact_text(text, fully=True))


def prompt_of(request: RequestState | Request) -> str:
    """The question, as far as it fits, and what approvers have changed since."""
    text, changed = clean(request.prompt), _changed(request)
    text = text if len(text) <= _PROMPT_CHARACTERS else text[:_PROMPT_CHARACTERS] + "…"
    return f"{text}\n\nChanged: {changed[:_CHANGE_CHARACTERS]}" if changed else text


def _changed(request: RequestState | Request) -> str:
    """What approvers have changed; empty if nothing."""
    if isinstance(request, Request):
        return clean(summary(changes_of(request)))
    if not is_changed(request):
        return ""
    return clean(summary(changes_between(decode(request.payload), decode(request.answer), decode(request.schema))))


def _heading(request: RequestState) -> str:
    changed = _changed(request)
    return _line(request.prompt) + (f" (changed: {_line(changed)})" if changed else "")


def _line(text: str) -> str:
    """The same in one short line: nothing of it can end a header."""
    line = " ".join(clean(text).split())
    return line if len(line) <= _SUBJECT_CHARACTERS else line[: _SUBJECT_CHARACTERS - 1] + "…"


def instant(at: int, now: int) -> str:
    """An instant in the time zone of the server."""
    moment = to_datetime(at).astimezone()
    day = f"{moment:%a}" if moment - to_datetime(now) < _SOON else f"{moment.day} {moment:%b %Y}"
    return f"{day} {moment:%H:%M %Z}"
