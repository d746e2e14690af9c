"""Prompts in the terminal for the answer to a request, and for any value that must match a JSON Schema.

`ask_request` shows a request and submits the user's answer. `ask_value` and `ask_missing_fields` build a value from
prompts. A `root` argument is the outermost schema, in which ``$ref`` is resolved.

An *interrupt* here is not a signal, but an input request from an agent graph's ``interrupt()``. It also accepts approve
and reject, which the graph receives as True and False. An *untyped* interrupt has no schema and accepts any value. A
*refusal*, a text such as "no", is then a trap: it is truthy, so ``if interrupt(...)`` takes it for an approval.

`Terminal.ask` returns None once the input has ended. With ``fresh=True``, it ignores what was typed before the
question. `clean` makes a text from outside safe to print, and `say` prints to standard error.
"""

import sys
from collections.abc import Mapping
from typing import Any

from osprotocol._legacy.rejection_requests import is_about_rejection
from osprotocol._lifecycle.holds import is_about_undo
from osprotocol._lifecycle.interrupts import is_interrupt, is_untyped_interrupt
from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._text.changes import changes_between, changes_of, summary
from osprotocol._text.numbers import AmbiguousError
from osprotocol._text.refusals import TEXT_IS_TRUE, sounds_like_no
from osprotocol._text.status import approvals_of, expiry_verdict, missing_voters, note_of, starters_text, tally
from osprotocol._values.attachments import attachments_in, with_documents_described
from osprotocol._values.schemas.reader import Schema, plain_schema
from osprotocol.cli.interactive.changes import ask_changes
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.output import Exact, clean, format_when, pretty, say, short
from osprotocol.cli.record_tables import has_records, lines_with_tables, width_of
from osprotocol.cli.values import parse_prompted_value
from osprotocol.errors import InvalidValueError
from osprotocol.protocol.request import Request

_MAX_PAYLOAD_LINES = 40
_MARGIN = "  | "
"""The prefix of each printed line of a payload."""
_MAX_CHANGES = 10
_YES_OR_NO = {"y": True, "yes": True, "n": False, "no": False}
_BOOLEANS = {"true": True, "false": False}


class InputEndedError(Exception):
    """The user ended the input (Ctrl-D) instead of answering."""


async def ask_value(
    terminal: Terminal, prompt: str, schema: Any, root: Any = None, *, words: Mapping[str, bool] = {}
) -> Any:
    """Prompt until a value matches the schema, and return the value. For an object, prompt for each required field.

    `words` maps lowercase words that the user may type, in any case, to the booleans that they stand for.

    Raises:
        InputEndedError: the input ended.
    """
    root = schema if root is None else root
    # The plain schema has ``$ref`` followed, and the alternative null removed.
    plain = plain_schema(schema, root)
    if plain.get("type") == "object" and plain.get("properties"):
        say(f"{clean(prompt)}")
        return await ask_missing_fields(terminal, {}, plain, root)
    json_type = plain.get("type")
    question = clean(prompt, lines=True)
    if hint := _hint(plain, json_type):
        question += f" ({clean(hint)})"
    # The validator gets no root schema, so copy the definitions that ``$ref`` may point to.
    full_schema = {**schema, "$defs": root.get("$defs", {})} if isinstance(schema, Mapping) else schema
    if json_type == "boolean":
        words = _YES_OR_NO | _BOOLEANS
    while (text := await terminal.ask(f"{question}: ")) is not None:
        if not text.strip():
            if json_type == "string":
                say('  type a value, or "" for an empty text')
            continue
        if text.strip().lower() in words:
            return words[text.strip().lower()]
        try:
            value = parse_prompted_value(text, schema, prompt, root)
        except AmbiguousError as error:
            say(f"  {clean(error)}")
            continue
        except InvalidValueError:
            say(f"  not a valid {clean(json_type or 'JSON')} value")
            continue
        # `Strictness.TYPE` allows what pydantic would convert, because the Python type validates the value later.
        problems = problems_in(value, full_schema, Strictness.TYPE)
        if not problems:
            return value
        say("  " + "; ".join(clean(f"{path}: {message}") for path, message in problems))
    raise InputEndedError


