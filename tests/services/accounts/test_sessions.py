"""Sessions, sign-in links, replies and settings."""

import asyncio
from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import connect
from osprotocol._services.idempotency import StoredResponse
from osprotocol._sqlite.store import SqliteStore
from osprotocol.errors import InvalidOptionError, StoreError
from osprotocol.testing import VirtualClock
from tests.services.opening import ahead, opened, refuse_next_commit, services_of


async def test_a_session_is_found_by_its_secret(tmp_path: Path) -> None:
    """With its person as that is now, and a hash as its name."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        secret = await services.sessions.open("ANN", ahead(services))
        await services.users.change("ann", roles=["admin"], by="root")
        found = await services.sessions.find(secret)
        assert found is not None
        assert (found.user.name, found.user.roles, found.expires_at) == ("ann", ("admin",), ahead(services))
        assert secret not in repr(found)
        assert await services.sessions.find(found.hash) is None
        assert await services.sessions.find("\udc80") is None


@pytest.mark.parametrize("how", ["expired", "closed", "disabled", "new password"])
async def test_a_session_ends(tmp_path: Path, how: str) -> None:
    """By time, by sign-out, and with what makes it unsafe."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.users.add("ann", ["viewer"], by="root")
        await services.users.add("bob", ["viewer"], by="root")
        secret, others = (
            await services.sessions.open("ann", ahead(services)),
            await services.sessions.open("bob", ahead(services, timedelta(days=2))),
        )
        found = await services.sessions.find(secret)
        assert found is not None
        match how:
            case "expired":
                await clock.advance(timedelta(days=1))
            case "closed":
                await services.sessions.close(found.hash)
            case "disabled":
                await services.users.change("ann", disabled=True, by="root")
            case _:
                await services.users.change("ann", password_hash="new", by="root")
        assert await services.sessions.find(secret) is None
        assert await services.sessions.find(others) is not None
        if how == "disabled":
            await services.users.change("ann", disabled=False, by="root")
            assert await services.sessions.find(secret) is None


async def test_a_role_changes_without_signing_out(tmp_path: Path) -> None:
    """It takes effect at once, in the same session."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["admin"], by="root")
        secret = await services.sessions.open("ann", ahead(services))
        await services.users.change("ann", roles=["viewer"], by="root")
        found = await services.sessions.find(secret)
        assert found is not None
        assert found.user.roles == ("viewer",)


async def test_that_a_session_is_in_use_is_written_at_most_once_a_minute(tmp_path: Path) -> None:
    """So that reading pages costs no commits."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.users.add("ann", ["viewer"], by="root")
        secret = await services.sessions.open("ann", ahead(services))
        found = await services.sessions.find(secret)
        assert found is not None
        for seconds, written in ((59, 0), (1, 1), (59, 0), (1, 1)):
            await clock.advance(timedelta(seconds=seconds))
            before = services.engine.store.counters.commits
            for _ in range(3):
                await services.sessions.touch(found.hash)
            assert services.engine.store.counters.commits - before == written
        again = await services.sessions.find(secret)
        assert again is not None
        assert again.seen_at - found.seen_at == timedelta(minutes=2)
        await services.sessions.touch("unknown")


async def test_sessions_that_expired_are_removed(tmp_path: Path) -> None:
    """With the next sign-in."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.users.add("ann", ["viewer"], by="root")
        for _ in range(3):
            await services.sessions.open("ann", ahead(services))
            await services.links.create_sign_in("ann", ahead(services))
            await clock.advance(timedelta(days=2))
        assert services.engine.store.loop_reader.rows("SELECT count(*) FROM sessions") == [(1,)]
        assert services.engine.store.loop_reader.rows("SELECT count(*) FROM links") == [(1,)]


# ---------------------------------------------------------------------------- links


async def test_a_link_works_once(tmp_path: Path) -> None:
    """Also when two use it at the same moment."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        secret = await services.links.create_sign_in("ann", ahead(services), by="root")
        used = await asyncio.gather(services.links.redeem_sign_in(secret), services.links.redeem_sign_in(secret))
        assert sorted(user.name for user in used if user is not None) == ["ann"]
        assert await services.links.redeem_sign_in(secret) is None
        newest = (await services.audit_log.entries(limit=1))[0]
        assert (newest.action, newest.by, newest.detail) == ("link.add", "root", {"user": "ann"})


