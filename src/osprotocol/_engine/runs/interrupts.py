"""What an answer needs beyond the state of its run: a look at child runs and closed requests, and a log line."""

from __future__ import annotations

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.interrupts import counts_as, is_interrupt, open_requests_for
from osprotocol._lifecycle.state import Decision, RunState
from osprotocol._lifecycle.votes import check_not_decided
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._text.refusals import TEXT_IS_TRUE, is_refusal
from osprotocol._values.json import decode
from osprotocol._values.large import is_large
from osprotocol.errors import RequestNotFoundError


def check_no_approval_below(transaction: Transaction, run: RunState, command: c.Command) -> None:
    """Keep a vote that names only the run from its interrupt, while it may be meant for the approval of a child.

    Raises:
        RequestNotFoundError: a run below has an open approval.
    """
    if not isinstance(command, c.Vote) or command.request_id is not None:
        return
    if not any(map(is_interrupt, open_requests_for(run.requests, ("approval",)))):
        return
    unfinished = [key for key, _, ended_at in transaction.rows("family", run.key) if ended_at is None]
    transaction.preload(unfinished)
    requests = (request for key in unfinished for request in transaction.state(key).requests)
    if any(request.is_open and request.kind == "approval" for request in requests):
        error = RequestNotFoundError(run.id, "", "approval")
        error._addition = "; a child run has one, so answer that or the interrupt by its id, from 'osp inbox'"
        raise error


def raise_if_decided(transaction: Transaction, key: int, command: c.Vote | c.Respond | c.Delegate) -> None:
    """For an answer that no request waits for, raise the error that says how the last request was decided."""
    kinds = {c.Vote: ("approval",), c.Respond: ("input", "attention")}.get(type(command), ("approval", "input"))
    requests = [request for request in transaction.requests(key) if counts_as(request, kinds)]
    state = transaction.state(key)
    if requests:
        answered = [response["by"] for response in decode(requests[-1].responses)]
        check_not_decided(state.id, state.is_final, requests[-1].id, requests[-1].status, answered)


def log_answer(transaction: Transaction, command: c.Command, decision: Decision) -> None:
    """Log the True or False that a vote has given an interrupt, or warn of a refusal that it has got as text."""
    is_recorded = bool(decision.events) and decision.error is None
    if not (isinstance(command, c.Vote | c.Respond) and is_recorded and is_interrupt(decision.reply)):
        return
    if isinstance(command, c.Respond) and is_large(command.answer):
        return
    answer = decode(decision.reply.answer)
    if isinstance(command, c.Vote):
        level, shown = "info", str(answer)
    elif is_refusal(answer):
        level, shown = "warning", f"the text {answer[:40]!r}, not False; {TEXT_IS_TRUE}"
    else:
        return  # other answers may be private, and logs travel further than requests
    text = f"{command.by} answered interrupt {decision.reply.id} with {shown}"
    transaction.log(LogRow(decision.state.key, transaction.now, level, text, decision.state.attempt))
