"""What a run has spent, its budget, and what people add to that budget.

1. Steps report their cost in ``step.spent`` events. `decide` calls `add_spending`, which adds them to the totals in the
   run's `Policy` and passes them up to the parent, so a total includes all descendants.
2. `_runtime/operations/steps/budgets.py` asks `exhausted_budget_of` before a step. If a budget is used up, an input
   request holds the run and asks how much to add.
3. `votes.py` passes the answer to `raise_budget`.

A policy, which is stored as JSON in `RunState.policy`, counts money in billionths of a US dollar (`PARTS` to the
dollar), so that sums are exact. Events, `Account` and `ExhaustedBudget` use dollars.
"""

from collections.abc import Sequence
from operator import attrgetter
from typing import Any, Final, NamedTuple

from osprotocol._lifecycle.commands import ChildSpent
from osprotocol._lifecycle.policy import encode_policy, parse_policy, with_starters
from osprotocol._lifecycle.state import Event, Followup, RequestState, RunState
from osprotocol._lifecycle.transition import Transition
from osprotocol._values.json import decode, reads_stored
from osprotocol.protocol.budget import PARTS, spent_text

SPENT: Final = "step.spent"
"""The type of the event that records what a try of a step has spent. It counts whatever became of the try."""
CHILD_SPENT: Final = "child.spent"
REASON: Final = "budget"
"""The ``reason`` in the payload of a request for more budget."""
_TYPE = attrgetter("type")


class Account(NamedTuple):
    """What a run has spent, and its budget with what people have added, in US dollars and tokens. None is no limit."""

    usd: float
    tokens: int
    budget_usd: float | None
    budget_tokens: int | None

    @property
    def is_empty(self) -> bool:
        """Whether the run has spent nothing and has no budget."""
        return not (self.usd or self.tokens) and self.budget_usd is None and self.budget_tokens is None


class ExhaustedBudget(NamedTuple):
    """A budget that is used up.

    Attributes:
        run_id: the run whose budget it is.
        unit: ``usd`` or ``tokens``.
        proposed_increase: the increase to propose: the smallest multiple of the original budget that lets the run
            continue.
        text: a description of the spending, for people.
        is_final: a person has decided that nothing more is added.
    """

    run_id: str
    unit: str
    proposed_increase: float
    text: str
    is_final: bool


def spending_data(usd: int, tokens: int) -> dict[str, float]:
    """Return the data of an event about spending. `usd` is in billionths of a dollar."""
    return {"usd": usd / PARTS, "tokens": tokens}


@reads_stored
def account_of(state: RunState) -> Account:
    """Return what a run has spent, and what it may spend."""
    policy = parse_policy(state.policy)
    return Account(
        policy.spent_usd / PARTS,
        policy.spent_tokens,
        None if policy.budget_usd is None else (policy.budget_usd + policy.added_usd) / PARTS,
        None if policy.budget_tokens is None else policy.budget_tokens + policy.added_tokens,
    )


def has_budget(policy: str) -> bool:
    """Return whether a run with this stored policy is under a budget: its own, or that of an ancestor."""
    parsed = parse_policy(policy)
    return parsed.shares_budget or parsed.budget_usd is not None or parsed.budget_tokens is not None


def exhausted_budget_of(state: RunState) -> ExhaustedBudget | None:
    """Return the run's own budget if it is used up; otherwise None."""
    policy = parse_policy(state.policy)
    # Subtracting what people have added from the spending is the same as adding it to the budget.
    units = (
        ("usd", policy.budget_usd, policy.spent_usd - policy.added_usd, PARTS),
        ("tokens", policy.budget_tokens, policy.spent_tokens - policy.added_tokens, 1),
    )
    for unit, budget, net_spent, parts_per_unit in units:
        if budget is not None and net_spent >= budget:
            # For example, with a budget of 10 and 25 spent, adding 20 is the least multiple that leaves something.
            increase = budget * (net_spent // budget)
            # A whole amount stays an int, so that people see "20" and not "20.0".
            proposed = increase // parts_per_unit if increase % parts_per_unit == 0 else increase / parts_per_unit
            # `spent_text` takes the four fields of `Account`, in their order.
            return ExhaustedBudget(state.id, unit, proposed, spent_text(*account_of(state)), policy.is_budget_final)
    return None


def add_spending(state: RunState, events: Sequence[Event]) -> Sequence[Followup]:
    """Add the spending in new events to the run's total, in place. Return the follow-up for its parent, if any."""
    if SPENT not in map(_TYPE, events):  # Every record passes here, and `attrgetter` is the fastest test.
        return ()
    return _add_to_total(state, [decode(event.value) for event in events if event.type == SPENT])


def add_child_spending(transition: Transition, command: ChildSpent) -> None:
    """Add what a child run has spent to its parent's total, and pass the amount on to the parent's parent."""
    if not transition.state.is_final:
        transition.emit(CHILD_SPENT, {"runId": command.child_id, **command.spent}, name=command.position)
        transition.followups = [*transition.followups, *_add_to_total(transition.state, [command.spent])]


def _add_to_total(state: RunState, spent: Sequence[dict[str, Any]]) -> Sequence[Followup]:
    """Add amounts to the run's total, in place. Return the follow-up that reports their sum to its parent, if any."""
    policy = parse_policy(state.policy)
    usd = sum(round(amount["usd"] * PARTS) for amount in spent)
    tokens = sum(amount["tokens"] for amount in spent)
    total = policy._replace(spent_usd=policy.spent_usd + usd, spent_tokens=policy.spent_tokens + tokens)
    state.policy = encode_policy(total)
    if state.parent is None:
        return ()
    return (Followup("parent", ChildSpent(state.id, state.position or "", spending_data(usd, tokens))),)


def is_for_budget(request: RequestState) -> bool:
    """Return whether a request asks how much more its run may spend."""
    if request.kind != "input" or request.position is not None or request.payload is None:
        return False
    return bool(decode(request.payload)["reason"] == REASON)


def raise_budget(transition: Transition, request: RequestState, answer: float) -> None:
    """Add the answer to the run's budget, in the unit that the request names: dollars or tokens.

    An answer of 0 makes the budget final, and the next step gets an error.
    """
    policy = transition.policy
    if not answer:
        policy = policy._replace(is_budget_final=True)
    elif decode(request.payload)["unit"] == "usd":
        policy = policy._replace(added_usd=policy.added_usd + round(answer * PARTS))
    else:
        policy = policy._replace(added_tokens=policy.added_tokens + int(answer))
    transition.set(policy=encode_policy(policy))


def policy_for_child(policy: str, parent_policy: str) -> str:
    """Return the stored policy of a child run, marked as sharing a budget if the parent's policy is under one."""
    if not has_budget(parent_policy):
        return policy
    return encode_policy(parse_policy(policy)._replace(shares_budget=True))


def policy_for_successor(policy: str, source_policy: str) -> str:
    """Return the stored policy of a retry or fork, with the spending and the starters of its source.

    Starters are the people who count as having started a run. What people have added to the budget is kept too, but a
    decision to add nothing more is not. For a fork, callers pass ``"{}"`` as `source_policy`, so nothing is carried
    over.
    """
    source = parse_policy(source_policy)
    text = encode_policy(
        parse_policy(policy)._replace(
            spent_usd=source.spent_usd,
            spent_tokens=source.spent_tokens,
            added_usd=source.added_usd,
            added_tokens=source.added_tokens,
            is_budget_final=False,
        )
    )
    return with_starters(text, source.starters)
