"""Terminal prompts for values that match a JSON Schema, and for the requests of a run."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any

from osprotocol._lifecycle.holds import is_about_rejection, is_about_undo
from osprotocol._lifecycle.interrupts import is_interrupt, is_untyped_interrupt
from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._text.changes import changes_between, changes_of, summary
from osprotocol._text.numbers import AmbiguousError
from osprotocol._text.refusals import TEXT_IS_TRUE, is_refusal
from osprotocol._text.status import approvals_of, expiry_verdict, missing_voters, note_of, starters_text, tally
from osprotocol._values.attachments import attachments_in, with_documents_described
from osprotocol._values.schemas.reader import Schema, plain_schema
from osprotocol.cli.interactive.changes import ask_changes
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.output import Exact, clean, pretty, say, short, when
from osprotocol.cli.record_tables import has_records, lines_with_tables, width_of
from osprotocol.cli.values import typed_value
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.request import Request

_MAX_PAYLOAD_LINES = 40
_MARGIN = "  | "
_MAX_CHANGES = 10
_YES_OR_NO = {"y": True, "yes": True, "n": False, "no": False}
_BOOLEANS = {"true": True, "false": False}


class InputEndedError(Exception):
    """The user ended the input (Ctrl-D) instead of answering."""


async def ask_value(
    terminal: Terminal, prompt: str, schema: Any, root: Any = None, *, words: Mapping[str, bool] = {}
) -> Any:
    """Prompt until a value matches the schema. For an object, prompt for each required field.

    The `words` stand for their values, in any case.

    Raises:
        InputEndedError: the input ended.
    """
    root = schema if root is None else root
    plain = plain_schema(schema, root)
    if plain.get("type") == "object" and plain.get("properties"):
        say(f"{clean(prompt)}")
        return await ask_missing(terminal, {}, plain, root)
    kind, hint = plain.get("type"), _hint(plain, plain.get("type"))
    question = f"{clean(prompt, lines=True)}{f' ({clean(hint)})' if hint else ''}: "
    full_schema = {**schema, "$defs": root.get("$defs", {})} if isinstance(schema, Mapping) else schema
    words = _YES_OR_NO | _BOOLEANS if kind == "boolean" else words
    while (text := await terminal.ask(question)) is not None:
        if not text.strip():
            if kind == "string":
                say('  type a value, or "" for an empty text')
            continue
        if text.strip().lower() in words:
            return words[text.strip().lower()]
        try:
            value = typed_value(text, schema, prompt, root)
        except AmbiguousError as error:
            say(f"  {clean(error)}")
            continue
        except InvalidValueError:
            say(f"  not a valid {clean(kind or 'JSON')} value")
            continue
        problems = problems_in(value, full_schema, Strictness.TYPE)
        if not problems:
            return value
        say("  " + "; ".join(clean(f"{path}: {message}") for path, message in problems))
    raise InputEndedError


async def ask_missing(terminal: Terminal, value: dict[str, Any], schema: Schema, root: Any) -> dict[str, Any]:
    """Return the object with its missing required fields, also in nested objects, filled in by prompting for each."""
    filled, fields = dict(value), schema.get("properties", {})
    for name in schema.get("required", ()):
        if name not in filled:
            filled[name] = await ask_value(terminal, name, fields.get(name, {}), root)
        elif isinstance(filled[name], dict):
            filled[name] = await ask_missing(terminal, filled[name], plain_schema(fields.get(name, {}), root), root)
    return filled


def _hint(plain: Schema, kind: Any) -> str:
    if plain.get("enum"):
        return " | ".join(str(one) for one in plain["enum"])
    if kind == "boolean":
        return "y/n"
    if isinstance(kind, str) and kind != "string":
        return kind if kind in ("integer", "number") else f"{kind}, as JSON"
    return str(plain.get("format") or plain.get("description") or "")


async def ask_request(terminal: Terminal, request: Request) -> Request:
    """Show a request, prompt the user and submit the answer. Return the updated request.

    Raises:
        InputEndedError: the input ended.
        OSProtocolError: the answer was rejected.
    """
    say(f"\n{clean(request.workflow)} asks for {_article(request.kind)}: {clean(request.prompt, lines=True)}")
    if request.started_by:
        say(clean(starters_text(request.started_by, "  Started by ")))
    if request.message:
        say(f"  {clean(note_of(request))}")
    if request.original is not None:
        editors = ", ".join(one.by for one in request.responses if one.changed)
        say(clean(f"  Changed by {editors}: {summary(changes_of(request), _MAX_CHANGES)}"))
    show_payload(request.payload, request.id)
    if status := votes_and_expiry_text(request):
        say(f"  {status}")
    terminal.discard_input()  # it was typed before the request was shown
    if request.kind == "approval":
        return await _ask_approval(terminal, request)
    if request.kind == "input":
        value = await ask_answer(terminal, request)
    else:
        say(f"  Answer retry, or {_other_answer(request)}.")
        value = await ask_value(terminal, "Answer", {})
    return await request.respond(value)


async def ask_answer(terminal: Terminal, request: Request) -> Any:
    """Prompt for the value that answers a request.

    Raises:
        InputEndedError: the input ended.
    """
    if not is_untyped_interrupt(request):
        if is_interrupt(request):
            say("  Type y to approve (True), or n to reject (False).")
        return await ask_value(terminal, "Answer", request.schema_ or {})
    say("  Type True to approve, False to reject, or another answer as text or JSON.")
    value = await ask_value(terminal, "Answer", {}, words=_BOOLEANS)
    return await ask_what_is_meant(terminal, value) if is_refusal(value) else value


async def ask_what_is_meant(terminal: Terminal, refusal: str) -> str | bool:
    """Return False or the text, as the person chooses who has typed a refusal for an interrupt.

    Raises:
        InputEndedError: the input ended.
    """
    say(clean(f"  {short(refusal)!r} is text, and {TEXT_IS_TRUE}."))
    question = "Which do you mean? (r to reject with False, t to send the text): "
    while (line := await terminal.ask(question, fresh=True)) is not None:
        word = line.strip().lower()
        if word in ("r", "reject", "false"):
            return False
        if word in ("t", "text"):
            return refusal
    raise InputEndedError


def warn_of_refusal(answered: Request) -> None:
    """Say so if an interrupt has got a refusal as text from a script, which cannot be asked what it means."""
    if is_interrupt(answered) and is_refusal(answered.answer):
        say(clean(f"Note: {short(answered.answer)!r} was sent as text, and {TEXT_IS_TRUE}; to reject, answer false"))


def _other_answer(request: Request) -> str:
    if is_about_undo(request.kind, request.payload):
        return "skip"
    if is_about_rejection(request.kind, request.payload):
        return "press Ctrl-C and cancel the run"
    can_accept = isinstance(request.payload, dict) and "accept" in request.payload
    return "accept" if can_accept else '{"action": "skip", "value": ...} to skip an interrupted step'


def votes_and_expiry_text(request: Request) -> str:
    """Return the votes, missing voters and expiry; empty if anyone's single answer decides and nothing expires."""
    parts = []
    if request.kind == "input" and request.approvers:
        parts.append(f"for {clean(', '.join(request.approvers))}")
    elif request.approvers or max(request.required_approvals, request.reject_threshold) > 1:
        approvals = approvals_of(request)
        parts.append(tally(approvals, request.required_approvals))
        if rejections := len(request.responses) - approvals:
            parts[0] += f", {tally(rejections, request.reject_threshold, 'rejection')}"
        parts.append(f"waiting for {clean(missing_voters(request))}")
    if request.expires_at is not None:
        verdict = expiry_verdict(auto_approve=True) if request.auto_approve_on_timeout else "expires"
        parts.append(f"{verdict} {when(request.expires_at)}")
    return "; ".join(parts)


