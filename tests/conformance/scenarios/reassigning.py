"""Section 8: people who leave, and requests that too few people can decide."""

from datetime import timedelta
from typing import Any

from osprotocol.errors import InvalidOptionError, NotAnApproverError, UserNotFoundError
from tests.conformance.scenarios.four_eyes import add, asks, inbox
from tests.conformance.scenarios.harness import CRASH, Harness, refused
from tests.conformance.scenarios.scenario import scenario


async def _reassign(h: Harness, old: str, to: str, request_id: str | None = None) -> list[str]:
    return [one.outcome for one in await h.services().reassignment.reassign(old, to, request_id, "left", by="admin")]


async def _disable(h: Harness, name: str) -> list[str]:
    """The runs whose requests that strands."""
    services = h.services()
    user = await services.open_requests.with_stranded(await services.users.change(name, disabled=True, by="tests"))
    return [one.request_id.rpartition("-")[0] for one in user.stranded or ()]


@scenario(8, CRASH)
async def a_reassigned_request_is_answered_by_the_new_person(h: Harness) -> None:
    """After a reassignment the new person answers for a disabled one, and the audit log says who arranged it."""
    await add(h, "ann", "bo")
    execution = await h.start(asks(h, approvers=["ann@example.org"]))
    assert await _disable(h, "ann") == [execution.id]
    assert await _reassign(h, "ann", "bo") == ["reassigned"]
    (record,) = await h.services().audit_log.entries(limit=1)
    assert (record.by, record.action, record.run_id) == ("admin", "request.reassign", execution.id)
    assert record.detail == {"from": "ann", "to": "bo", "reason": "left"}
    await h.restart()
    execution = await h.again(execution)
    assert await inbox(h, "bo") == [execution.id]
    await execution.approve(by="bo")
    assert (await h.result(execution)).people == ("bo", "ann@example.org")


@scenario(8)
async def a_reassignment_moves_the_answer(h: Harness) -> None:
    """Only the last person to whom an answer was reassigned can give it, and it can go back to the first."""
    await add(h, "ann", "bo", "cy", "dan")
    execution = await h.start(asks(h, approvers=["ann"]))
    await execution.delegate("dan", by="ann")
    for old, to in (("ann", "bo"), ("bo", "cy"), ("cy", "ann")):
        assert await _reassign(h, old, to) == ["reassigned"]
        assert [name for name in ("ann", "bo", "cy", "dan") if await inbox(h, name)] == [to]


@scenario(8)
async def exclusions_and_one_vote_apply_to_a_reassignment(h: Harness) -> None:
    """Each request has its own outcome: the new person may be excluded, or may have a vote already."""
    await add(h, "ann", "bo", "cy")
    rules: list[dict[str, Any]] = [
        {"approvers": ["ann"]},
        {"approvers": ["ann"], "not_by": ["bo@example.org"]},
        {"approvers": ["ann", "bo"], "required": 2},
        {"approvers": ["ann", "bo"]},
        {"approvers": ["cy"]},
        {},
    ]
    runs = [await h.start(asks(h, **one)) for one in rules]
    started = await h.start(asks(h, approvers=["ann"], four_eyes=True).with_options(by="bo"))
    assert await _disable(h, "ann") == [runs[0].id, runs[1].id, runs[2].id, started.id]
    assert await _reassign(h, "ann", "bo") == ["reassigned", "refused", "refused", "not-needed", "refused"]
    with refused(InvalidOptionError):
        await _reassign(h, "ann", "bo", runs[1].requests[0].id)


@scenario(8)
async def the_answer_of_a_member_is_reassigned_only_where_it_is_missed(h: Harness) -> None:
    """Of the requests to a group, only those are reassigned that its other members cannot decide."""
    await h.add_user("ann", "finance")
    await h.add_user("bo", "finance")
    await h.add_user("cy")
    await h.start(asks(h, approvers=["@finance"]))
    both = await h.start(asks(h, approvers=["@finance"], required=2))
    assert await _disable(h, "ann") == [both.id]
    assert await _reassign(h, "ann", "cy") == ["reassigned"]
    assert await inbox(h, "cy") == [both.id]
    await both.approve(by="cy")
    assert (await both.approve(by="bo")).status == "approved"


@scenario(8)
async def the_second_name_of_a_person_can_be_reassigned(h: Harness) -> None:
    """A quorum that counts one person twice is reported, and can be reached after a reassignment."""
    await add(h, "ann", "bo")
    execution = await h.start(asks(h, approvers=["ann", "ann@example.org"], required=2))
    await execution.approve(by="ann")
    ((_, problem),) = await h.services().open_requests.problems()
    assert "ann and ann@example.org are one person" in problem.text
    assert await _reassign(h, "ann", "bo") == ["reassigned"]
    assert await h.services().open_requests.problems() == []
    assert (await execution.approve(by="bo")).status == "approved"


@scenario(8)
async def nothing_is_handed_to_somebody_who_cannot_answer(h: Harness) -> None:
    """A delegate, deputy or successor who is disabled, no approver, or limited to other workflows is rejected."""
    await add(h, "ann", "off", "viewer", "elsewhere")
    pay, services = asks(h, approvers=["ann"]), h.services()
    await services.users.change("ann", workflows=[pay.name], by="tests")
    await services.users.change("off", disabled=True, by="tests")
    await services.users.change("viewer", roles=["viewer"], by="tests")
    await services.users.change("elsewhere", workflows=["other"], by="tests")
    execution = await h.start(pay)
    for name in ("off", "viewer", "elsewhere"):
        with refused(InvalidOptionError):
            await execution.delegate(name, by="ann")
        with refused(InvalidOptionError):
            await _reassign(h, "ann", name, execution.requests[0].id)
        with refused(InvalidOptionError):
            await services.users.set_away("ann", h.now() + timedelta(days=1), name, by="tests")
    for old, to in (("ann", "nobody"), ("nobody", "ann")):
        with refused(UserNotFoundError):
            await _reassign(h, old, to)


@scenario(8)
async def an_earlier_vote_of_a_disabled_person_counts(h: Harness) -> None:
    """A vote stays when its person is disabled, so that strands nothing and leaves nothing to reassign."""
    await add(h, "ann", "bo", "cy")
    execution = await h.start(asks(h, approvers=["ann", "bo"], required=2))
    await execution.approve(by="ann")
    assert (await _disable(h, "ann"), await _reassign(h, "ann", "cy")) == ([], [])
    with refused(NotAnApproverError):
        await _reassign(h, "ann", "cy", execution.requests[0].id)
    assert (await execution.approve(by="bo")).status == "approved"
