"""Commits a client's command for one run, such as a vote, a pause or a cancel.

`decide` says what the command does. This module adds what needs the store: the check that the run still exists, and
errors that name a request which was already decided, or the run that has replaced this one. `bulk.py` does the same
for many runs at once.
"""

from typing import Any

from osprotocol._engine.runs import answer_checks
from osprotocol._engine.runs.request_files import writes_files
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.state import RunState
from osprotocol._store import successors
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.transaction import Transaction
from osprotocol._store.writer import Writer
from osprotocol._values.large import is_large
from osprotocol.engine import acting
from osprotocol.errors import InvalidTransitionError, RequestNotFoundError, RunNotFoundError

_SYNCED_COMMANDS = (c.Vote, c.Respond, c.Delegate, c.Cancel, c.OpenRequest, c.Pause, c.Resume, c.RetryNow)
"""The actions of people. Their commits are synced to disk, whatever the store's durability setting."""


async def commit_command(
    writer: Writer, readers: ReaderPool, key: int, run_id: str, command: c.Command
) -> tuple[RunState, Any]:
    """Apply a command to a run, and return the run's new state and the reply of `decide`.

    A command may change the run and still be rejected: a late vote expires its request. Such an error is raised after
    the change has been committed.

    Args:
        writer: commits the change.
        readers: used to look up the run's successor (its retry or fork) for an error message.
        key: the run's key in the store.
        run_id: the id that the caller gave, which may be shortened. It guards against an outdated `key`.
        command: what to do.
    """
    # None if the command addresses no request, or leaves it to `decide` to find the only open one.
    request_id = getattr(command, "request_id", None)
    # On a server, this is the signed-in user, who is recorded with the change. Elsewhere it is None.
    actor = acting.get()
    # `apply` sets these two anew in each call, for use after the commit. The list has at most one error.
    errors_after_commit: list[Exception] = []
    has_successor = False
    if (isinstance(command, c.Respond) and is_large(command.answer)) or writes_files(command):
        # This moves the commit from the event loop to the writer's thread.
        writer.expect_large()

    def apply(transaction: Transaction) -> tuple[RunState, Any]:
        nonlocal has_successor
        complete_command = command
        errors_after_commit.clear()  # the writer calls this again after a conflict
        if isinstance(command, c.OpenRequest):
            # A new request needs a row key of its own, which only the transaction can allocate.
            complete_command = command._replace(key=transaction.next_request_key())
        run = transaction.state(key)
        has_successor = run.successor is not None
        if not run.id.startswith(run_id):
            raise RunNotFoundError(run_id)  # the run was deleted, and its key was reused
        # Raises if a vote would answer this run's `ctx.interrupt`, but may be meant for a descendant's open approval.
        answer_checks.check_no_approval_below(transaction, run, command)
        try:
            decision = transaction.apply(key, complete_command, request_id, actor)
        except RequestNotFoundError, InvalidTransitionError:
            # If the request that was probably meant is closed, raise a more helpful error, which says how it was
            # decided.
            if isinstance(command, c.Vote | c.Respond | c.Delegate) and request_id is None:
                answer_checks.raise_if_decided(transaction, key, command)
            raise
        # `decide` returns an error instead of raising it if the change must be committed all the same.
        if decision.error is not None:
            errors_after_commit.append(decision.error)
        # This writes to the run's log within the transaction, so it is safe to repeat.
        answer_checks.log_answer(transaction, command, decision)
        return decision.state, decision.reply

    is_synced = isinstance(command, _SYNCED_COMMANDS)
    try:
        # `is_pure` promises that `apply` is safe to repeat. The store may then call it in additional dry runs, to fetch
        # its reads together with those of others.
        state, reply = await writer.execute(apply, force_sync=is_synced, is_pure=True)
    # These are the errors that an action on an ended run raises. The note names the run's retry or fork.
    except successors.REJECTIONS as error:
        if has_successor:
            await successors.add_successor_note(readers, error)
        raise
    if errors_after_commit:
        raise errors_after_commit[0]
    return state, reply
