"""Section 8: who may decide, and for whom."""

import asyncio
import itertools
from collections.abc import Sequence
from datetime import timedelta
from typing import Any

from osprotocol.context import Context
from osprotocol.errors import (
    InvalidOptionError,
    NotAnApproverError,
    RequestClosedError,
    RunFailedError,
    VoteConflictError,
)
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.request import Approval
from osprotocol.workflow import Workflow
from tests.conformance.scenarios.harness import CLOCK, Harness, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

_numbers = itertools.count(1)


def _asks(h: Harness, **who: Any) -> Workflow[[], Approval]:
    async def flow(ctx: Context) -> Approval:
        return await ctx.wait_for_approval("go?", **who)

    return h.define(flow, name=f"asks-{next(_numbers)}")  # others of the scenario ask by other rules


async def _add(h: Harness, *names: str) -> None:
    for name in names:
        await h.add_user(name)


def _answers(approval: Approval) -> list[tuple[str, str | None, str | None]]:
    return [(one.by, one.on_behalf_of, one.group) for one in approval.responses]


@scenario(8)
async def named_people_and_members_of_named_groups_may_vote(h: Harness) -> None:
    """A named person votes on their own seat, and so does a member of a named group; nobody else does."""
    await h.add_user("ann", "finance")
    await h.add_user("eve", "ops")
    execution = await h.start(_asks(h, approvers=["mia", "@finance"], required=2))
    with refused(NotAnApproverError):
        await execution.approve(by="eve")
    assert [one.id async for one in h.client.requests(person="eve")] == []
    assert [one.run_id async for one in h.client.requests(person="ann")] == [execution.id]
    await execution.approve(by="ann")
    assert [one.id async for one in h.client.requests(person="ann")] == []
    await execution.approve(by="mia")
    assert _answers(await h.result(execution)) == [("ann", None, "@finance"), ("mia", None, None)]


@scenario(8)
async def nobody_votes_who_is_excluded_and_nobody_for_them(h: Harness) -> None:
    """Somebody in not_by never votes, even if named, and nobody votes for them."""
    await _add(h, "ann", "bo", "cy")
    until = h.now() + timedelta(days=1)
    await h.services().users.set_away("ann", until, "bo", by="tests")
    execution = await h.start(_asks(h, approvers=["ann", "cy"], not_by=["ann", None]))
    for person in ("ann", "bo"):
        with refused(NotAnApproverError):
            await execution.approve(by=person)
    with refused(NotAnApproverError):
        await execution.delegate("bo", by="ann")
    with refused(InvalidOptionError):
        await execution.delegate("ann", by="cy")
    await execution.approve(by="cy")
    assert (await h.result(execution)).approved_by == "cy"


@scenario(8)
async def another_person_than_the_starter_decides(h: Harness) -> None:
    """With four_eyes, whoever started or retried the run or one above it never votes, even if nobody is named."""

    async def asking(ctx: Context) -> bool:
        approval = await ctx.wait_for_approval("go?", four_eyes=True)
        return approval.require().approved

    child = h.define(asking)

    @h.workflow
    async def flow(ctx: Context) -> bool:
        return await ctx.run(child)

    first = await h.start(flow.with_options(by=h.client.person))
    (asked,) = [one async for one in h.client.requests()]
    assert asked.started_by == (h.client.person,)
    with refused(NotAnApproverError) as caught:
        await asked.approve()
    assert "started the run" in str(caught.error)
    await asked.reject(by="mia")
    await h.settle()
    again = await first.retry(by="bo")
    await h.settle()
    (asked,) = [one async for one in h.client.requests()]
    for person in ("bo", h.client.person):
        with refused(NotAnApproverError):
            await asked.approve(by=person)
    await asked.approve(by="mia")
    assert await h.result(again) is True


@scenario(8, CLOCK)
async def whoever_sets_a_schedule_starts_its_runs(h: Harness) -> None:
    """With four_eyes, nobody approves what they had a schedule ask; nor may whoever starts its missed runs."""
    run = h.client.create_run(_asks(h, four_eyes=True))
    schedule = await h.client.schedule("nightly", "0 * * * *", run, overlap="allow", by="ann")
    await h.advance(3_600)
    await schedule.backfill(h.now() - timedelta(hours=2), h.now(), by="bo")
    await h.settle()
    asked = {one.started_by: one async for one in h.client.requests()}
    assert asked.keys() == {("ann",), ("bo", "ann")}
    regular = asked[("ann",)]
    with refused(NotAnApproverError):
        await regular.approve(by="ann")
    await regular.approve(by="bo")


