"""Who is notified of what, and when; on a clock that the test moves."""

import asyncio
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from osprotocol._services.notifications.outbox import Digest, RunResult, claim
from osprotocol._services.notifications.recipients import Recipients
from osprotocol._store.transaction import Transaction
from osprotocol.protocol.reach import Address
from tests.notifying import Office, asking, office

pytestmark = pytest.mark.slow

MINUTE = timedelta(minutes=1)
HOUR = timedelta(hours=1)


def later(minutes: int) -> Address:
    """A phone that is called after some minutes."""
    return Address(channel="phone", to="ann-9f2k", after_ms=minutes * 60_000)


def outcomes_in(it: Office) -> list[tuple[str, str | None]]:
    """What was told of runs: the owner, and what became of the request or the run."""
    told: list[tuple[str, RunResult]] = [(one.destination.owner, outcome) for one in it.sent for outcome in one.results]
    return [(owner, one.status if one.request is None else one.request.status) for owner, one in told]


# ---------------------------------------------------------------------------------- who


async def test_named_people_are_told_once() -> None:
    async with office() as it:
        await it.ask("ann", "bo")
        assert await it.look() == ["ann mail", "bo mail"]
        assert await it.wait(2 * HOUR) == []


async def test_a_group_is_told_at_its_own_address() -> None:
    """And its members are not."""
    async with office() as it:
        await it.add("di", "finance")
        await it.reach("@finance", Address(channel="chat"))
        await it.ask("@Finance")
        assert await it.look() == ["@finance chat"]


async def test_the_members_of_a_group_without_an_address_are_told() -> None:
    async with office() as it:
        await it.add("di", "finance")
        await it.add("ed", "finance")
        await it.ask("@finance")
        assert await it.look() == ["di mail", "ed mail"]


async def test_a_request_that_names_nobody_is_told_to_everybodys_address() -> None:
    async with office() as it:
        await it.reach("*", Address(channel="chat"))
        await it.ask()
        assert await it.look() == ["* chat"]


async def test_who_may_not_answer_is_not_told() -> None:
    """By the function that judges votes: excluded people, the starter with four eyes, viewers and disabled users."""
    async with office() as it:
        await it.add("di", "finance")
        await it.add("ed", "finance")
        await it.add("vi", "finance", roles=("viewer",))
        await it.ask("@finance", "bo", "vi", by="ed", four_eyes=True, not_by=["bo"])
        assert await it.look() == ["di mail"]
        await it.services.users.change("ann", disabled=True, by="setup")
        await it.ask("ann")
        assert await it.look() == []


async def test_who_started_a_run_is_told_only_where_they_may_approve_it() -> None:
    """As the server decides when they vote."""
    async with office() as it:
        await it.add("di", "finance")
        await it.ask("@finance", by="di")
        assert await it.look() == []
        it.notifier = it.new_notifier(strict=False)
        await it.ask("@finance", by="di")
        assert await it.look() == ["di mail"]


async def test_the_person_who_gets_an_answer_handed_on_is_told() -> None:
    """The one who handed it on is not reminded."""
    async with office() as it:
        run = await it.ask("ann", remind=3_600)
        assert await it.look() == ["ann mail"]
        await run.delegate("bo", by="ann")
        assert await it.look() == ["bo mail"]
        assert await it.wait(HOUR + MINUTE) == ["bo mail"]


async def test_those_to_whom_it_escalates_are_told_when_it_does() -> None:
    async with office() as it:
        await it.ask("ann", escalate=3_600, escalate_to=["bo"])
        assert await it.look() == ["ann mail"]
        assert await it.wait(HOUR - MINUTE) == []
        assert await it.wait(2 * MINUTE) == ["bo mail"]


async def test_the_deputy_of_an_absent_person_is_told_instead() -> None:
    """The person is told when they are back, if it is still open."""
    async with office() as it:
        await it.services.users.set_away("ann", it.client.clock.moment + HOUR, "bo", by="ann")
        await it.ask("ann")
        assert await it.look() == ["bo mail"]
        assert await it.wait(HOUR + MINUTE) == ["ann mail"]


