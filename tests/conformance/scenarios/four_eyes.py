"""Section 8: starters, the names of one person, and changes that need a second person."""

import itertools
from typing import Any

from pydantic import BaseModel

from osprotocol.agents import Ask, consent
from osprotocol.context import Context
from osprotocol.engine import operating_system_user
from osprotocol.errors import InvalidAnswerError, InvalidOptionError, NotAnApproverError, VoteConflictError
from osprotocol.execution import Execution
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.request import Approval, Request
from osprotocol.workflow import Workflow
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, refused
from tests.conformance.scenarios.scenario import scenario

_numbers = itertools.count(1)


class Payment(BaseModel):
    amount: int


def asks(h: Harness, **who: Any) -> Workflow[[], Approval[Payment | None]]:
    async def flow(ctx: Context) -> Approval[Payment | None]:
        return await ctx.wait_for_approval("Pay?", payload=Payment(amount=500), edit=Payment, **who)

    return h.define(flow, name=f"pays-{next(_numbers)}")


async def add(h: Harness, *names: str) -> None:
    """Approvers, each with the account NAME@example.org."""
    for name in names:
        await h.add_user(name)
        await h.services().users.change(name, account=f"{name}@example.org", by="tests")


async def inbox(h: Harness, person: str) -> list[str]:
    return [one.run_id async for one in h.client.requests(person=person)]


async def _open(h: Harness, execution: Execution[Any]) -> Request:
    await h.settle()
    return (await h.client.requests(run_id=execution.id)).items[0]


async def _vote(h: Harness, execution: Execution[Any], by: str, amount: int | None = None) -> Request:
    return await (await _open(h, execution)).approve(value=amount and {"amount": amount}, by=by)


# ------------------------------------------------------------------------ starters


@scenario(8)
async def the_option_by_names_the_starter(h: Harness) -> None:
    """`with_options(by=...)` names a starter, also by account address, whom four eyes excludes."""
    await add(h, "ann", "bo")
    execution = await h.start(asks(h, four_eyes=True).with_options(by="Ann@example.org"))
    assert (await inbox(h, "ann"), await inbox(h, "bo")) == ([], [execution.id])
    with refused(NotAnApproverError):
        await execution.approve(by="ann")


@scenario(8)
async def a_starter_needs_a_name(h: Harness) -> None:
    """A starter whose name is empty or invisible is rejected."""
    for name in ("", "\u200b", "a\nb", ()):
        with refused(InvalidOptionError):
            asks(h).with_options(by=name)


@scenario(8)
async def many_runs_and_children_take_the_option_by(h: Harness) -> None:
    """Runs of `start_many` have the named starter, and a child has its own beside those of its parent."""
    child = asks(h, four_eyes=True)

    @h.workflow
    async def parent(ctx: Context, name: str) -> None:
        await ctx.run(child.with_options(by=name))

    await h.client.start_many(parent.with_options(by="ann"), ["bo"])
    await h.settle()
    (request,) = (await h.client.requests()).items
    assert [name for name in request.started_by if name != operating_system_user()] == ["bo", "ann"]


@scenario(8)
async def a_run_that_a_step_starts_inherits_the_starters(h: Harness) -> None:
    """A run that a step starts has the starters of the step's run, and a later start elsewhere has not."""
    pay = asks(h, four_eyes=True)

    async def hand_over() -> str:
        return (await h.client.start(pay)).id

    @h.workflow
    async def batch(ctx: Context) -> str:
        return await ctx.step(hand_over)

    run_id = await (await h.client.start(batch.with_options(by="ann"))).result
    assert "ann" in (await _open(h, await h.client.get(run_id))).started_by
    assert "ann" not in (await _open(h, await h.start(pay.with_options(by="bo")))).started_by


