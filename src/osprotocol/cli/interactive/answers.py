"""Answers a run's requests from the file that ``--answers`` names, so that the run needs nobody at the terminal.

A file has one of three formats: a JSON list (answers in order), a JSON object (prompt -> answer), or lines (answers in
order). A line is read as JSON if possible, else as text. Empty lines and lines that start with ``#`` are skipped.

An answer is ``approve`` or ``reject`` (also true, false, yes, no) for an approval, and the value itself for an input. A
*detailed* answer is an object with either ``approve`` or ``answer``: ``{"prompt": ..., "approve": true, "reason": ...,
"by": ...}`` or ``{"prompt": ..., "answer": ..., "by": ...}``. With ``prompt``, it matches only prompts that contain
that text, ignoring case.

`Follower` in `follow.py` calls `Answers.answer` for each open request.
"""

import re
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from osprotocol._legacy.rejection_requests import is_about_rejection
from osprotocol._lifecycle.holds import is_about_undo
from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._values.parsing import parse
from osprotocol.cli.exits import CommandError
from osprotocol.cli.interactive.forms import warn_of_refusal
from osprotocol.cli.output import short, to_json
from osprotocol.cli.sources import is_json_file, read_file
from osprotocol.cli.values import parse_value
from osprotocol.errors import InvalidValueError, OSProtocolError
from osprotocol.protocol.request import Request

_DETAILED_ANSWER_KEYS = frozenset(("prompt", "approve", "answer", "reason", "by"))
_OPENS_JSON = re.compile(r"\s*(\{|\[\s*($|[\"{\[]))")
"""Matches ``{``, or a ``[`` that ends the line or precedes a string, object or list; not ``[draft] text``."""
_VOTE_BY_WORD = {
    **dict.fromkeys(("approve", "approved", "yes", "y", "true"), True),
    **dict.fromkeys(("reject", "rejected", "no", "n", "false"), False),
}


@dataclass(slots=True)
class _Answer:
    """One answer from the file.

    Attributes:
        value: the vote for an approval, or the value for an input.
        prompt: a substring of the prompts that the answer matches; None matches the next request.
        reason: the reason to record with a vote.
        by: the person in whose name the answer is submitted.
        is_reusable: whether the answer remains available after use. Only the format prompt -> answer has such answers.
        is_vote: whether the file has the value under the key ``approve``.
    """

    value: Any
    prompt: str | None = None
    reason: str | None = None
    by: str | None = None
    is_reusable: bool = False
    is_vote: bool = False


class Answers:
    """The answers of one file that are still available."""

    def __init__(self, path: Path) -> None:
        self.path = path
        self._answers = _parse_file(read_file(path, "--answers", "answers"), path)
        self._answered_revisions: set[tuple[str, int]] = set()
        """The (request id, revision) pairs that have received a reusable answer. A request that needs several votes
        stays open, and would otherwise receive the same answer forever."""

    async def answer(self, request: Request) -> Request:
        """Answer a request with the file's matching answers. Each person's vote is a separate answer.

        Returns:
            The updated request, which is still open if answers are missing.

        Raises:
            CommandError: an answer is invalid for the request.
        """
        while request.status == "open" and (file_answer := self._find(request)) is not None:
            try:
                answered = await _respond(request, file_answer)
            except OSProtocolError as error:
                raise CommandError(f"{self.path}: answer to {short(request.prompt)!r}: {error}", "answers") from None
            if file_answer.is_reusable:
                self._answered_revisions.add((request.id, request.revision))
            else:
                self._answers.remove(file_answer)
            request = answered
        return request

    def _find(self, request: Request) -> _Answer | None:
        """Return the answer for a request, or None if the file has none.

        The first answer whose prompt matches wins. Otherwise the first answer without a prompt is used, except for two
        attention requests, which the engine opens: one about the undo of a saga, and one about a rejected approval
        whose verdict the code never read.
        """
        prompt = request.prompt.lower()
        has_got_reusable_answer = (request.id, request.revision) in self._answered_revisions
        is_unread_rejection = is_about_rejection(request.kind, request.payload)
        for answer in self._answers:
            if is_unread_rejection and answer.value != "retry":
                continue  # This request quotes the approval's prompt, so the approval's answer would match.
            if answer.is_reusable and has_got_reusable_answer:
                continue
            if answer.prompt is not None and answer.prompt.lower() in prompt:
                return answer
        if is_about_undo(request.kind, request.payload) or is_unread_rejection:
            return None  # An answer meant for the next input must not skip an undo or override a rejection.
        return next((answer for answer in self._answers if answer.prompt is None), None)