async def test_an_absent_person_is_told_if_the_deputy_cannot_answer() -> None:
    async with office() as it:
        await it.services.users.set_away("ann", it.client.clock.moment + HOUR, "bo", by="ann")
        await it.ask("ann", not_by=["bo"])
        assert await it.look() == ["ann mail"]


async def test_absent_members_of_a_group_are_left_alone_as_long_as_enough_others_are_there() -> None:
    async with office() as it:
        for name in ("di", "ed"):
            await it.add(name, "finance")
        await it.services.users.set_away("di", it.client.clock.moment + HOUR, "bo", by="di")
        await it.ask("@finance")
        assert await it.look() == ["ed mail"]
        await it.ask("@finance", required=2)
        await it.wait(MINUTE)
        assert sorted(one.destination.owner for one in it.sent[1:]) == ["di", "ed"]


async def test_the_address_of_a_company_account_is_used_until_somebody_chooses() -> None:
    """Also if they choose none."""
    async with office() as it:
        await it.services.users.add("di", ["approver"], account="di@example.org", by="setup")
        await it.ask("di")
        assert await it.look() == ["di mail"]
        await it.reach("di")
        await it.ask("di")
        assert await it.wait(2 * MINUTE) == []


# --------------------------------------------------------------------------------- when


async def test_an_answered_request_is_not_told_after_a_delay() -> None:
    """Else it is, and not before."""
    async with office() as it:
        await it.reach("ann", later(10))
        run = await it.ask("ann")
        assert await it.wait(9 * MINUTE) == []
        await run.approve(by="ann")
        assert await it.wait(HOUR) == []
        await it.ask("ann")
        assert await it.wait(9 * MINUTE) == []
        assert await it.wait(2 * MINUTE) == ["ann phone"]


async def test_a_delay_counts_from_when_a_person_can_answer() -> None:
    """Not from the beginning, for the person who gets an answer handed on."""
    async with office() as it:
        await it.reach("bo", later(10))
        run = await it.ask("ann")
        await it.wait(HOUR)
        await run.delegate("bo", by="ann")
        assert await it.wait(9 * MINUTE) == []
        assert await it.wait(2 * MINUTE) == ["bo phone"]


async def test_what_is_answered_while_a_message_waits_is_not_in_it() -> None:
    """The last look is right before the message goes out."""
    async with office() as it:
        await it.ask("ann")
        await it.look()
        second, third = await it.ask("ann"), await it.ask("ann")
        assert await it.look() == []
        await second.approve(by="ann")
        assert await it.wait(MINUTE) == ["ann mail"]
        assert [one.request.run for one in it.sent[-1].requests] == [(await it.engine.find(third.id)).key]


async def test_questions_that_come_all_the_time_are_6_messages_in_an_hour() -> None:
    """The gap doubles from one minute, however many there are, and nothing is left out."""
    async with office() as it:
        at = list[int]()
        for minute in range(60):
            await it.client.start_many(asking, 5 * [{"approvers": ["ann"]}])
            await it.client.clock.settle()
            at += [minute] * len(await it.look())
            await it.client.clock.advance(MINUTE)
        assert at == [0, 1, 3, 7, 15, 31]
        assert sum(len(one.requests) for one in it.sent) == 5 * 32


async def test_the_gap_is_short_again_after_a_quiet_time() -> None:
    async with office() as it:
        for _ in range(4):
            await it.ask("ann")
            await it.wait(2 * MINUTE)
        await it.wait(HOUR)
        before = len(it.sent)
        await it.ask("ann")
        assert await it.look() == ["ann mail"]
        await it.ask("ann")
        assert await it.wait(MINUTE) == ["ann mail"]
        assert len(it.sent) == before + 2


async def test_a_reminder_goes_to_those_who_have_not_voted() -> None:
    """Again and again, until it is decided."""
    async with office() as it:
        run = await it.ask("ann", "bo", required=2, remind=86_400)
        await it.look()
        await run.approve(by="ann")
        await it.client.clock.advance(timedelta(hours=23))
        assert await it.look() == []
        await it.client.clock.advance(HOUR)
        assert await it.look() == ["bo mail"]
        assert it.sent[-1].requests[0].is_reminder
        await it.client.clock.advance(timedelta(days=1))
        assert await it.look() == ["bo mail"]
        await run.approve(by="bo")
        await it.client.clock.advance(timedelta(days=1))
        assert await it.look() == []