async def ask_missing_fields(terminal: Terminal, value: dict[str, Any], schema: Schema, root: Any) -> dict[str, Any]:
    """Return the object with its missing required fields, also in nested objects, filled in by prompting for each."""
    filled = dict(value)
    fields = schema.get("properties", {})
    for name in schema.get("required", ()):
        if name not in filled:
            filled[name] = await ask_value(terminal, name, fields.get(name, {}), root)
        elif isinstance(filled[name], dict):
            filled[name] = await ask_missing_fields(
                terminal, filled[name], plain_schema(fields.get(name, {}), root), root
            )
    return filled


def _hint(plain: Schema, json_type: Any) -> str:
    """Return the hint in parentheses after a prompt: the choices, the type, the format or the description."""
    if plain.get("enum"):
        return " | ".join(str(choice) for choice in plain["enum"])
    if json_type == "boolean":
        return "y/n"
    if isinstance(json_type, str) and json_type != "string":
        return json_type if json_type in ("integer", "number") else f"{json_type}, as JSON"
    return str(plain.get("format") or plain.get("description") or "")


async def ask_request(terminal: Terminal, request: Request) -> Request:
    """Show a request, prompt the user and submit the answer. Return the updated request.

    Raises:
        InputEndedError: the input ended.
        OSProtocolError: the answer was rejected.
    """
    say(f"\n{clean(request.workflow)} asks for {_kind_with_article(request.kind)}: {clean(request.prompt, lines=True)}")
    if request.started_by:
        say(clean(starters_text(request.started_by, "  Started by ")))
    if request.message:
        say(f"  {clean(note_of(request))}")
    # `original` is set only if an approver has edited the payload.
    if request.original is not None:
        editors = ", ".join(response.by for response in request.responses if response.changed)
        say(clean(f"  Changed by {editors}: {summary(changes_of(request), _MAX_CHANGES)}"))
    show_payload(request.payload, request.id)
    if status := votes_and_expiry_text(request):
        say(f"  {status}")
    terminal.discard_input()  # Text typed before the request was shown must not answer it.
    if request.kind == "approval":
        return await _ask_approval(terminal, request)
    if request.kind == "input":
        value = await ask_answer(terminal, request)
    else:
        # An attention request. Its answer is a word or an object, so the empty schema accepts anything.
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
    return await clarify_refusal(terminal, value) if sounds_like_no(value) else value


async def clarify_refusal(terminal: Terminal, refusal: str) -> str | bool:
    """Ask whether a refusal typed for an interrupt means False or the text itself, and return that value.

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
    """Print a warning if an interrupt was answered with a refusal. This is for scripts, which cannot be prompted."""
    if is_interrupt(answered) and sounds_like_no(answered.answer):
        say(clean(f"Note: {short(answered.answer)!r} was sent as text, and {TEXT_IS_TRUE}; to reject, answer false"))


def _other_answer(request: Request) -> str:
    """Return the alternative to ``retry`` for an attention request, as the end of "Answer retry, or ...".

    It depends on why the run has stopped, in the order of the tests: a saga's undo needs a decision, the code has
    ignored a rejected approval, a call differs from the recorded one (the payload has ``accept``), or a step was
    interrupted.
    """
    if is_about_undo(request.kind, request.payload):
        return "skip"
    if is_about_rejection(request.kind, request.payload):
        return "press Ctrl-C and cancel the run"
    can_accept = isinstance(request.payload, dict) and "accept" in request.payload
    return "accept" if can_accept else '{"action": "skip", "value": ...} to skip an interrupted step'


def votes_and_expiry_text(request: Request) -> str:
    """Return the votes, missing voters and expiry; empty if anyone's single answer decides and nothing expires."""
    clauses = []
    if request.kind == "input" and request.approvers:
        clauses.append(f"for {clean(', '.join(request.approvers))}")
    elif request.approvers or max(request.required_approvals, request.reject_threshold) > 1:
        approvals = approvals_of(request)
        clauses.append(tally(approvals, request.required_approvals))
        if rejections := len(request.responses) - approvals:
            clauses[0] += f", {tally(rejections, request.reject_threshold, 'rejection')}"
        clauses.append(f"waiting for {clean(missing_voters(request))}")
    if request.expires_at is not None:
        verdict = expiry_verdict(auto_approve=True) if request.auto_approve_on_timeout else "expires"
        clauses.append(f"{verdict} {format_when(request.expires_at)}")
    return "; ".join(clauses)