@scenario(8)
async def whoever_triggers_a_schedule_starts_that_run(h: Harness) -> None:
    """With four_eyes, neither that person nor the one who set the schedule can approve."""
    schedule = await h.client.schedule("yearly", "@yearly", h.client.create_run(_asks(h, four_eyes=True)), by="ann")
    await schedule.trigger(by="bo")
    await h.settle()
    (asked,) = [one async for one in h.client.requests()]
    assert set(asked.started_by) == {"ann", "bo"}


@scenario(8)
async def a_request_that_only_its_starter_could_approve_is_an_error(h: Harness) -> None:
    """With four_eyes, a request whose approvers all started the run is an error when asked."""
    execution = await h.start(_asks(h, approvers=[h.client.person], four_eyes=True).with_options(by=h.client.person))
    error = await h.error(execution, RunFailedError)
    assert error.error_type == "InvalidOptionError"
    assert "must be at most 0" in str(error)


@scenario(8)
async def what_was_approved_stays_approved_when_its_approver_retries_the_run(h: Harness) -> None:
    """Whoever retries a run may not approve it from then on; what they approved before counts."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> str | None:
        approval = await ctx.wait_for_approval("go?", approvers=["mia"], four_eyes=True)
        await ctx.step(shaky.step)
        return approval.approved_by

    first = await h.start(flow.with_options(by="cy"))
    await first.approve(by="mia")
    await h.error(first, RunFailedError)
    assert await h.result(await first.retry(by="mia")) == "mia"


@scenario(8)
async def a_fork_is_asked_again_what_its_maker_may_not_decide(h: Harness) -> None:
    """Whoever forks a run counts as one who started it, so four_eyes asks somebody else again."""

    @h.workflow
    async def flow(ctx: Context) -> str | None:
        approval = await ctx.wait_for_approval("go?", four_eyes=True)
        await ctx.step(h.note, "paid")
        return approval.approved_by

    first = await h.start(flow.with_options(by="cy"))
    await first.approve(by="mia")
    assert await h.result(first) == "mia"
    fork = await first.fork("note", by="mia")
    await h.settle()
    with refused(NotAnApproverError):
        await fork.approve(by="mia")
    await fork.approve(by="bo")
    assert await h.result(fork) == "bo"


@scenario(8)
async def membership_counts_when_the_vote_is_given(h: Harness) -> None:
    """Membership counts at the instant of the vote, and what was voted before stays."""
    await h.add_user("ann", "finance")
    await h.add_user("bo")
    execution = await h.start(_asks(h, approvers=["@finance"], required=2))
    await execution.approve(by="ann")
    await h.services().users.change("ann", groups=[], by="tests")
    with refused(NotAnApproverError):
        await execution.approve(by="bo")
    await h.services().users.change("bo", groups=["finance"], by="tests")
    await execution.approve(by="bo")
    assert [one.by for one in (await h.result(execution)).responses] == ["ann", "bo"]


@scenario(8)
async def an_unused_vote_can_be_handed_on_once(h: Harness) -> None:
    """Delegate hands on one's own unused answer to one request, and whoever got it cannot hand it on."""
    await _add(h, "ann", "bo", "cy")
    execution = await h.start(_asks(h, approvers=["ann", "cy"], required=2))
    other = await h.start(_asks(h, approvers=["ann"]))
    asked = await execution.delegate("bo", "on a train", by="ann")
    assert [(one.by, one.to, one.reason) for one in asked.delegations] == [("ann", "bo", "on a train")]
    assert [one.run_id async for one in h.client.requests(person="bo")] == [execution.id]
    with refused(NotAnApproverError):
        await execution.delegate("cy", by="bo")
    with refused(NotAnApproverError):
        await other.approve(by="bo")
    await execution.approve(by="bo")
    with refused(NotAnApproverError):
        await execution.approve(by="ann")
    await execution.approve(by="cy")
    assert _answers(await h.result(execution)) == [("bo", "ann", None), ("cy", None, None)]
    with refused(RequestClosedError):
        await execution.delegate("bo", request_id=asked.id, by="cy")


@scenario(8)
async def an_input_can_be_answered_for_somebody(h: Harness) -> None:
    """Inputs follow the same rules as votes."""
    await _add(h, "ann", "bo")

    @h.workflow
    async def flow(ctx: Context) -> str:
        return await ctx.wait_for_input("where?", approvers=["ann"], not_by=["cy"])

    execution = await h.start(flow)
    with refused(NotAnApproverError):
        await execution.respond("x", by="bo")
    await execution.delegate("bo", by="ann")
    answered = await execution.respond("Rome", by="bo")
    assert answered.responses[0].on_behalf_of == "ann"
    assert await h.result(execution) == "Rome"


