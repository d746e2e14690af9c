"""Who counts as a starter and as one person in a process of one's own, and what the log says of useless guards."""

import asyncio
import logging
from pathlib import Path
from typing import Any

import pytest

import osprotocol
from osprotocol import Context, connect, step, testing, workflow
from osprotocol.client import Client
from osprotocol.errors import NotAnApproverError
from tests.services.opening import services_of


@workflow(name="guarded-by")
async def guarded(ctx: Context, who: dict[str, Any]) -> bool:
    return (await ctx.wait_for_approval("Pay?", **who)).approved


def start_in_thread() -> str:
    return osprotocol.start(guarded, {})


@step(process=True)
def start_in_process() -> str:
    return osprotocol.start(guarded, {})


@workflow(name="starting-in-steps")
async def starting(ctx: Context, in_process: bool) -> str:
    return await ctx.step(start_in_process if in_process else start_in_thread)


async def starters_of(client: Client, run_id: str) -> tuple[str, ...]:
    async for event in (await client.get(run_id)).events():
        if event.type == "request.opened":
            break
    return (await client.requests(run_id=run_id)).items[0].started_by


@pytest.mark.parametrize("in_process", [False, pytest.param(True, marks=pytest.mark.slow)])
async def test_a_start_in_a_thread_or_a_process_inherits(
    in_process: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    async with connect() as client, asyncio.timeout(60):
        run_id = await (await starting.with_options(by=["ann", "bob"]).start(in_process)).result
        assert await starters_of(client, run_id) == ("ann", "bob")


async def test_a_start_in_a_callback_inherits() -> None:
    started: list[str] = []

    async def follow_up(_: bool) -> None:
        started.append((await guarded.start({})).id)

    async with testing.connect() as client:
        execution = await guarded.with_options(by="ann", on_complete=follow_up).start({})
        await execution.attend(lambda request: request.approve(by="bob"))
        await execution.result
        assert await starters_of(client, started[0]) == ("ann",)


async def test_invisible_characters_and_addresses_give_no_second_vote() -> None:
    async with testing.connect() as client:
        await services_of(client).users.add("ann", ["approver"], account="ann@example.org", by="tests")
        execution = await guarded.start({"required": 2})
        await client.clock.settle()
        for name in ("ann", "ann\u200b", "\u202eAnn", "ann@example.org", "ann\ufe0f@example.org"):
            assert len((await execution.approve(by=name)).responses) == 1


async def test_a_disabled_user_neither_votes_nor_delegates() -> None:
    async with testing.connect() as client:
        await services_of(client).users.add("ann", ["approver"], by="tests")
        await services_of(client).users.change("ann", disabled=True, by="tests")
        execution = await guarded.start({"approvers": ["ann"]})
        await client.clock.settle()
        for act in (execution.approve(by="ann"), execution.delegate("bob", by="ann")):
            with pytest.raises(NotAnApproverError, match="ann is disabled"):
                await act


async def warnings_for(who: dict[str, Any], by: str, caplog: pytest.LogCaptureFixture, *, users: bool) -> list[str]:
    """What the log says of two runs that ask by these rules."""
    async with testing.connect() as client:
        services = services_of(client)
        if users:
            await services.users.add("ann", ["approver"], groups=["one", "two"], account="ann@example.org", by="tests")
            await services.users.add("bob", ["approver"], groups=["two"], workflows=["other"], by="tests")
            await services.users.add("cy", ["approver"], by="tests")
        with caplog.at_level(logging.WARNING, "osprotocol"):
            for _ in range(2):
                await guarded.with_options(by=by).start(who)
            await client.clock.settle()
        assert len(await services.open_requests.problems()) == 2 * len(caplog.messages)
    return caplog.messages


@pytest.mark.parametrize(
    ("who", "by", "words"),
    [
        ({"four_eyes": True}, "www-data", "four_eyes excludes no user: the run was started by www-data"),
        ({"not_by": ["ann", "anne"]}, "cy", "not_by names anne, but no user"),
        ({"approvers": ["@one"], "required": 2}, "cy", "only 1 person can give one (@one has 1 member)"),
        ({"approvers": ["@two"], "required": 2}, "cy", "bob is limited to other workflows"),
        ({"approvers": ["@one"], "four_eyes": True}, "ann@example.org", "ann is excluded"),
        ({"approvers": ["@typo"]}, "cy", "@typo has no members"),
        ({"required": 3}, "cy", "it needs 3 approvals, but only 2 people"),
    ],
)
async def test_a_guard_or_quorum_that_cannot_hold_is_logged_once(
    who: dict[str, Any], by: str, words: str, caplog: pytest.LogCaptureFixture
) -> None:
    (line,) = await warnings_for(who, by, caplog, users=True)
    assert words in line


@pytest.mark.parametrize(
    ("who", "users"),
    [
        ({"four_eyes": True, "not_by": ["zed"], "required": 3}, False),
        ({"approvers": ["ann", "bob"], "required": 2, "four_eyes": True}, False),
        ({"approvers": ["@one"], "four_eyes": True, "not_by": ["bob"]}, True),
        ({"approvers": ["ann"], "required": 2, "escalate": 60, "escalate_to": ["cy"]}, True),
    ],
)
async def test_sound_rules_and_people_without_accounts_cause_no_warning(
    who: dict[str, Any], users: bool, caplog: pytest.LogCaptureFixture
) -> None:
    assert await warnings_for(who, "cy", caplog, users=users) == []


async def test_checking_a_sound_request_does_not_read_every_user(monkeypatch: pytest.MonkeyPatch) -> None:
    read: list[object] = []
    monkeypatch.setattr("osprotocol._store.quorum.user_of_row", read.append)
    async with testing.connect() as client:
        for name in ("ann", "bob", "cy"):
            await services_of(client).users.add(name, ["approver"], groups=["Finance"], by="tests")
        for approvers in (["@finance"], []):
            await guarded.with_options(by="ann").start({"approvers": approvers, "required": 2, "four_eyes": True})
        await client.clock.settle()
        assert (await services_of(client).open_requests.problems(), read) == ([], [])
