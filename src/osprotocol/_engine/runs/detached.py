"""Stores a run that `ctx.start` starts. It has its starter's people, and nothing else ties it to that run."""

from __future__ import annotations

from typing import Any

from osprotocol._engine.runs import admission, overflow
from osprotocol._engine.runs.start import add_starters_command, compare_inputs, digest_under_key, existing_run
from osprotocol._ids import derived_id
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import parse_policy, with_starters
from osprotocol._lifecycle.state import RunState
from osprotocol._store.reader import read_input
from osprotocol._store.transaction import Transaction
from osprotocol.workflow import Workflow


def store_detached(
    transaction: Transaction, workflow: Workflow[..., Any], start: c.Start, starter: RunState
) -> tuple[str, bool]:
    """Return the id of the run, and whether it is new: an idempotency key or ``when_full`` may yield an existing one.

    Raises:
        IdempotencyConflictError: the key was used with another input; nothing is changed.
    """
    starters = (*parse_policy(start.policy).starters, *parse_policy(starter.policy).starters)
    start = start._replace(policy=with_starters(start.policy, starters))
    if start.idempotency_key is not None:
        start = start._replace(id=derived_id(workflow.name, start.idempotency_key))
    existing = existing_run(transaction, start, workflow.run_options)
    if existing is None:
        if start.line is not None and overflow.is_due(start, transaction.now):
            start = start._replace(start_at=None)
        return transaction.apply(None, start).state.id, True
    rows = admission.rows_in(transaction)
    if start.idempotency_key is not None and (digest := digest_under_key(rows, start, existing)) != start.input_digest:
        first = read_input(rows, existing.key) if digest == existing.input_digest else None
        compare_inputs(workflow, start, existing, first)
    if (command := add_starters_command(start, existing)) is not None:
        transaction.apply(existing.key, command)
    return existing.id, False
