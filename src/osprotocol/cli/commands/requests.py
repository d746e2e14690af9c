"""The commands that list and answer requests: `osp inbox`, `approve`, `reject`, `respond` and `delegate`.

A request is a run's question to a person. Its kind is ``approval``, ``input``, or ``attention`` if the engine is in
doubt. An interrupt is an input request from a LangGraph ``interrupt()``; it can be approved or rejected as well as
answered with a value.

The answering commands take the id of a request or of a run. For a run's id, `find_run_or_request` returns no request,
and the command means the run's only open request of a suitable kind. So does `request_id=None` for the methods of
`Execution`. Other command modules import the options `By` and `Reason` from here.

A command's parameter `request` is the id as it was typed. `seen` identifies the version of the request that the person
has read. `write` prints data to standard output, and `say` prints hints to standard error.
"""

from contextlib import suppress
from typing import Annotated, Any

import typer

from osprotocol._client.engine_access import engine_of
from osprotocol._lifecycle.holds import request_ids_meant_by
from osprotocol._lifecycle.interrupts import is_interrupt, is_untyped_interrupt, open_requests_for
from osprotocol._lifecycle.votes import ambiguous_request_error
from osprotocol._store.successors import note_from_snapshots
from osprotocol._text.changes import changes_of, summary
from osprotocol._text.facts import facts_in
from osprotocol._text.refusals import sounds_like_no
from osprotocol._text.request_search import has_words
from osprotocol._text.status import approvals_of, current_approvers, message_without_problem, starters_text, tally
from osprotocol.cli.commands.runs import all_requests, find_run_or_request
from osprotocol.cli.exits import CommandError, naming_option
from osprotocol.cli.interactive.changes import changed_payload
from osprotocol.cli.interactive.forms import (
    InputEndedError,
    ask_answer,
    clarify_refusal,
    show_payload,
    warn_of_refusal,
)
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.output import clean, format_when, is_stdout_terminal, say, short, to_json, write
from osprotocol.cli.registry import command
from osprotocol.cli.session import Session
from osprotocol.cli.sources import text_of
from osprotocol.cli.values import locale_decimal_mark, parse_value
from osprotocol.client import Client
from osprotocol.errors import RequestClosedError, RequestNotFoundError, _consequences
from osprotocol.execution import Execution
from osprotocol.protocol.request import Request
lazy from osprotocol._runtime.stored.events import ACCEPTED_CRASH, ACCEPTED_RENAME, SKIPPED_ANSWER

_MAX_DETAIL_CHARACTERS = 120
RequestId = Annotated[
    str,
    typer.Argument(metavar="REQUEST|RUN", help="Request id, or the id of a run with one open request of that kind."),
]
By = Annotated[str | None, typer.Option("--by", metavar="NAME", help="Name of the person who acts. Default: you.")]
Reason = Annotated[str | None, typer.Option("--reason", "-r", metavar="TEXT", help="Reason to record.")]
Seen = Annotated[
    str | None,
    typer.Option(
        "--seen",
        metavar="SEEN",
        help="'Seen' value from 'osp show'. If the request has changed since, the answer is rejected.",
    ),
]