@scenario(8, CLOCK)
async def a_deputy_votes_for_a_named_person_who_is_away(h: Harness) -> None:
    """A deputy votes for a named person until that person is back, but not for a member of a group."""
    await h.add_user("ann", "finance")
    await h.add_user("bo")
    await h.services().users.set_away("ann", h.now() + timedelta(hours=1), "bo", by="tests")
    team = await h.start(_asks(h, approvers=["@finance"]))
    named = await h.start(_asks(h, approvers=["ann"]))
    late = await h.start(_asks(h, approvers=["ann"]))
    with refused(NotAnApproverError):
        await team.approve(by="bo")
    await named.approve(by="bo")
    assert _answers(await h.result(named)) == [("bo", "ann", None)]
    await h.advance(3_600)
    with refused(NotAnApproverError):
        await late.approve(by="bo")


@scenario(8)
async def a_seat_is_taken_by_who_comes_first(h: Harness) -> None:
    """The person away may still vote; the first vote takes the seat."""
    await _add(h, "ann", "bo", "cy")
    await h.services().users.set_away("ann", h.now() + timedelta(days=1), "bo", by="tests")
    first, second = [await h.start(_asks(h, approvers=["ann", "cy"], required=2)) for _ in range(2)]
    await first.approve(by="ann")
    with refused(NotAnApproverError):
        await first.approve(by="bo")
    await second.approve(by="bo")
    with refused(NotAnApproverError) as caught:
        await second.approve(by="ann")
    assert "deputy" in str(caught.error)


@scenario(8)
async def one_person_has_one_vote(h: Harness) -> None:
    """Who voted for themselves cannot vote for another as well; the audit log has who voted and for whom."""
    await _add(h, "ann", "bo", "cy")
    await h.services().users.set_away("ann", h.now() + timedelta(days=1), "bo", by="tests")
    execution = await h.start(_asks(h, approvers=["ann", "bo", "cy"], required=3))
    await execution.approve(by="bo")
    await execution.approve(by="bo")  # changes nothing
    assert len((await execution.refresh()).requests[0].responses) == 1
    with refused(VoteConflictError):
        await execution.reject(by="bo")
    other = await h.start(_asks(h, approvers=["ann"]))
    await other.approve(by="bo")
    entry = (await h.services().audit_log.entries(run=other.id))[0]
    assert (entry.action, entry.by, entry.detail["onBehalfOf"]) == ("request.vote", "bo", "ann")


@scenario(8, CLOCK)
async def further_people_may_vote_after_a_while(h: Harness) -> None:
    """After the time of the escalation further people may vote as well; a pause does not stop it."""
    await h.add_user("bea", "leads")
    execution = await h.start(
        _asks(h, approvers=["ann"], escalate=timedelta(hours=4), escalate_to=["@leads"], timeout=86_400)
    )
    asked = execution.requests[0]
    assert (asked.escalate_to, asked.escalates_at) == (("@leads",), h.now() + timedelta(hours=4))
    await execution.pause()
    with refused(NotAnApproverError):
        await execution.approve(by="bea")
    await h.advance(4 * 3_600)
    asked = (await execution.refresh()).requests[0]
    assert (asked.approvers, asked.escalates_at) == (("ann", "@leads"), None)
    await execution.approve(by="bea")
    await execution.resume()
    assert _answers(await h.result(execution)) == [("bea", None, "@leads")]


@scenario(8)
async def an_escalation_that_makes_no_sense_is_an_error_when_asked(h: Harness) -> None:
    """An escalation no earlier than the deadline, or where nobody is named before, is an error when asked."""
    wrong: Sequence[dict[str, Any]] = (
        {"approvers": ["ann"], "escalate": 60, "escalate_to": ["bo"], "timeout": 60},
        {"escalate": 60, "escalate_to": ["bo"]},
        {"approvers": ["ann"], "escalate": 60},
        {"approvers": ["ann"], "escalate_to": ["bo"]},
    )
    for who in wrong:
        execution = await h.start(_asks(h, **who))
        error = await h.error(execution, RunFailedError)
        assert error.error_type == "InvalidOptionError"


@scenario(8, CLOCK)
async def a_gate_has_the_same_rules(h: Harness) -> None:
    """A gate takes four_eyes, groups and an escalation too, and a fork of its run keeps them."""
    await h.add_user("bea", "leads")

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.sleep(60)
        return "done"

    execution = await h.start(flow.with_options(by="cy"))
    config = ApprovalConfig(approvers=["ann"], four_eyes=True, escalate_ms=3_600_000, escalate_to=["@leads"])
    waiting = asyncio.create_task(execution.wait_for_approval("stop?", config=config))
    await h.settle()
    await h.advance(3_600)
    fork = await execution.fork()
    await h.settle()
    assert [(one.approvers, one.escalate_to) for one in fork.requests] == [(("ann",), ("@leads",))]
    await execution.approve(by="bea")
    assert (await waiting).responses[0].group == "@leads"
    await fork.cancel()