async def _respond(request: Request, answer: _Answer) -> Request:
    """Submit an answer as a vote or as a value, and return the updated request."""
    # An interrupt is an input request that also accepts approve and reject, as True and False.
    if request.kind == "approval" or (answer.is_vote and is_interrupt(request)):
        vote = _VOTE_BY_WORD.get(answer.value.lower()) if isinstance(answer.value, str) else answer.value
        if not isinstance(vote, bool):
            problem = f"must be approve or reject, not {short(to_json(answer.value))}"
            raise CommandError(f"the answer to approval {short(request.prompt)!r} {problem}", "answers")
        submit = request.approve if vote else request.reject
        return await submit(answer.reason, by=answer.by)
    value = answer.value
    if isinstance(value, str):
        value = parse_value(value, request.schema_ or {}, "answer")
    answered = await request.respond(value, by=answer.by)
    warn_of_refusal(answered)
    return answered


def _parse_file(text: str, path: Path) -> list[_Answer]:
    """Return the answers in a file's text, in any of the three formats."""
    lines = [line for line in text.split("\n") if line.strip() and not line.lstrip().startswith("#")]
    document: Any = None
    if is_json_file(path.name) or text.lstrip()[:1] in ("[", "{"):
        try:
            document = parse(text, "answers")
        except InvalidValueError as error:
            if _is_meant_as_document(lines, path):
                raise CommandError(f"--answers: {path}: {error}", "answers") from None
    if isinstance(document, list):
        return [_parse_answer(entry) for entry in document]
    if _is_detailed(document):
        return [_parse_answer(document)]
    if isinstance(document, dict):
        return [_answer_for_prompt(prompt, value) for prompt, value in document.items()]
    return [_parse_answer(_parse_line(line)) for line in lines]


def _is_meant_as_document(lines: list[str], path: Path) -> bool:
    """Return whether a file that does not parse as one JSON value is broken JSON, rather than one answer per line.

    A ``.json`` file is broken unless each line is JSON. Another file is broken if it has a single line, or if its first
    line opens a JSON object or list without completing it, as ``{`` or ``["yes",`` does. True leads to a syntax error;
    after a wrong False, each line would be submitted as an answer.
    """
    if is_json_file(path.name):
        return not all(map(_is_json, lines))
    if len(lines) == 1:
        return True
    return _OPENS_JSON.match(lines[0]) is not None and not _is_json(lines[0])


def _is_json(line: str) -> bool:
    try:
        parse(line, "answer")
    except InvalidValueError:
        return False
    return True


def _parse_line(line: str) -> Any:
    """Return a line as a dict if it is a detailed answer, and otherwise as text."""
    text = line.strip()
    try:
        value = parse(text, "answer")
    except InvalidValueError:
        return text
    return value if _is_detailed(value) else text  # the request's schema decides how to parse the text


def _is_detailed(value: Any) -> bool:
    """Return whether a value is an object with ``approve`` or else ``answer``, and only `_DETAILED_ANSWER_KEYS`."""
    return (
        isinstance(value, dict)
        and _DETAILED_ANSWER_KEYS.issuperset(value)
        and ("approve" in value) != ("answer" in value)
    )


def _parse_answer(value: Any) -> _Answer:
    if not _is_detailed(value):
        return _Answer(value)
    content = value["approve"] if "approve" in value else value["answer"]
    for name in ("prompt", "reason", "by"):
        if not isinstance(value.get(name), str | None):
            raise CommandError(f"--answers: {name!r} must be text, not {short(to_json(value[name]))}", "answers")
    return _Answer(
        content, prompt=value.get("prompt"), reason=value.get("reason"), by=value.get("by"), is_vote="approve" in value
    )


def _answer_for_prompt(prompt: str, value: Any) -> _Answer:
    """Return the reusable answer for one entry of a file in the format prompt -> answer."""
    answer = _parse_answer(value)
    answer.prompt = prompt
    answer.is_reusable = True
    return answer