@command("inbox")
async def inbox(
    session: Session,
    person: Annotated[
        str | None, typer.Option("--person", "-p", metavar="NAME", help="Only requests that this person may answer.")
    ] = None,
    kind: Annotated[
        str | None, typer.Option("--kind", "-k", metavar="KIND", help="approval, input or attention.")
    ] = None,
    run: Annotated[str | None, typer.Option("--run", metavar="RUN", help="Only requests of this run.")] = None,
    closed: Annotated[bool, typer.Option("--closed", help="Closed requests instead of open ones.")] = False,
    workflow: Annotated[
        list[str] | None, typer.Option("--workflow", "-w", metavar="NAME", help="Only this workflow. Repeatable.")
    ] = None,
    text: Annotated[str, typer.Option("--text", metavar="TEXT", help="Words in the prompt, payload or starters.")] = "",
) -> None:
    """List open requests, oldest first."""
    kind = kind and kind.lower()
    if kind not in (None, "approval", "input", "attention"):
        raise CommandError(f"--kind: must be approval, input or attention, not {kind!r}")
    async with session.connect() as client:
        run_id = (await client.get(run)).id if run is not None else None
        requests = await all_requests(client, open=not closed, person=person, kind=kind, run_id=run_id)
    # The search matches numbers as they are displayed, with the decimal mark of the terminal's locale.
    decimal_mark = locale_decimal_mark()
    requests = [
        request
        for request in requests
        if (not workflow or request.workflow in workflow) and has_words(request, text, decimal_mark)
    ]
    titles = ("REQUEST", "KIND", "WORKFLOW", "PROMPT", "WHO", "ASKED", "OUTCOME" if closed else "EXPIRES", "STARTED BY")
    empty_text = "no closed requests" if closed else "no open requests"
    session.write_list(requests, titles, lambda request: _row(request, closed), empty_text)


def _row(request: Request, closed: bool) -> tuple[object, ...]:
    # An approver who has reassigned the request is replaced by the new person. Empty means that anyone may answer.
    approvers = ", ".join(current_approvers(request))
    if request.required_approvals > 1:
        approvers = f"{approvers or 'anyone'} ({approvals_of(request)}/{request.required_approvals})"
    outcome_or_expiry = request.status if closed else format_when(request.expires_at)
    # Only a terminal gets the column STARTED BY, because scripts rely on the columns in a pipe.
    starter_cells = [starters_text(request.started_by)] if is_stdout_terminal() else []
    return (
        request.id,
        request.kind,
        request.workflow,
        _prompt_text(request),
        approvers,
        format_when(request.opened_at),
        outcome_or_expiry,
        *starter_cells,
    )


def _prompt_text(request: Request) -> str:
    """Return a request's prompt for the inbox, with details in parentheses.

    The details are the request's message, followed by the changes that approvers made. If there are no changes, the
    values of the payload that the prompt does not mention take their place.
    """
    # Facts are (name, text) pairs for the payload's values that the prompt does not mention.
    facts = [] if request.kind == "attention" else facts_in(request.payload, request.prompt, locale_decimal_mark())
    details = ", ".join(f"{name}: {text}" if name else text for name, text in facts)
    if changes := changes_of(request):
        details = f"changed: {summary(changes)}"
    # This omits the part of the message that says why the request was asked again.
    if message := message_without_problem(request):
        details = f"{message} {details}".strip()
    return f"{short(request.prompt)} ({short(details, _MAX_DETAIL_CHARACTERS)})" if details else short(request.prompt)


@command("approve")
async def approve(
    session: Session,
    request: RequestId,
    value: Annotated[
        list[str] | None,
        typer.Option(
            "--value",
            metavar="VALUE",
            help="Change what you approve, if the request allows it: FIELD=VALUE, or the whole value as JSON, text, "
            "@FILE, or - for standard input.",
        ),
    ] = None,
    reason: Reason = None,
    by: By = None,
    seen: Seen = None,
) -> None:
    """Approve a request.

    A graph's interrupt() returns True.
    """
    async with session.connect() as client:
        execution, open_request = await find_run_or_request(client, request)
        edited_payload = None
        if value:
            open_request = open_request or await only_open_request(execution, ("approval",))
            if is_interrupt(open_request):
                raise CommandError(
                    f"--value: approve answers an interrupt with True; use: osp respond {open_request.id} VALUE"
                )
            # --value may change single fields, so it is applied to the request's current payload.
            edited_payload = changed_payload(value, open_request, seen)
        request_id = open_request.id if open_request else None
        answered = await execution.approve(reason, value=edited_payload, request_id=request_id, by=by, seen=seen)
        await _write_answered_request(session, client, answered)


