"""The checks and the log message around a person's answer that need more than the state of its run.

`decide` sees only one run and its open requests. These functions also read child runs and closed requests.
`_engine/run_commands.py` calls them in the transaction of the answer: `check_no_approval_below` before the command,
`raise_if_decided` if the command is rejected, and `log_answer` after it.

A `Vote` approves or rejects, and a `Respond` gives a value. An *interrupt* is an input request that also accepts a
vote, meaning True or False, such as the request that LangGraph's ``interrupt()`` opens. See `_lifecycle/interrupts.py`.
"""

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.interrupts import counts_as, is_interrupt, open_requests_for
from osprotocol._lifecycle.state import Decision, RunState
from osprotocol._lifecycle.votes import check_not_decided
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._text.refusals import TEXT_IS_TRUE, sounds_like_no
from osprotocol._values.json import decode
from osprotocol._values.large import is_large
from osprotocol.errors import RequestNotFoundError


def check_no_approval_below(transaction: Transaction, run: RunState, command: c.Command) -> None:
    """Reject a vote without a request id if it would answer an interrupt, but may be meant for a child's approval.

    Raises:
        RequestNotFoundError: the vote would go to an interrupt of the run, and a descendant has an open approval.
    """
    if not isinstance(command, c.Vote) or command.request_id is not None:
        return
    # The vote goes to the run's open approvals, or to its interrupts only if no approval is open.
    if not any(map(is_interrupt, open_requests_for(run.requests, ("approval",)))):
        return
    # The query returns the run and all its descendants. The run has no open approval, so any below is a descendant's.
    unfinished = [key for key, _, ended_at in transaction.rows("family", run.key) if ended_at is None]
    transaction.preload(unfinished)
    requests = (request for key in unfinished for request in transaction.state(key).requests)
    if any(request.is_open and request.kind == "approval" for request in requests):
        # The request's id is empty, because the vote has named none.
        error = RequestNotFoundError(run.id, "", "approval")
        # `_addition` is appended to the error's message.
        error._addition = "; a child run has one, so answer that or the interrupt by its id, from 'osp inbox'"
        raise error


def raise_if_decided(transaction: Transaction, key: int, command: c.Vote | c.Respond | c.Delegate) -> None:
    """Raise the error that says how the run's last request of the matching kind was decided; else return.

    The caller's answer named no request, and was rejected with `RequestNotFoundError` or `InvalidTransitionError`. The
    caller raises that less helpful error if this returns. `key` is the key of the run.
    """
    kinds = _request_kinds_of(command)
    requests = [request for request in transaction.requests(key) if counts_as(request, kinds)]
    state = transaction.state(key)
    if requests:
        last = requests[-1]
        responders = [response["by"] for response in decode(last.responses)]
        check_not_decided(state.id, state.is_final, last.id, last.status, responders)


def _request_kinds_of(command: c.Vote | c.Respond | c.Delegate) -> tuple[str, ...]:
    """Return the kinds of requests that a command can address."""
    if isinstance(command, c.Vote):
        return ("approval",)
    if isinstance(command, c.Respond):
        return ("input", "attention")
    return ("approval", "input")  # for a `Delegate`


def log_answer(transaction: Transaction, command: c.Command, decision: Decision) -> None:
    """Log the True or False that a vote has given to an interrupt, or warn if a typed answer reads like a no.

    A text such as "no" is true in ``if interrupt(...)``, which the person probably did not intend. Other commands log
    nothing.
    """
    if not isinstance(command, c.Vote | c.Respond):
        return
    is_recorded = bool(decision.events) and decision.error is None
    # The reply to these commands is the request that they have answered.
    if not is_recorded or not is_interrupt(decision.reply):
        return
    # A large answer is no short refusal such as "no".
    if isinstance(command, c.Respond) and is_large(command.answer):
        return
    # An interrupt is an input, so one recorded vote or response has set its answer.
    answer = decode(decision.reply.answer)
    if isinstance(command, c.Vote):
        level, description = "info", str(answer)
    elif sounds_like_no(answer):
        level, description = "warning", f"the text {answer[:40]!r}, not False; {TEXT_IS_TRUE}"
    else:
        return  # Other answers may be private, and logs reach more readers than requests do.
    text = f"{command.by} answered interrupt {decision.reply.id} with {description}"
    transaction.log(LogRow(decision.state.key, transaction.now, level, text, decision.state.attempt))