async def test_everybody_is_told_again_when_an_approver_changes_the_payload() -> None:
    """But for that approver."""
    async with office() as it:
        run = await it.ask("ann", "bo", "cy", required=2, payload=5, edit={"type": "integer"})
        await it.look()
        await run.approve(by="bo")
        await run.approve(value=4, by="ann")
        assert await it.wait(2 * MINUTE) == ["bo mail", "cy mail"]


async def test_an_address_that_is_added_later_is_told_what_is_open() -> None:
    async with office() as it:
        await it.add("di", mail=False)
        await it.ask("di")
        assert await it.look() == []
        await it.reach("di", Address(channel="chat"))
        assert await it.look() == ["di chat"]


# ----------------------------------------------------------------------------- outcomes


async def test_outcomes_go_to_those_who_asked_for_them() -> None:
    """Of runs that they started: what others decided, and how the run ended."""
    async with office() as it:
        await it.reach("cy", Address(channel="mail", to="cy@example.org", outcomes=True))
        run, other = await it.ask("ann", by="cy"), await it.ask("ann", by="bo")
        await it.look()
        await run.approve(by="ann")
        await other.approve(by="ann")
        await it.client.clock.settle()
        await it.look()
        assert outcomes_in(it) == [("cy", "approved"), ("cy", "completed")]
        assert await it.wait(HOUR) == []


async def test_nobody_is_told_what_they_decided_themselves() -> None:
    async with office() as it:
        await it.reach("cy", Address(channel="mail", to="cy@example.org", outcomes=True))
        run = await it.ask("cy", by="cy")
        await run.approve(by="cy")
        cancelled = await it.ask("ann", by="cy")
        await cancelled.cancel()
        await it.wait(2 * MINUTE)
        assert ("cy", "completed") in outcomes_in(it)
        assert ("cy", "approved") not in outcomes_in(it)


async def test_an_outcome_waits_for_the_server() -> None:
    """What happened while none ran is told later."""
    async with office() as it:
        await it.reach("cy", Address(channel="mail", to="cy@example.org", outcomes=True))
        run = await it.ask("ann", by="cy")
        await run.reject(by="ann")
        await it.client.clock.advance(HOUR)
        it.notifier = it.new_notifier()
        await it.look()
        assert ("cy", "rejected") in outcomes_in(it)


# ----------------------------------------------------------------------------- troubles


async def test_a_failing_channel_is_tried_for_a_day_and_holds_up_nobody() -> None:
    """Then the message is given up; a later one is tried anew."""
    async with office() as it:
        it.broken.add("phone")
        await it.reach("ann", later(0))
        await it.ask("ann", "bo")
        assert await it.look() == ["ann phone", "bo mail"]
        assert [one.problem for one in (await it.services.addresses.get("ann")).failing] == ["it is down"]
        await it.wait(timedelta(hours=26))
        tries = len(it.sent)
        assert tries > 20
        assert await it.wait(3 * HOUR) == []
        it.broken.clear()
        await it.ask("ann")
        assert await it.look() == ["ann phone"]
        assert (await it.services.addresses.get("ann")).failing == ()


async def test_a_crash_before_the_commit_repeats_a_message_and_one_before_the_message_none() -> None:
    """After a minute, in which another server could still be sending it."""
    async with office() as it:
        await it.ask("ann")
        commit, it.notifier._database.commit = it.notifier._database.commit, it.notifier._database.commit
        done = 0

        async def fail_after_sending(change: object) -> object:
            nonlocal done
            if it.sent:
                raise ConnectionError
            done += 1
            return await commit(change)  # type: ignore[arg-type]

        it.notifier._database.commit = fail_after_sending
        await it.notifier.work()
        await it.notifier.drain()
        assert (len(it.sent), done) == (1, 2)
        it.notifier = it.new_notifier()
        assert await it.look() == []
        assert await it.wait(MINUTE) == ["ann mail"]
        assert await it.wait(HOUR) == []