@scenario(8)
async def a_repeated_start_adds_its_starter(h: Harness) -> None:
    """A start that repeats a key adds its starter to the run and its children, and withdraws that person's vote."""
    await add(h, "ann", "bo", "cy")
    child = asks(h, four_eyes=True, required=2)

    @h.workflow
    async def parent(ctx: Context) -> None:
        await ctx.run(child)

    first = await h.start(parent.with_options(key="k", by="ann"))
    await (await h.client.requests()).items[0].approve(by="bo")
    assert (await h.start(parent.with_options(key="k", by="bo"))).id == first.id
    (request,) = (await h.client.requests()).items
    assert ({"ann", "bo"} <= set(request.started_by), request.responses) == (True, ())
    with refused(NotAnApproverError):
        await request.approve(by="bo")


@scenario(8)
async def a_start_that_joins_a_run_adds_its_starter(h: Harness) -> None:
    """A start that joins a run under a full limit is a starter of that run."""
    pay = asks(h, four_eyes=True).with_options(limit=Limit(runs=1, when_full="join"))
    first = await h.start(pay.with_options(by="ann"))
    assert (await h.start(pay.with_options(by="bo"))).id == first.id
    assert {"ann", "bo"} <= set((await _open(h, first)).started_by)


# ---------------------------------------------------------------------- one person


@scenario(8, CRASH)
async def a_user_answers_what_names_their_account(h: Harness) -> None:
    """A user answers a request that names their account address, and the vote stands when the account has changed."""
    await add(h, "ann")

    @h.workflow
    async def flow(ctx: Context) -> tuple[str, ...]:
        first = await ctx.wait_for_approval("Pay?", approvers=["ann@example.org"])
        await ctx.wait_for_approval("Sure?")
        return first.people

    execution = await h.start(flow)
    assert await inbox(h, "ann") == [execution.id]
    await _vote(h, execution, "ann")
    await _open(h, execution)
    await h.services().users.change("ann", account="", by="tests")
    await h.restart()
    execution = await h.again(execution)
    await _vote(h, execution, "ann")
    assert list(await h.result(execution)) == ["ann", "ann@example.org"]


@scenario(8)
async def other_names_of_a_person_are_excluded_too(h: Harness) -> None:
    """`not_by` excludes a user by account address, and whatever invisible characters the name has."""
    await add(h, "ann", "bo")
    for name in ("ANN@example.org", "a\u200bnn", "ann\u3164@example.org"):
        execution = await h.start(asks(h, approvers=["ann", "bo", "cy"], not_by=[name]))
        with refused(NotAnApproverError):
            await execution.approve(by="ann")
        with refused(InvalidOptionError):
            await execution.delegate("ann@example.org", by="bo")


@scenario(8)
async def two_names_of_a_person_have_one_vote(h: Harness) -> None:
    """A person whom the approvers name twice has one vote, and their deputy adds none."""
    await add(h, "ann", "bo", "cy")
    await h.services().users.set_away("ann", h.now().replace(year=h.now().year + 1, day=1), "cy", by="tests")
    execution = await h.start(asks(h, approvers=["ann", "ann@example.org", "bo"], required=2))
    await execution.approve(by="ann")
    assert (await execution.approve(by="ann")).status == "open"
    with refused(VoteConflictError):
        await execution.reject(by="ann")
    with refused(NotAnApproverError):
        await execution.approve(by="cy")


@scenario(8)
async def the_people_of_an_approval_serve_not_by(h: Harness) -> None:
    """`approval.people` excludes every voter of an earlier stage, and those they voted for."""
    await add(h, "ann", "bo", "cy", "dan")

    @h.workflow
    async def flow(ctx: Context) -> None:
        first = await ctx.wait_for_approval("Pay?", approvers=["ann", "bo"], required=2)
        await ctx.wait_for_approval("Sure?", not_by=first.people)

    execution = await h.start(flow)
    await execution.delegate("cy", by="bo")
    await _vote(h, execution, "ann")
    await _vote(h, execution, "cy")
    assert (await _open(h, execution)).not_by == ("ann", "cy", "bo")


# ------------------------------------------------------------------------- changes


