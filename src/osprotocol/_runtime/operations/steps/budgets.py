"""Enforces a run's budget of dollars or tokens before each try of a step.

A run that has exhausted its budget asks a person for more, and waits for the answer. If the person denies it, the
budget is *final*, and further steps fail with `BudgetExceededError`. A child run also spends from the budgets of its
ancestors. The request is then opened on the run that owns the exhausted budget, and the runs below it are paused with
it. `start.py` calls `wait_for_budget`.
"""

from collections.abc import Sequence
from functools import partial
from itertools import pairwise
from typing import Any

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.spending import (
    CHILD_SPENT,
    REASON,
    SPENT,
    ExhaustedBudget,
    exhausted_budget_of,
    has_budget,
    is_for_budget,
)
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.store_reads import await_read
from osprotocol._store.interface import Reader
from osprotocol._store.operations import Operation
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, encode
from osprotocol.errors import BudgetExceededError, FencedError, StoreError

_STEPS_SHOWN = 10
"""How many of the costliest steps a request for more budget lists."""
_UNITS = {"usd": "US dollars", "tokens": "tokens"}
_MAX_SPENT = {"usd": limits.SPENT_USD, "tokens": limits.SPENT_TOKENS}


async def wait_for_budget(attempt: Attempt, branch: Branch, step: str) -> Exception | None:
    """Wait until the run may spend again, asking a person for more budget if necessary.

    The request is a *gate*: it has no position, and holds all steps of the run that owns the budget. `step` is the name
    of the step that is about to begin.

    Returns:
        None if the step may begin. Otherwise the error with which it fails: a person has denied more budget, or the
        request could not be opened inside a saga.

    Raises:
        Unwind, BranchStopped: the run leaves memory, or another branch has failed.
    """
    if branch.rolls_back:
        return None  # a saga's undos must run, since the exhausted budget may be the reason for the rollback
    request_errors: list[Exception] = []
    # `has_budget` says that a budget applies to the run, and not that any of it is left. A run that is being
    # cancelled may clean up regardless of its budget.
    while has_budget(attempt.claim.state.policy) and attempt.claim.state.cancel == "none":
        exhausted = exhausted_budget_of(attempt.claim.state)
        parent_id = attempt.claim.state.parent_id
        if exhausted is None and parent_id is not None:
            # This reads the ancestors from the store. `for_outcome` is for reads that may yield an operation's outcome.
            exhausted = await await_read(attempt, branch, partial(_nearest_exhausted, parent_id), for_outcome=False)
        if exhausted is not None and not exhausted.is_final:
            attempt.write_buffer.transact(
                partial(_request_budget, attempt), partial(_on_requested, attempt, request_errors)
            )
        # This waits for the commit of the request, and then for as long as the request holds the run.
        await attempt.pass_boundary(branch, durable=True)
        if request_errors:
            return request_errors[0]
        if exhausted is None:
            return None
        if exhausted.is_final:
            return BudgetExceededError(exhausted.run_id, step, exhausted.text)
    return None


def _nearest_exhausted(run_id: str | None, reader: Reader) -> ExhaustedBudget | None:
    """Return the nearest exhausted budget of a run or its ancestors; None if there is none.

    The search stops at a run that is being cancelled.
    """
    while run_id is not None and (state := reader.find(run_id)) is not None and state.cancel == "none":
        if (exhausted := exhausted_budget_of(state)) is not None:
            return exhausted
        run_id = state.parent_id
    return None