def _article(kind: str) -> str:
    return "attention" if kind == "attention" else f"an {kind}"


def show_payload(payload: Any, request_id: str) -> None:
    """Print a request's payload, indented. One with a list of records is printed whole, and others are truncated."""
    if payload is None:
        return
    readable = with_documents_described(payload)
    if has_records(readable):
        lines = lines_with_tables(readable, width_of(sys.stderr) - len(_MARGIN))
    else:
        lines = _truncated(_plain_lines(readable), request_id)
    for line in lines:
        say(Exact(_MARGIN + line))
    if attachments_in(payload):
        say(f"  'osp download {request_id}' saves the files")


def _truncated(lines: list[str], request_id: str) -> list[str]:
    omitted = len(lines) - _MAX_PAYLOAD_LINES
    if omitted <= 0:
        return lines
    return [*lines[:_MAX_PAYLOAD_LINES], f"... {omitted} more lines; 'osp show {request_id}' prints all"]


def _plain_lines(payload: Any) -> list[str]:
    parts = payload.items() if isinstance(payload, dict) else [("", payload)]
    lines: list[str] = []
    for name, value in parts:
        text = pretty(value).splitlines() or [""]
        if len(text) == 1:
            lines.append(f"{clean(name)}: {text[0]}" if name else text[0])
        else:
            lines += [f"{clean(name)}:"] if name else []
            lines += [f"  {line}" for line in text]
    return lines


async def _ask_approval(terminal: Terminal, request: Request) -> Request:
    changed, choices = None, "y/n" if request.schema_ is None else "y/n, or c to change it first"
    while (line := await terminal.ask(f"Approve? ({choices}, optionally with a reason): ", fresh=True)) is not None:
        word, _, reason = line.strip().partition(" ")
        if word.lower() == "c" and request.schema_ is not None:
            say("  Type new values. Press Enter to keep a value.")
            changed = await ask_changes(terminal, request.payload if changed is None else changed, request.schema_)
            show_payload(changed, request.id)
            if changes := changes_between(request.payload, changed, request.schema_):
                say(clean(f"  You changed: {summary(changes, _MAX_CHANGES)}"))
        elif _YES_OR_NO.get(word.lower()):
            return await request.approve(reason.strip() or None, value=changed)
        elif word.lower() in _YES_OR_NO:
            return await request.reject(reason.strip() or None)
        elif word:
            say(f"  answer y or n, not {short(word)!r}")
    raise InputEndedError