@command("reject")
async def reject(session: Session, request: RequestId, reason: Reason = None, by: By = None, seen: Seen = None) -> None:
    """Reject a request.

    A graph's interrupt() returns False.
    """
    async with session.connect() as client:
        execution, named_request = await find_run_or_request(client, request)
        answered = await execution.reject(
            reason, request_id=named_request.id if named_request else None, by=by, seen=seen
        )
        await _write_answered_request(session, client, answered)


@command("delegate")
async def delegate(
    session: Session,
    request: RequestId,
    to: Annotated[str, typer.Argument(metavar="NAME", help="Who answers instead.")],
    reason: Reason = None,
    by: By = None,
) -> None:
    """Let another person answer a request in your place.

    You can still answer it until that person does.
    """
    async with session.connect() as client:
        execution, named_request = await find_run_or_request(client, request)
        request_id = named_request.id if named_request else None
        with naming_option("to", "NAME"):
            delegated = await execution.delegate(to, reason, request_id=request_id, by=by)
        session.write(delegated, f"{delegated.id}: {to} can answer for {by or client.person}")


# `cli/registry.py` appends `price`, a warning about the consequences, to the help.
@command("respond", price=f"if you accept a recorded result, {_consequences.ACCEPT}")
async def respond(
    session: Session,
    request: RequestId,
    value: Annotated[
        str | None,
        typer.Argument(metavar="[VALUE]", help="JSON, text, @FILE, or - for standard input. Without it, osp asks."),
    ] = None,
    by: By = None,
    seen: Seen = None,
    alike: Annotated[
        bool, typer.Option("--alike", help="Answer for the same edit at every position of all stopped runs.")
    ] = False,
) -> None:
    """Answer an input or attention request.

    Answer an input with its value. Answer attention with retry, with accept if the request offers it, with skip
    for an undo, or with {"action": "skip", "value": ...} for an interrupted step.
    """
    async with session.connect() as client:
        execution, named_request = await find_run_or_request(client, request)
        open_request = named_request or await only_open_request(execution, ("input", "attention"), value)
        try:
            answer = await _read_answer(session, open_request, value)
        except InputEndedError:
            raise CommandError("no answer; the request stays open") from None
        # Look these up before answering, so that a wrong --alike fails before anything has changed.
        similar_requests = await _requests_with_same_mismatch(client, open_request) if alike else []
        # With "alike", each run also accepts the same edit at its other positions.
        if alike and answer in ("accept", {"action": "accept"}):
            answer = {"action": "accept", "alike": True}
        answered = await execution.respond(answer, request_id=open_request.id, by=by, seen=seen)
        await _write_answered_request(session, client, answered)
        for similar_request in similar_requests:
            with suppress(RequestClosedError):  # Another person may have answered it in the meantime.
                await _write_answered_request(session, client, await similar_request.respond(answer, by=by))


async def _requests_with_same_mismatch(client: Client, request: Request) -> list[Request]:
    """Return the other open attention requests about the same mismatch between code and journal."""
    if _mismatch_identity(request) is None:
        raise CommandError(f"--alike: request {request.id} is not about changed code; answer it without --alike")
    attention_requests = await all_requests(client, kind="attention")
    return [
        other
        for other in attention_requests
        if other.id != request.id and _mismatch_identity(other) == _mismatch_identity(request)
    ]