def _request_budget(attempt: Attempt, transaction: Transaction) -> None:
    """Open a request for more budget on the run that owns it, and pause the runs from there down to this one.

    The budgets are read again in the transaction, because the request may have been opened or answered meanwhile.

    Raises:
        FencedError: this worker no longer owns the run.
    """
    state = transaction.state(attempt.claim.key)
    if not state.is_owned(attempt.claim.epoch):
        raise FencedError(attempt.claim.id)
    # Walk up to the owner of the exhausted budget. `lineage` has the runs from that owner down to this run.
    owner = state
    lineage = [owner]
    while (exhausted := exhausted_budget_of(owner)) is None and owner.parent is not None and owner.cancel == "none":
        owner = transaction.state(owner.parent)
        lineage.insert(0, owner)
    if exhausted is None or exhausted.is_final:
        return  # a person has granted or denied more budget meanwhile
    # Of a run, `is_final` means that it has ended; of a budget, that a person has denied more.
    if owner.is_final or owner.cancel != "none":
        return  # the owner has ended or is being cancelled, so nobody can be asked
    if not any(request.is_open and is_for_budget(request) for request in owner.requests):
        command = _budget_request(transaction.next_request_key(), exhausted, transaction.journal(owner.key))
        transaction.apply(owner.key, command)
    # With `following`, each child follows its parent's pause, even if a person had resumed that child separately.
    for parent, child in pairwise(lineage):
        transaction.apply(
            child.key, c.Pause(f"run:{parent.id}", f"run {owner.id} has spent its budget", following=True)
        )


def _on_requested(attempt: Attempt, request_errors: list[Exception], operation: Operation) -> None:
    """Handle a failed commit of `_request_budget`. An error for the step alone is appended to `request_errors`."""
    if isinstance(operation.error, StoreError | FencedError):
        attempt.claim.lose(operation.error)
    elif isinstance(operation.error, Exception):  # the limit on open requests is reached
        if attempt.sagas is not None and attempt.sagas.has_open_block:
            request_errors.append(operation.error)  # only the step fails; ending the attempt would skip undos
        else:
            attempt.worker.fail_attempt(attempt, operation.error)


def _budget_request(request_key: int, exhausted: ExhaustedBudget, events: Sequence[Event]) -> c.OpenRequest:
    """Return the command that asks a person how much more a run may spend. `events` is that run's journal."""
    unit = _UNITS[exhausted.unit]
    prompt = (
        f"The run has spent its budget: {exhausted.text}. How many more {unit} may it spend? "
        f"With 0, it gets an error instead of its next step."
    )
    payload = {
        "reason": REASON,
        "unit": exhausted.unit,
        "proposed": exhausted.proposed_increase,
        "steps": _costliest_steps(events, exhausted.unit),
    }
    json_type = "integer" if exhausted.unit == "tokens" else "number"
    schema = {
        "type": json_type,
        "title": f"More {unit}",
        "minimum": 0,
        "maximum": _MAX_SPENT[exhausted.unit],
        "default": exhausted.proposed_increase,
    }
    return c.OpenRequest(
        # Neither an epoch nor a position, because a gate does not come from the code of the run that it holds.
        epoch=None,
        key=request_key,
        kind="input",
        position=None,
        prompt=prompt,
        payload=encode(payload),
        digest=shown_digest(prompt, encode(payload)),
        schema=encode(schema),
    )


def _costliest_steps(events: Sequence[Event], unit: str) -> list[dict[str, Any]]:
    """Return the spending of a run's costliest steps and child runs, summed by name."""
    child_name_by_position = {
        event.position: f"child run {event.name}" for event in events if event.type == "child.started"
    }
    total_by_name: dict[str, dict[str, Any]] = {}
    for event in events:
        if event.type in (SPENT, CHILD_SPENT):
            # In the event for a child run's spending, the field `name` holds the child's position.
            name = str(event.name if event.type == SPENT else child_name_by_position.get(event.name))
            total = total_by_name.setdefault(name, {"name": name, "usd": 0, "tokens": 0})
            cost = decode(event.value)
            total["usd"] = round(total["usd"] + cost["usd"], 9)  # rounding hides the error of float addition
            total["tokens"] += cost["tokens"]
    return sorted(total_by_name.values(), key=lambda total: total[unit], reverse=True)[:_STEPS_SHOWN]