def _kind_with_article(kind: str) -> str:
    """Return a request's kind as the object of "asks for": ``an approval``, ``an input`` or ``attention``."""
    return "attention" if kind == "attention" else f"an {kind}"


def show_payload(payload: Any, request_id: str) -> None:
    """Print a request's payload, indented. Truncate a long payload, unless it contains a list of JSON objects."""
    if payload is None:
        return
    readable = with_documents_described(payload)
    # Records are JSON objects in a list, which are printed as a table.
    if has_records(readable):
        lines = lines_with_tables(readable, width_of(sys.stderr) - len(_MARGIN))
    else:
        lines = _truncated(_plain_lines(readable), request_id)
    for line in lines:
        # `Exact` turns off the masking of passwords in URLs, because the user must see exactly what they approve.
        say(Exact(_MARGIN + line))
    if attachments_in(payload):
        say(f"  'osp download {request_id}' saves the files")


def _truncated(lines: list[str], request_id: str) -> list[str]:
    omitted = len(lines) - _MAX_PAYLOAD_LINES
    if omitted <= 0:
        return lines
    return [*lines[:_MAX_PAYLOAD_LINES], f"... {omitted} more lines; 'osp show {request_id}' prints all"]


def _plain_lines(payload: Any) -> list[str]:
    """Return a ``name: value`` line for each field of a payload. A value with several lines is indented below."""
    fields = payload.items() if isinstance(payload, dict) else [("", payload)]
    lines: list[str] = []
    for name, value in fields:
        value_lines = pretty(value).splitlines() or [""]
        if len(value_lines) == 1:
            lines.append(f"{clean(name)}: {value_lines[0]}" if name else value_lines[0])
        else:
            lines += [f"{clean(name)}:"] if name else []
            lines += [f"  {line}" for line in value_lines]
    return lines


async def _ask_approval(terminal: Terminal, request: Request) -> Request:
    """Prompt for a vote, submit it, and return the updated request. If the request has a schema, allow edits first."""
    edited_payload = None  # until the user edits the payload
    choices = "y/n" if request.schema_ is None else "y/n, or c to change it first"
    while (line := await terminal.ask(f"Approve? ({choices}, optionally with a reason): ", fresh=True)) is not None:
        word, _, reason = line.strip().partition(" ")
        if word.lower() == "c" and request.schema_ is not None:
            say("  Type new values. Press Enter to keep a value.")
            edited_payload = await ask_changes(
                terminal, request.payload if edited_payload is None else edited_payload, request.schema_
            )
            show_payload(edited_payload, request.id)
            if changes := changes_between(request.payload, edited_payload, request.schema_):
                say(clean(f"  You changed: {summary(changes, _MAX_CHANGES)}"))
        # This matches only a yes, so the next branch is left with a no.
        elif _YES_OR_NO.get(word.lower()):
            return await request.approve(reason.strip() or None, value=edited_payload)
        elif word.lower() in _YES_OR_NO:
            return await request.reject(reason.strip() or None)
        elif word:
            say(f"  answer y or n, not {short(word)!r}")
    raise InputEndedError