def _mismatch_identity(request: Request) -> tuple[object, ...] | None:
    """Return a value that is equal for requests about the same mismatch between code and journal.

    Return None if the request is not about a mismatch. `_runtime/calls/mismatch.py` builds the payload, in which
    ``key`` is the position, ``recorded`` describes the call in the journal, and ``asked`` the call that the code makes.
    Requests of one workflow are about the same mismatch in these cases:

    - They name the same ``edit`` of the code, at any position.
    - They are about a crash, a renamed field or a skipped answer, and have the same two descriptions.
    - They have the same position and the same two descriptions.
    """
    details = request.payload if request.kind == "attention" and isinstance(request.payload, dict) else {}
    if details.get("reason") != "mismatch":
        return None
    if "edit" in details:
        return request.workflow, details["edit"]
    # ``accept`` is what the answer "accept" would record. These three are not about a single call, so the position does
    # not matter.
    if details.get("accept", {}).get("name") in (ACCEPTED_CRASH, ACCEPTED_RENAME, SKIPPED_ANSWER):
        return request.workflow, details.get("recorded"), details.get("asked")
    return request.workflow, details.get("key"), details.get("recorded"), details.get("asked")


async def only_open_request(execution: Execution[Any], kinds: tuple[str, ...], answer: str | None = None) -> Request:
    """Return the run's only open request of the given kinds. Raise an error if there is none, or more than one.

    `answer` matters if the run is also held because its database was restored from a backup. The answer ``retry`` then
    selects that hold's request, and any other answer selects the other requests.
    """
    # For the kind "approval", this falls back to interrupts if no approval is open.
    matching = open_requests_for(execution.requests, kinds)
    if "attention" in kinds:
        meant_ids = request_ids_meant_by(answer, {request.id: request.payload for request in matching})
        matching = [request for request in matching if request.id in meant_ids]
    if not matching:
        error = RequestNotFoundError(execution.id, "", kinds[0])
        # If the run was retried or forked, the error also names the run that continues it.
        error._addition = await note_from_snapshots(engine_of(execution), execution.snapshot)
        raise error
    if len(matching) > 1:
        raise ambiguous_request_error(execution.id, matching, kinds)
    return matching[0]


async def _read_answer(session: Session, request: Request, argument: str | None) -> Any:
    """Return the answer to a request: the parsed VALUE argument, or else what the user enters at a prompt.

    Raises:
        CommandError: there is no argument, and no terminal to prompt on.
        InputEndedError: the input ended at a prompt.
    """
    if argument is not None:
        text = text_of(argument)
        value = parse_value(text, request.schema_ or {}, "answer")
        # The text differs from the argument if it was read from a file or from standard input.
        was_entered_by_hand = session.interactive and text == argument
        # An interrupt without a schema takes "no" as text, which is truthy in the graph's code. A person who has typed
        # such a refusal is asked whether False was meant.
        is_ambiguous = is_untyped_interrupt(request) and request.status == "open" and sounds_like_no(value)
        return await clarify_refusal(Terminal(), value) if was_entered_by_hand and is_ambiguous else value
    if not session.interactive:
        raise CommandError(f"no answer to {short(request.prompt)!r}; use: osp respond {request.id} VALUE")
    say(clean(request.prompt, lines=True))
    show_payload(request.payload, request.id)
    return await ask_answer(Terminal(), request)


def _report_interrupt_result(request: Request) -> None:
    """Report the boolean that ``interrupt()`` returns, or warn if it returns a refusal as text.

    Nothing is printed for other requests.
    """
    if is_interrupt(request) and isinstance(request.answer, bool):
        say(f"interrupt() returns {request.answer}")
    warn_of_refusal(request)


async def _write_answered_request(session: Session, client: Client, request: Request) -> None:
    """Print the state of a request that has just been answered.

    An approval stays open if it needs more votes. If the request is closed but its run cannot continue, for example
    because no worker is running, the reason is printed too.
    """
    if session.json:
        write(to_json(request))
        return
    if changes := changes_of(request):
        say(clean(f"changed: {summary(changes)}"))
    if message := message_without_problem(request):
        say(clean(f"Note: {message}"))
    _report_interrupt_result(request)
    if request.status == "open":
        write(f"{request.id} recorded; {tally(approvals_of(request), request.required_approvals)}, still open")
    else:
        write(f"{request.id} {request.status}")
        stuck_reason = (await client.get(request.run_id)).snapshot.stuck
        if stuck_reason:
            say(clean(stuck_reason))
