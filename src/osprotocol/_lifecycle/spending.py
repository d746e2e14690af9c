"""What a run spends: the total beside its stored options, its budget, and what people add to that.

Money is counted in billionths of a US dollar, so that sums are exact.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import attrgetter
from typing import Any, Final, NamedTuple

from osprotocol._lifecycle.commands import ChildSpent
from osprotocol._lifecycle.policy import parse_policy, text_of, with_starters
from osprotocol._lifecycle.state import Event, Followup, RequestState, RunState
from osprotocol._lifecycle.transition import Transition
from osprotocol._values.json import decode, reads_stored
from osprotocol.protocol.budget import PARTS, spent_text

SPENT: Final = "step.spent"
"""Type of the event that tells what a try of a step has spent. Each one counts, whatever became of the try."""
CHILD_SPENT: Final = "child.spent"
REASON: Final = "budget"
"""What the payload of the question for more says it is about."""
_TYPE = attrgetter("type")


class Account(NamedTuple):
    """What a run has spent, and may spend with what people added, in US dollars and tokens."""

    usd: float
    tokens: int
    budget_usd: float | None
    budget_tokens: int | None

    @property
    def is_empty(self) -> bool:
        """Nothing was spent, and there is no budget."""
        return not (self.usd or self.tokens) and self.budget_usd is self.budget_tokens is None


class UsedUp(NamedTuple):
    """A budget that is spent.

    Attributes:
        run_id: whose budget it is.
        unit: ``usd`` or ``tokens``.
        more: what to propose, so that the run can continue: the first budget once more, or several times that.
        text: what was spent of it, for people.
        is_final: a person has said that it stays as it is.
    """

    run_id: str
    unit: str
    more: float
    text: str
    is_final: bool


def amounts(usd: int, tokens: int) -> dict[str, float]:
    """What an event tells of something spent."""
    return {"usd": usd / PARTS, "tokens": tokens}


@reads_stored
def account_of(state: RunState) -> Account:
    """How much the run has spent, and may spend."""
    policy = parse_policy(state.policy)
    return Account(
        policy.spent_usd / PARTS,
        policy.spent_tokens,
        None if policy.budget_usd is None else (policy.budget_usd + policy.added_usd) / PARTS,
        None if policy.budget_tokens is None else policy.budget_tokens + policy.added_tokens,
    )


def is_limited(policy: str) -> bool:
    """Whether a budget says how much a run with these options may spend: its own, or that of a run above it."""
    read = parse_policy(policy)
    return read.shares_budget or read.budget_usd is not None or read.budget_tokens is not None


def used_up(state: RunState) -> UsedUp | None:
    """The run's own budget, if it is spent."""
    policy = parse_policy(state.policy)
    units = (
        ("usd", policy.budget_usd, policy.spent_usd - policy.added_usd, PARTS),
        ("tokens", policy.budget_tokens, policy.spent_tokens - policy.added_tokens, 1),
    )
    for unit, budget, spent, size in units:
        if budget is not None and spent >= budget:
            more = budget * (spent // budget)
            proposed = more // size if more % size == 0 else more / size
            return UsedUp(state.id, unit, proposed, spent_text(*account_of(state)), policy.is_budget_final)
    return None


def count(state: RunState, events: Sequence[Event]) -> Sequence[Followup]:
    """Add what new events of a run say was spent to its total; gives what its parent is told."""
    if SPENT not in map(_TYPE, events):
        return ()
    return _add(state, [decode(event.value) for event in events if event.type == SPENT])


def count_child(transition: Transition, command: ChildSpent) -> None:
    """What a child run spends counts for its parent too, and for those above."""
    if not transition.state.is_final:
        transition.emit(CHILD_SPENT, {"runId": command.child_id, **command.spent}, name=command.position)
        transition.followups = [*transition.followups, *_add(transition.state, [command.spent])]


def _add(state: RunState, spent: Sequence[dict[str, Any]]) -> Sequence[Followup]:
    policy = parse_policy(state.policy)
    usd, tokens = sum(round(one["usd"] * PARTS) for one in spent), sum(one["tokens"] for one in spent)
    total = policy._replace(spent_usd=policy.spent_usd + usd, spent_tokens=policy.spent_tokens + tokens)
    state.policy = text_of(total)
    if state.parent is None:
        return ()
    return (Followup("parent", ChildSpent(state.id, state.position or "", amounts(usd, tokens))),)


def is_for_budget(request: RequestState) -> bool:
    """Whether a request asks how much more its run may spend."""
    if request.kind != "input" or request.position is not None or request.payload is None:
        return False
    return bool(decode(request.payload)["reason"] == REASON)


def raise_budget(transition: Transition, request: RequestState, answer: float) -> None:
    """Let the run spend that much more. With 0 its budget is final, and its next step gets an error."""
    policy = transition.policy
    if not answer:
        policy = policy._replace(is_budget_final=True)
    elif decode(request.payload)["unit"] == "usd":
        policy = policy._replace(added_usd=policy.added_usd + round(answer * PARTS))
    else:
        policy = policy._replace(added_tokens=policy.added_tokens + int(answer))
    transition.set(policy=text_of(policy))


def below(policy: str, parent: str) -> str:
    """The options of a child run, which knows whether a budget above limits it."""
    return text_of(parse_policy(policy)._replace(shares_budget=True)) if is_limited(parent) else policy


def continued(policy: str, before: str) -> str:
    """The options of a run that continues one with the options `before`, which are empty for a fork.

    What that one spent counts, and what people added to its budget. Whether more is added is asked again. Whoever
    started that one started this one too.
    """
    old = parse_policy(before)
    made = text_of(
        parse_policy(policy)._replace(
            spent_usd=old.spent_usd,
            spent_tokens=old.spent_tokens,
            added_usd=old.added_usd,
            added_tokens=old.added_tokens,
            is_budget_final=False,
        )
    )
    return with_starters(made, old.starters)
