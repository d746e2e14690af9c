"""Several servers on one database: people, tokens, sessions and live streams are not one server's."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from osprotocol import Context, connect, workflow
from osprotocol._services.accounts import sso
from osprotocol._services.accounts.sso import Account
from osprotocol.errors import NotPermittedError
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.served import Served
from tests.services.opening import services_of

pytestmark = pytest.mark.postgres


@workflow(name="served-elsewhere")
async def asking(ctx: Context, questions: int) -> int:
    """So many questions, one after the other."""
    for number in range(questions):
        await ctx.wait_for_approval(f"{number}?")
    return questions


@pytest.fixture
def url(server: Server) -> str:
    """An empty schema."""
    return f"{server.url}?schema={new_schema()}"


async def test_who_signs_in_at_one_is_known_at_the_other(url: str) -> None:
    """A session, a token and what is taken back count everywhere at once."""
    later = datetime.now(UTC) + timedelta(days=1)
    async with connect(url, worker=False) as here, connect(url, worker=False) as there:
        first, second = services_of(here), services_of(there)
        await first.users.add("ann", ["admin"], by="root")
        session = await first.sessions.open("ann", later)
        token, secret = await second.tokens.add("ann", "ci", ["admin"], by="ann")
        assert (found := await second.sessions.find(session)) is not None
        assert found.user.name == "ann"
        assert await first.tokens.find(secret) is not None
        await first.tokens.revoke(token.id, by="ann")
        assert await second.tokens.find(secret) is None
        await second.users.change("ann", disabled=True, by="root")
        assert await first.sessions.find(session) is None


async def test_a_sign_in_reads_users_under_a_lock(url, monkeypatch):
    held, find = [], sso._find_or_connect
    query = "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()"

    def find_and_count_locks(transaction, *arguments):
        held.extend(transaction.connection.execute(query).rows)
        return find(transaction, *arguments)

    monkeypatch.setattr(sso, "_find_or_connect", find_and_count_locks)
    async with connect(url, worker=False) as client:
        account = Account("https://id.example.org", "a1", "ann@example.org", ())
        await services_of(client).sso.sign_in(account, {"approver": True}, via="sso")
    assert held == [(1,)]


async def test_a_company_account_that_signs_in_at_both_is_one_person(url: str) -> None:
    """Also the first time, at the same moment; another account does not get that name."""
    account = Account("https://id.example.org", "a1", "ann@example.org", ("finance",))
    async with connect(url, worker=False) as here, connect(url, worker=False) as there:
        both = services_of(here), services_of(there)
        found = await asyncio.gather(
            *(services.sso.sign_in(account, {"approver": True}, via="sso") for services in both)
        )
        assert [(user.name, user.roles, user.groups) for user in found] == [
            ("ann@example.org", ("approver",), ("finance",))
        ] * 2
        assert [user.name for user in await both[0].users.all()] == ["ann@example.org"]
        with pytest.raises(NotPermittedError, match="another user has this name"):
            await both[1].sso.sign_in(account._replace(subject="b2"), {"approver": True}, via="sso")


async def test_the_audit_log_is_one_chain(url: str) -> None:
    """Servers that write at the same moment do not break it."""
    async with connect(url, worker=False) as here, connect(url, worker=False) as there:
        both = services_of(here), services_of(there)
        await asyncio.gather(
            *(both[number % 2].audit_log.record("sign-in", f"{number}", "session") for number in range(40))
        )
        assert (await both[0].audit_log.head())[0] == 40
        assert await both[1].audit_log.verify() is None


async def test_a_stream_that_is_cut_at_one_server_continues_at_another(url: str) -> None:
    """A client behind a balancer sees each event once, whichever server it reaches."""
    async with connect(url) as first, connect(url) as second:
        served = await Served(first).open()
        token = await served.token_of("ann")
        async with connect(served.url, token=token.secret) as client:
            run = await client.start(asking, 6)
            seen = []
            async for event in run.events():
                seen.append(event.number)
                if event.type == "request.opened":
                    if len(run.requests) and run.requests[0].prompt == "3?":
                        await served.close()
                        served = await Served(second, port=served.port).open()
                    await run.approve()
            assert seen == list(range(1, len(seen) + 1))
            assert await run.result == 6
        await served.close()
