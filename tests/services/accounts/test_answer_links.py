"""Links with which a person answers one request: for whom they count, and until when."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import timedelta
from pathlib import Path
from urllib.parse import quote

import pytest

from osprotocol import Context, connect, workflow
from osprotocol._services.accounts.sso import Account
from osprotocol._services.services import Services
from osprotocol.errors import InvalidOptionError, RequestNotFoundError, UserNotFoundError
from osprotocol.testing import VirtualClock
from tests.services.opening import DAY, ahead, opened


@workflow(name="books-asking")
async def asking(ctx: Context) -> None:
    await ctx.wait_for_approval("Go?")


async def request_in(path: Path) -> str:
    """The id of an open request in the database that `opened` opens."""
    async with connect(path / "books.db") as client:
        execution = await client.start(asking)
        async for _ in execution.events():
            if execution.requests:
                return execution.requests[0].id
    raise AssertionError("the run asked nothing")


@asynccontextmanager
async def asked(path: Path, clock: VirtualClock | None = None) -> AsyncIterator[tuple[Services, str]]:
    """Services with two approvers, and the id of an open request."""
    request = await request_in(path)
    async with opened(path, clock) as services:
        for name in ("ann", "bob"):
            await services.users.add(name, ["approver"], account=f"{name}@example.org", by="root")
        yield services, request


async def test_a_link_is_for_one_person_and_one_request(tmp_path: Path) -> None:
    """It works again and again, and for nothing else."""
    async with asked(tmp_path) as (services, request):
        code = await services.links.create_answer("ANN", request)
        for _ in range(2):
            found = await services.links.find_answer(code, request)
            assert found is not None
            assert found.user.name == "ann"
        for other in (f"{request}0", request[:-1], ""):
            assert await services.links.find_answer(code, other) is None
        assert quote(code, safe="") == code


async def test_a_link_to_a_request_signs_nobody_in(tmp_path: Path) -> None:
    """Nor does a sign-in link answer a request."""
    async with asked(tmp_path) as (services, request):
        code = await services.links.create_answer("ann", request)
        assert await services.links.redeem_sign_in(code) is None
        assert await services.sessions.find(code) is None
        assert await services.tokens.find(code) is None
        signing_in = await services.links.create_sign_in("ann", ahead(services))
        for one in (request, ""):
            assert await services.links.find_answer(signing_in, one) is None
        assert await services.links.redeem_sign_in(signing_in) is not None


async def test_a_link_is_stored_as_a_hash(tmp_path: Path) -> None:
    """Who reads the database or its audit log cannot use it."""
    async with asked(tmp_path) as (services, request):
        code = await services.links.create_answer("ann", request)
        link = await services.links.find_answer(code, request)
        assert link is not None
        assert code not in repr(services.engine.store.loop_reader.rows("SELECT * FROM links"))
        assert code not in repr(await services.audit_log.entries())
        assert await services.links.find_answer(link.id, request) is None
        newest = (await services.audit_log.entries(limit=1))[0]
        assert (newest.action, newest.run_id) == ("link.add", request.rpartition("-")[0])
        assert newest.detail == {"user": "ann", "request": request, "link": link.id}


@pytest.mark.parametrize(
    "how", ["expired", "disabled", "new password", "new roles", "another account", "roles of the company"]
)
async def test_a_link_ends(tmp_path: Path, how: str) -> None:
    """After 7 days, and with a change of who the person is here. Links of others stay."""
    clock = VirtualClock()
    async with asked(tmp_path, clock) as (services, request):
        code = await services.links.create_answer("ann", request)
        await clock.advance(7 * DAY - timedelta(seconds=1))
        others = await services.links.create_answer("bob", request)
        assert await services.links.find_answer(code, request) is not None
        match how:
            case "expired":
                await clock.advance(timedelta(seconds=1))
            case "disabled":
                await services.users.change("ann", disabled=True, by="root")
                await services.users.change("ann", disabled=False, by="root")
            case "new password":
                await services.users.change("ann", password_hash="new", by="root")
            case "new roles":
                await services.users.change("ann", roles=["approver", "admin"], by="root")
            case "another account":
                await services.users.change("ann", account="ann@example.com", by="root")
            case _:
                account = Account("https://id.example.org", "1", "ann@example.org", ())
                await services.sso.sign_in(account, {"operator": True}, via="sso")
        assert await services.links.find_answer(code, request) is None
        assert await services.links.find_answer(others, request) is not None


async def test_a_link_stays_when_nothing_changes(tmp_path: Path) -> None:
    """The same roles, a new group, an absence."""
    async with asked(tmp_path) as (services, request):
        code, signing_in = (
            await services.links.create_answer("ann", request),
            await services.links.create_sign_in("ann", ahead(services)),
        )
        await services.users.change("ann", roles=["approver"], groups=["finance"], by="root")
        await services.users.set_away("ann", ahead(services), "bob", by="ann")
        assert await services.links.find_answer(code, request) is not None
        await services.users.change("ann", roles=["viewer"], by="root")
        assert await services.links.redeem_sign_in(signing_in) is not None


async def test_nobody_gets_a_link_that_leads_nowhere(tmp_path: Path) -> None:
    """For a person or a request that does not exist, or a person who is disabled."""
    async with asked(tmp_path) as (services, request):
        with pytest.raises(UserNotFoundError):
            await services.links.create_answer("zed", request)
        for other in (f"{request}0", ""):
            with pytest.raises(RequestNotFoundError):
                await services.links.create_answer("ann", other)
        await services.users.change("ann", disabled=True, by="root")
        with pytest.raises(InvalidOptionError, match="ann is disabled"):
            await services.links.create_answer("ann", request)


async def test_old_links_are_removed_with_the_next_one(tmp_path: Path) -> None:
    """So that the table does not grow."""
    clock = VirtualClock()
    async with asked(tmp_path, clock) as (services, request):
        for _ in range(3):
            await services.links.create_answer("ann", request)
            await clock.advance(8 * DAY)
        assert services.engine.store.loop_reader.rows("SELECT count(*) FROM links") == [(1,)]