@scenario(8)
async def a_change_needs_another_person(h: Harness) -> None:
    """With four eyes, each changed version needs the approval of somebody who did not make it."""
    await add(h, "ann", "bo")
    execution = await h.start(asks(h, four_eyes=True).with_options(by="di"))
    for by, amount in (("ann", 95_000), ("ann", None), ("ann", 95_000), ("ann", 9_000), ("bo", 450), ("bo", None)):
        request = await _vote(h, execution, by, amount)
        assert (request.status, request.required_approvals, len(request.responses)) == ("open", 2, 1)
    assert (await _vote(h, execution, "ann")).status == "approved"
    approval = await h.result(execution)
    assert (approval.value, approval.people) == (Payment(amount=450), ("bo", "ann"))


@scenario(8)
async def undoing_a_change_needs_no_second_person(h: Harness) -> None:
    """A payload that is changed back is what the run asked about, and one vote approves it."""
    await add(h, "ann", "bo")
    execution = await h.start(asks(h, four_eyes=True).with_options(by="di"))
    await _vote(h, execution, "ann", 95_000)
    request = await _vote(h, execution, "ann", 500)
    assert (request.status, request.required_approvals, request.payload) == ("approved", 1, {"amount": 500})


@scenario(8)
async def nobody_approves_their_own_change_through_another(h: Harness) -> None:
    """Neither the delegate of an editor, nor the editor as somebody's delegate, is the second person."""
    await add(h, "ann", "bo", "cy")
    execution = await h.start(asks(h, approvers=["ann", "bo"], four_eyes=True).with_options(by="di"))
    await execution.delegate("cy", by="ann")
    await _vote(h, execution, "cy", 95_000)
    with refused(NotAnApproverError):
        await _vote(h, execution, "ann")
    with refused(InvalidOptionError):
        await execution.delegate("cy", by="bo")
    assert (await _vote(h, execution, "bo")).status == "approved"


@scenario(8)
async def a_change_that_nobody_else_could_approve_is_rejected(h: Harness) -> None:
    """With four eyes and nobody else to approve it, a change is rejected, and the request stays as it was."""
    await add(h, "ann", "bo", "cy")
    await h.services().users.change("ann", groups=["finance"], by="tests")
    await h.services().users.change("bo", groups=["finance"], disabled=True, by="tests")
    for approvers in (["ann"], ["ann", "ann@example.org"], ["ann", "bo"], ["ann", "cy"], ["@finance"]):
        execution = await h.start(asks(h, approvers=approvers, four_eyes=True).with_options(by="cy"))
        with refused(InvalidAnswerError) as caught:
            await _vote(h, execution, "ann", 95_000)
        assert "nobody else can" in str(caught.error)
        assert (await _open(h, execution)).revision == 1
        assert (await _vote(h, execution, "ann")).status == "approved"


@scenario(8, CLOCK)
async def silence_is_no_second_person(h: Harness) -> None:
    """A change that nobody else has approved expires unapproved, even with automatic approval."""
    await add(h, "ann", "bo")
    config = ApprovalConfig(timeout_ms=60_000, auto_approve_on_timeout=True, four_eyes=True)
    execution = await h.start(asks(h, config=config).with_options(by="di"))
    await _vote(h, execution, "ann", 95_000)
    await h.advance(61)
    assert not (await h.result(execution)).approved


@scenario(8)
async def changed_arguments_of_a_tool_need_another_person(h: Harness) -> None:
    """With four eyes, `consent` allows changed arguments only after a second person has approved them."""
    await add(h, "ann", "bo")

    @h.workflow
    async def flow(ctx: Context) -> tuple[str, ...]:
        policy = {"pay": Ask(ApprovalConfig(four_eyes=True))}
        return (await consent(ctx, policy, "pay", {"amount": 5}, edit=Payment.model_json_schema())).by

    execution = await h.start(flow.with_options(by="di"))
    changed = await execution.approve(value={"tool": "pay", "arguments": {"amount": 9}}, by="ann")
    assert changed.status == "open"
    await changed.approve(by="bo")
    assert list(await h.result(execution)) == ["ann", "bo"]
