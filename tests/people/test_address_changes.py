"""A person stays one person when the address of their account changes."""

import pytest

from osprotocol._services.accounts.sso import Account
from osprotocol.errors import NotAnApproverError
from osprotocol.protocol.reach import Address
from tests.notifying import asking, office

OLD, MIDDLE, NEW = "old@example.org", "middle@example.org", "new@example.org"


async def sign_in(it, address, subject="17", **more):
    return await it.services.sso.sign_in(Account("idp", subject, address, (), **more), {"approver": True}, via="test")


async def di_has_had(it, *addresses):
    await it.services.users.add("di", ["approver"], account=OLD, by="setup")
    for address in (OLD, *addresses):
        await sign_in(it, address)


async def approves(run, person):
    try:
        await run.approve(by=person)
    except NotAnApproverError:
        return False
    return True


async def rights_of(it, address, person="di"):
    """Whether the person approves a run that the address started, and a request that names it."""
    started, named = await it.ask(by=address, four_eyes=True), await it.ask(address)
    return await approves(started, person), await approves(named, person)


async def test_every_address_that_a_person_has_had_is_that_person(client):
    async with office(client) as it:
        await di_has_had(it, MIDDLE.upper(), NEW)
        assert [await rights_of(it, one) for one in (OLD.title(), MIDDLE, NEW)] == [(False, True)] * 3


async def test_an_address_that_passes_to_another_user_excludes_both_and_names_the_new_one(client):
    async with office(client) as it:
        await di_has_had(it, NEW)
        await it.services.users.change("bo", account=OLD, by="admin")
        assert [await rights_of(it, OLD, one) for one in ("di", "bo")] == [(False, False), (False, True)]


async def test_an_address_that_is_unverified_or_taken_only_excludes(client):
    async with office(client) as it:
        await sign_in(it, MIDDLE, "18")
        await di_has_had(it, MIDDLE)
        assert (await sign_in(it, None, unverified_address=NEW)).account == OLD
        assert [await rights_of(it, one) for one in (MIDDLE, NEW)] == [(False, False)] * 2


@pytest.mark.parametrize("account", [NEW, ""])
async def test_after_an_admins_change_earlier_addresses_only_exclude(account):
    async with office() as it:
        await di_has_had(it, MIDDLE)
        await it.services.users.change("di", account=account, by="admin")
        assert [await rights_of(it, one) for one in (OLD, MIDDLE)] == [(False, False)] * 2


async def test_a_delegation_does_not_let_the_starter_in():
    async with office() as it:
        await di_has_had(it)
        run = await it.ask("bo", by=NEW, four_eyes=True)
        await run.requests[0].delegate("di", by="bo")
        await sign_in(it, NEW)
        assert not await approves(run, "di")


async def test_joining_a_run_under_an_address_withdraws_the_users_vote(client):
    async with office(client) as it:
        await di_has_had(it, NEW)
        options = {"four_eyes": True, "required": 2}
        run = await asking.with_options(key="one", by="bo").start(options)
        await client.clock.settle()
        await run.approve(by="di")
        await asking.with_options(key="one", by=OLD).start(options)
        assert (await client.requests()).items[0].responses == ()


@pytest.mark.parametrize("is_stored", [False, True])
async def test_an_open_request_follows_the_person_to_the_new_mailbox(client, is_stored):
    async with office(client) as it:
        await di_has_had(it)
        if is_stored:
            await it.reach("di", Address(channel="mail", to=OLD))
        [request] = (await it.ask(OLD)).requests
        await it.look()
        code = await it.services.links.create_answer("di", request.id)
        await sign_in(it, NEW)
        await it.look()
        assert [one.destination.to for one in it.sent] == [OLD, NEW]
        assert await it.services.links.find_answer(code, request.id) is None
        assert [one.id for one in (await client.requests(person="di")).items] == [request.id]


async def test_a_change_is_audited_once():
    async with office() as it:
        await di_has_had(it, NEW, NEW.upper())
        details = [one.detail for one in await it.services.audit_log.entries(limit=50)]
        assert [(one["accountBefore"], one["account"]) for one in details if "accountBefore" in one] == [(OLD, NEW)]