@pytest.mark.parametrize("how", ["expired", "disabled", "new password", "unknown", "odd"])
async def test_a_link_that_does_not_count_signs_nobody_in(tmp_path: Path, how: str) -> None:
    """And costs no commit."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.users.add("ann", ["viewer"], by="root")
        secret = await services.links.create_sign_in("ann", ahead(services))
        if how == "expired":
            await clock.advance(timedelta(days=1))
        elif how == "disabled":
            await services.users.change("ann", disabled=True, by="root")
        elif how == "new password":
            await services.users.change("ann", password_hash="x", by="root")
        else:
            secret = "0" * 52 if how == "unknown" else "\udc80"
        before = services.engine.store.counters.commits
        assert await services.links.redeem_sign_in(secret) is None
        assert services.engine.store.counters.commits == before


async def test_a_disabled_person_cannot_sign_in(tmp_path: Path) -> None:
    """No session and no link is made."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        await services.users.change("ann", disabled=True, by="root")
        with pytest.raises(InvalidOptionError, match="disabled"):
            await services.sessions.open("ann", ahead(services))
        with pytest.raises(InvalidOptionError, match="disabled"):
            await services.links.create_sign_in("ann", ahead(services))


async def test_a_sign_in_that_cannot_be_committed_did_not_happen(tmp_path: Path) -> None:
    """Nobody is signed in, and trying again works."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        secret = await services.links.create_sign_in("ann", ahead(services))
        refuse_next_commit(services.engine)
        with pytest.raises(StoreError):
            await services.links.redeem_sign_in(secret)
        assert await services.links.redeem_sign_in(secret) is not None


# ------------------------------------------------------------------ replies, settings


async def test_an_answer_is_kept_for_a_day(tmp_path: Path) -> None:
    """Then the key may be used again."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.idempotency.store_response("k", "d", 201, "{}")
        assert await services.idempotency.find_response("k") == StoredResponse("d", None, 201, "{}")
        await clock.advance(timedelta(hours=23))
        assert await services.idempotency.find_response("k") is not None
        await clock.advance(timedelta(hours=1))
        assert await services.idempotency.find_response("k") is None
        await services.idempotency.store_response("other", "d", 200, "x")
        assert services.engine.store.loop_reader.rows("SELECT key FROM replies") == [("other",)]


async def test_an_answer_does_not_replace_another_requests(tmp_path: Path) -> None:
    """The key belongs to the request that came first."""
    async with opened(tmp_path) as services:
        await services.idempotency.store_response("k", "d1", 201, "first")
        await services.idempotency.store_response("k", "d2", 500, "second")
        assert await services.idempotency.find_response("k") == StoredResponse("d1", None, 201, "first")


async def test_a_setting_is_kept(tmp_path: Path) -> None:
    """In the file; a first value can be left to whoever is first."""
    async with opened(tmp_path) as services:
        assert await services.settings.get("key") is None
        assert await services.settings.set("key", "one", only_new=True) == "one"
        assert await services.settings.set("key", "two", only_new=True) == "one"
        assert await services.settings.set("key", "three") == "three"
    async with opened(tmp_path) as services:
        assert await services.settings.get("key") == "three"


async def test_services_share_the_database_of_an_engine(tmp_path: Path) -> None:
    """Which other clients open as well."""
    async with connect(tmp_path / "runs.db", durability="off") as client:
        services = services_of(client)
        await services.users.add("ann", ["viewer"], by="root")
        assert (await client.runs()).items == ()
    async with connect(tmp_path / "runs.db", worker=False) as client:
        assert [user.name for user in await services_of(client).users.all()] == ["ann"]


async def test_a_store_elsewhere_holds_up_no_event_loop(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its answers come from threads, for each question that the services ask."""
    async with opened(tmp_path) as services:
        monkeypatch.setattr(SqliteStore, "is_local", False)
        readers = services.engine.readers
        before = readers.finished_count
        log = services.audit_log
        assert (await services.users.all(), await log.entries(), await log.head()) == ([], [], (0, ""))
        assert readers.finished_count - before == 3