async def test_a_drain_ends_if_it_begins_just_as_a_delivery_has_ended() -> None:
    async with office() as it:
        await it.ask("ann")
        await it.notifier.work()
        [delivery] = it.notifier._task_by_address.values()
        while not delivery.done():  # noqa: ASYNC110 - an event would wake this too late
            await asyncio.sleep(0)  # resumes before the delivery's callbacks
        assert it.notifier._task_by_address
        await it.notifier.drain()
        assert not it.notifier._task_by_address


async def test_two_servers_send_one_message() -> None:
    """Also if both have seen that it is due before one of them begins."""
    async with office() as it:
        await it.reach("ann", later(1))
        await it.ask("ann")
        await it.look()
        await it.client.clock.advance(MINUTE)
        servers, have_looked = [it.new_notifier() for _ in range(2)], asyncio.Event()
        # No message is recorded as sent before each server has either sent one or been denied the address.
        commit, have_tried = servers[0]._database.commit, asyncio.Barrier(2)

        async def commit_late(change: Callable[[Transaction], Any]) -> Any:
            await have_looked.wait()
            done = await commit(change)
            if getattr(change, "func", None) is claim and done is None:
                await have_tried.wait()
            return done

        async def tell_slowly(news: Digest) -> None:
            await it.tell(news)
            await have_tried.wait()

        for server in servers:
            server._database.commit, server._send = commit_late, tell_slowly
            await server.work()
        have_looked.set()
        for server in servers:
            await server.drain()
        assert len(it.sent) == 1


async def test_nothing_is_left_in_the_database_of_what_is_over() -> None:
    """Neither by a look nor by deleting the run."""
    async with office() as it:
        run, second = await it.ask("ann"), await it.ask("bo")
        await it.look()
        rows = await it.services.database.rows("all_notifications")
        assert len(rows) == 2
        await run.approve(by="ann")
        await it.look()
        assert len(await it.services.database.rows("all_notifications")) == 1
        await second.approve(by="bo")
        await it.client.clock.settle()
        await it.client.delete(second.id)
        assert await it.services.database.rows("all_notifications") == []


async def test_a_request_is_told_on_the_devices_of_a_person() -> None:
    """Beside the addresses; whoever has only a device is reached. Nobody has to enter it anywhere."""
    async with office() as it:
        await it.add("dee", mail=False)
        for name in ("ann", "dee"):
            await it.services.devices.add(name, "phone", f"https://push.example/{name}", "", "")
        await it.ask("ann", "dee")
        assert await it.look() == ["ann mail", "ann push", "dee push"]
        assert "dee" not in await it.services.addresses.unreached_approvers()
        assert (await it.services.addresses.get("dee")).addresses == ()


async def test_whom_requests_name_in_vain_is_known() -> None:
    """A misspelled person, and a group without members; also where they are asked only later."""
    async with office() as it:
        await it.add("di", "finance")
        await it.ask("Ann", "@finance", "dora", escalate=60, escalate_to=["@leads"])
        assert await it.services.addresses.unknown_approvers() == ["dora", "@leads"]


async def test_a_user_is_told_of_what_names_their_account() -> None:
    """An address for notifications names nobody."""
    async with office() as it:
        await it.services.users.change("ann", account="a.lee@corp.example", by="tests")
        await it.ask("a.lee@corp.example", "bo@example.org")
        assert await it.look() == ["ann mail"]


async def test_the_person_to_whom_a_request_is_reassigned_is_told() -> None:
    async with office() as it:
        await it.services.users.change("ann", disabled=True, by="tests")
        await it.ask("ann")
        assert await it.look() == []
        await it.services.reassignment.reassign("ann", "bo", by="admin")
        assert await it.look() == ["bo mail"]


async def test_a_look_reads_only_the_requests_of_runs_that_changed(monkeypatch: pytest.MonkeyPatch) -> None:
    compared: list[str] = []
    asked = Recipients.owners_to_notify

    def noted(self: Recipients, approvers: str, rules: str) -> tuple[str, ...]:
        compared.append(approvers)
        return asked(self, approvers, rules)

    async with office() as it:
        for _ in range(20):
            await it.ask("ann")
        await it.look()
        monkeypatch.setattr(Recipients, "owners_to_notify", noted)
        await it.ask("bo")
        assert await it.look() == ["bo mail"]
        assert compared == ['["bo"]']
