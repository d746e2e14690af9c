"""Budgets: a run that has exhausted its budget asks a person for more before its next step."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import pairwise
from typing import Any

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.spending import CHILD_SPENT, REASON, SPENT, UsedUp, is_for_budget, is_limited, used_up
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.lookups import find
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Operation, Transaction
from osprotocol._values.json import decode, encode
from osprotocol.errors import BudgetExceededError, FencedError, StoreError

_STEPS_SHOWN = 10
_UNITS = {"usd": "US dollars", "tokens": "tokens"}
_MAX_SPENT = {"usd": limits.SPENT_USD, "tokens": limits.SPENT_TOKENS}


async def pass_budget(attempt: Attempt, branch: Branch, step: str) -> Exception | None:
    """Wait until the run may spend again. Return the error for its step if a person denied more budget.

    The request is one gate on the run that owns the budget. Its child runs are paused with it.

    Raises:
        Unwind, BranchStopped: as `Attempt.pass_boundary`.
    """
    if branch.rolls_back:
        return None  # the budget may be why it does
    rejections: list[Exception] = []
    while is_limited(attempt.claim.state.policy) and attempt.claim.state.cancel == "none":
        spent, parent = used_up(attempt.claim.state), attempt.claim.state.parent_id
        if spent is None and parent is not None:
            spent = await find(attempt, branch, partial(_nearest_exhausted, parent), for_outcome=False)
        if spent is not None and not spent.is_final:
            attempt.write_buffer.transact(
                partial(_request_budget, attempt), partial(_on_requested, attempt, rejections)
            )
        await attempt.pass_boundary(branch, durable=True)
        if rejections:
            return rejections[0]
        if spent is None:
            return None
        if spent.is_final:
            return BudgetExceededError(spent.run_id, step, spent.text)
    return None


def _nearest_exhausted(run_id: str | None, reader: Reader) -> UsedUp | None:
    """Return the nearest exhausted budget of a run or its ancestors. Stop at a run that is being cancelled."""
    while run_id is not None and (state := reader.find(run_id)) is not None and state.cancel == "none":
        if (spent := used_up(state)) is not None:
            return spent
        run_id = state.parent_id
    return None


def _request_budget(attempt: Attempt, transaction: Transaction) -> None:
    """Open a request for more budget, unless one is already open or was answered meanwhile."""
    state = transaction.state(attempt.claim.key)
    if not state.is_owned(attempt.claim.epoch):
        raise FencedError(attempt.claim.id)
    lineage = [state]
    while (spent := used_up(state)) is None and state.parent is not None and state.cancel == "none":
        state = transaction.state(state.parent)
        lineage.insert(0, state)
    if spent is None or spent.is_final or state.is_final or state.cancel != "none":
        return
    if not any(request.is_open and is_for_budget(request) for request in state.requests):
        command = _budget_request(transaction.next_request_key(), spent, transaction.journal(state.key))
        transaction.apply(state.key, command)
    for parent, child in pairwise(lineage):  # each follows its parent, even if a person had resumed it separately
        transaction.apply(
            child.key, c.Pause(f"run:{parent.id}", f"run {state.id} has spent its budget", following=True)
        )


def _on_requested(attempt: Attempt, rejections: list[Exception], operation: Operation) -> None:
    if isinstance(operation.error, StoreError | FencedError):
        attempt.claim.lose(operation.error)
    elif isinstance(operation.error, Exception):  # the limit on open requests is reached
        if attempt.sagas is not None and attempt.sagas.has_open_block:
            rejections.append(operation.error)  # only the step fails: ending the attempt would skip the undos
        else:
            attempt.worker.fail_attempt(attempt, operation.error)


def _budget_request(key: int, spent: UsedUp, events: Sequence[Event]) -> c.OpenRequest:
    unit = _UNITS[spent.unit]
    prompt = (
        f"The run has spent its budget: {spent.text}. How many more {unit} may it spend? "
        f"With 0, it gets an error instead of its next step."
    )
    payload = {
        "reason": REASON,
        "unit": spent.unit,
        "proposed": spent.more,
        "steps": _costliest_steps(events, spent.unit),
    }
    kind = "integer" if spent.unit == "tokens" else "number"
    schema = {
        "type": kind,
        "title": f"More {unit}",
        "minimum": 0,
        "maximum": _MAX_SPENT[spent.unit],
        "default": spent.more,
    }
    return c.OpenRequest(
        epoch=None,
        key=key,
        kind="input",
        position=None,
        prompt=prompt,
        payload=encode(payload),
        digest=shown_digest(prompt, encode(payload)),
        schema=encode(schema),
    )


def _costliest_steps(events: Sequence[Event], unit: str) -> list[dict[str, Any]]:
    """Return the spending of a run's costliest steps and child runs, summed by name."""
    names = {event.position: f"child run {event.name}" for event in events if event.type == "child.started"}
    totals: dict[str, dict[str, Any]] = {}
    for event in events:
        if event.type in (SPENT, CHILD_SPENT):
            name = str(event.name if event.type == SPENT else names.get(event.name))
            total = totals.setdefault(name, {"name": name, "usd": 0, "tokens": 0})
            cost = decode(event.value)
            total["usd"], total["tokens"] = round(total["usd"] + cost["usd"], 9), total["tokens"] + cost["tokens"]
    return sorted(totals.values(), key=lambda total: total[unit], reverse=True)[:_STEPS_SHOWN]
