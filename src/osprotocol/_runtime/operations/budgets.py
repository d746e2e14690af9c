"""Budgets: a run that has spent what it may asks a person before its next step."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from osprotocol import _limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.spending import CHILD_SPENT, REASON, SPENT, UsedUp, is_for_budget, is_limited, used_up
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.lookups import find
from osprotocol._values.json import decode, encode
from osprotocol.errors import BudgetExceededError, FencedError, StoreError

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch
    from osprotocol._store.interface import Reading
    from osprotocol._store.transaction import Operation, Transaction

_STEPS_SHOWN = 10
_UNITS = {"usd": "US dollars", "tokens": "tokens"}
_MOST = {"usd": _limits.SPENT_USD, "tokens": _limits.SPENT_TOKENS}


async def pass_budget(attempt: Attempt, branch: Branch, step: str) -> BudgetExceededError | None:
    """Wait until the run may spend something; gives the error for its step if a person said that it may not.

    The question is one gate in front of the run whose budget it is. Its child runs are paused with it.

    Raises:
        Unwind, BranchStopped: as `Attempt.pass_boundary`.
    """
    while is_limited(attempt.state.policy) and attempt.state.cancel == "none":
        spent, parent = used_up(attempt.state), attempt.state.parent_id
        if spent is None and parent is not None:
            spent = await find(attempt, branch, partial(_used_up_above, parent), for_outcome=False)
        if spent is not None and not spent.is_final:
            attempt.out.transact(partial(_ask, attempt), partial(_asked, attempt))
        await attempt.pass_boundary(branch, durable=True)
        if spent is None:
            return None
        if spent.is_final:
            return BudgetExceededError(spent.run_id, step, spent.text)
    return None


def _used_up_above(run_id: str | None, reading: Reading) -> UsedUp | None:
    """The nearest budget that is spent, of a run and those above it; of what is being cancelled none counts."""
    while run_id is not None and (state := reading.find(run_id)) is not None and state.cancel == "none":
        if (spent := used_up(state)) is not None:
            return spent
        run_id = state.parent_id
    return None


def _ask(attempt: Attempt, transaction: Transaction) -> None:
    """Ask for more, unless somebody is asked already, or has answered meanwhile."""
    state = transaction.state(attempt.key)
    if not state.is_owned(attempt.epoch):
        raise FencedError(attempt.id)
    line = [state]
    while (spent := used_up(state)) is None and state.parent is not None and state.cancel == "none":
        state = transaction.state(state.parent)
        line.insert(0, state)
    if spent is None or spent.is_final or state.is_final or state.cancel != "none":
        return
    if not any(request.is_open and is_for_budget(request) for request in state.requests):
        question = _question(transaction.next_request_key(), spent, transaction.journal(state.key))
        transaction.apply(state.key, question)
    for parent, child in pairwise(line):  # each follows the one above, also where somebody had resumed it alone
        transaction.apply(
            child.key, c.Pause(f"run:{parent.id}", f"run {state.id} has spent its budget", following=True)
        )


def _asked(attempt: Attempt, operation: Operation) -> None:
    if isinstance(operation.error, StoreError | FencedError):
        attempt.refused(operation.error)
    elif isinstance(operation.error, Exception):
        attempt.worker.give_up(attempt, operation.error)  # it has as many open requests as it may have


def _question(key: int, spent: UsedUp, events: Sequence[Event]) -> c.OpenRequest:
    unit = _UNITS[spent.unit]
    prompt = (
        f"The run has spent its budget: {spent.text}. How many more {unit} may it spend? "
        f"With 0, it gets an error instead of its next step."
    )
    payload = {"reason": REASON, "unit": spent.unit, "proposed": spent.more, "steps": _steps(events, spent.unit)}
    kind = "integer" if spent.unit == "tokens" else "number"
    schema = {"type": kind, "title": f"More {unit}", "minimum": 0, "maximum": _MOST[spent.unit], "default": spent.more}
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


def _steps(events: Sequence[Event], unit: str) -> list[dict[str, Any]]:
    """What the costliest steps and child runs of a run have spent, those of the same name together."""
    names = {event.position: f"child run {event.name}" for event in events if event.type == "child.started"}
    totals: dict[str, dict[str, Any]] = {}
    for event in events:
        if event.type in (SPENT, CHILD_SPENT):
            name = str(event.name if event.type == SPENT else names.get(event.name))
            total = totals.setdefault(name, {"name": name, "usd": 0, "tokens": 0})
            told = decode(event.value)
            total["usd"], total["tokens"] = round(total["usd"] + told["usd"], 9), total["tokens"] + told["tokens"]
    return sorted(totals.values(), key=lambda total: total[unit], reverse=True)[:_STEPS_SHOWN]
