"""Users and tokens: who may act, and what stops counting at once."""

import asyncio
from datetime import timedelta
from pathlib import Path

import apsw
import pytest

from osprotocol._foundation.ids import Ids
from osprotocol._store.transaction import Transaction
from osprotocol.errors import (
    InvalidNameError,
    InvalidOptionError,
    StoreError,
    TokenNotFoundError,
    UserExistsError,
    UserNotFoundError,
)
from osprotocol.protocol.http import ROLES
from osprotocol.server.auth.permissions import Role
from osprotocol.testing import VirtualClock
from tests.services.opening import ahead, hide_next_commit, opened, refuse_next_commit


def test_the_roles_are_those_of_the_server() -> None:
    """Two rooms name them; they are the same, in the same order."""
    assert tuple(Role) == ROLES


async def test_a_user_is_found_under_every_spelling(tmp_path: Path) -> None:
    """Capitals, spaces around it and Unicode forms do not make another person."""
    async with opened(tmp_path) as services:
        added = await services.users.add("José", ["viewer", "admin", "viewer"], by="root")
        assert added.roles == ("viewer", "admin")
        for spelling in ("José", "JOSÉ", " josé ", "Jose\u0301"):
            assert await services.users.find(spelling) == added
        assert await services.users.find("Jose") is None
        assert await services.users.all() == [added]


@pytest.mark.parametrize("spelling", ["ann", "ANN", "\uff41nn"])
async def test_no_two_users_look_alike(tmp_path: Path, spelling: str) -> None:
    """The second one is refused, and nothing is written."""
    async with opened(tmp_path) as services:
        await services.users.add("Ann", ["viewer"], by="root")
        with pytest.raises(UserExistsError, match="'Ann' already"):
            await services.users.add(spelling, ["admin"], by="root")
        assert [entry.action for entry in await services.audit_log.entries()] == ["user.add"]


@pytest.mark.parametrize("name", ["", " ", " ann", "a\nb", "a\u202eb", "a\udc80", "x" * 129])
async def test_a_name_that_cannot_be_shown_is_refused(tmp_path: Path, name: str) -> None:
    """Empty, invisible, reversed or too long."""
    async with opened(tmp_path) as services:
        with pytest.raises(InvalidNameError):
            await services.users.add(name, ["viewer"], by="root")


@pytest.mark.parametrize("roles", [[], ["root"], ["viewer", "Admins"]])
async def test_a_role_that_is_none_is_refused(tmp_path: Path, roles: list[str]) -> None:
    """So is a person without any."""
    async with opened(tmp_path) as services:
        with pytest.raises(InvalidOptionError, match="roles"):
            await services.users.add("ann", roles, by="root")


async def test_a_user_who_is_not_there_cannot_be_changed(tmp_path: Path) -> None:
    """Nor get a token, a session or a link."""
    async with opened(tmp_path) as services:
        for name in ("nobody", "no\udc80body"):
            with pytest.raises(UserNotFoundError):
                await services.users.change(name, disabled=True, by="root")
            with pytest.raises(UserNotFoundError):
                await services.tokens.add(name, "", ["viewer"], by="root")
            with pytest.raises(UserNotFoundError):
                await services.sessions.open(name, ahead(services))
            with pytest.raises(UserNotFoundError):
                await services.links.create_sign_in(name, ahead(services))
            assert await services.users.find(name) is None
            assert await services.users.password_hash_of(name) is None


async def test_what_is_not_given_stays_as_it_is(tmp_path: Path) -> None:
    """Roles, password and being disabled change each for itself."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], password_hash="h1", by="root")
        assert (await services.users.change("ANN", roles=["admin"], by="root")).roles == ("admin",)
        assert (await services.users.change("ann", disabled=True, by="root")).disabled
        assert (await services.users.change("ann", password_hash="h2", by="root")).disabled
        user = await services.users.change("ann", disabled=False, by="root")
        assert (user.roles, user.disabled, user.has_password) == (("admin",), False, True)
        assert await services.users.password_hash_of("Ann") == "h2"


async def test_no_record_holds_a_password(tmp_path: Path) -> None:
    """Nor its hash: only that there is a new one."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], password_hash="hash-1", by="root")
        await services.users.change("ann", password_hash="hash-2", by="root")
        assert [entry.detail["password"] for entry in await services.audit_log.entries()] == [True, True]
        assert "hash-" not in str(await services.audit_log.entries())


async def test_a_change_that_cannot_be_committed_leaves_neither_person_nor_record(tmp_path: Path) -> None:
    """Both are one transaction."""
    async with opened(tmp_path) as services:
        refuse_next_commit(services.engine)
        with pytest.raises(StoreError):
            await services.users.add("ann", ["viewer"], by="root")
        assert (await services.users.all(), await services.audit_log.entries()) == ([], [])
        await services.users.add("ann", ["viewer"], by="root")


async def test_a_commit_of_unknown_outcome_is_read_back_by_its_record(tmp_path: Path) -> None:
    """No run changed with it; the record tells that it happened."""
    async with opened(tmp_path) as services:
        hide_next_commit(services.engine)
        assert (await services.users.add("ann", ["viewer"], by="root")).name == "ann"
        assert [user.name for user in await services.users.all()] == ["ann"]
        assert await services.audit_log.verify() is None


async def test_what_is_refused_after_it_wrote_takes_that_back(tmp_path: Path) -> None:
    """Others share its commit, and theirs is kept."""
    async with opened(tmp_path) as services:

        def refused(transaction: Transaction) -> None:
            transaction.execute("put_setting", "half", "done")
            transaction.audit("half.done", None, by="ann")
            raise InvalidOptionError("second half", "cannot be done")

        async def try_it() -> None:
            with pytest.raises(InvalidOptionError):
                await services.database.write(refused)

        await asyncio.gather(try_it(), services.settings.set("whole", "done"))
        assert (await services.settings.get("half"), await services.settings.get("whole")) == (None, "done")
        assert await services.audit_log.entries() == []


# --------------------------------------------------------------------------- tokens


async def test_a_token_is_found_by_its_secret_and_by_nothing_else(tmp_path: Path) -> None:
    """Every other text is nobody's, whatever it looks like."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer", "operator"], by="root")
        token, secret = await services.tokens.add("Ann", "ci", ["operator"], workflows=["b", "a"], by="root")
        assert secret.startswith(f"osp_{token.id}_")
        assert len(secret.rpartition("_")[2]) * 5 >= 256
        found = await services.tokens.find(secret)
        assert found is not None
        assert (found.user, found.label, found.roles, found.workflows) == ("ann", "ci", ("operator",), ("a", "b"))
        wrong = secret[:-1] + ("0" if secret[-1] != "0" else "1")
        for text in (wrong, secret + "0", secret.upper(), f"osp_{token.id}_", token.id, "osp", "", "\udc80", "osp_é_é"):
            assert await services.tokens.find(text) is None


async def test_no_secret_is_in_the_database(tmp_path: Path) -> None:
    """Whoever copies the file cannot act with it."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        secrets = [(await services.tokens.add("ann", "", ["viewer"], by="root"))[1].rpartition("_")[2]]
        secrets.append(await services.sessions.open("ann", ahead(services)))
        secrets.append(await services.links.create_sign_in("ann", ahead(services)))
    files = b"".join(path.read_bytes() for path in tmp_path.iterdir())
    assert not [secret for secret in secrets if secret.encode() in files]


def test_secrets_are_not_repeated() -> None:
    """Each has 256 bits of its own."""
    ids = Ids()
    made = {ids.secret() for _ in range(500)}
    assert len(made) == 500
    assert {len(secret) for secret in made} == {52}


async def test_secrets_do_not_come_from_the_engines_ids(tmp_path: Path) -> None:
    """Those are repeatable in tests; two services with the same ids make different secrets."""
    made = set()
    for name in ("one", "two"):
        (tmp_path / name).mkdir()
        async with opened(tmp_path / name) as services:
            services.engine.ids = services.database.ids = Ids(seed=1)
            await services.users.add("ann", ["viewer"], by="root")
            made.add(await services.sessions.open("ann", ahead(services)))
    assert len(made) == 2


@pytest.mark.parametrize("how", ["expires", "revoked", "disabled"])
async def test_a_token_stops_counting(tmp_path: Path, how: str) -> None:
    """When it expires, is revoked, or its person is disabled."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.users.add("ann", ["viewer"], by="root")
        token, secret = await services.tokens.add("ann", "", ["viewer"], expires_at=ahead(services), by="root")
        assert await services.tokens.find(secret) is not None
        if how == "expires":
            await clock.advance(timedelta(days=1))
        elif how == "revoked":
            assert (await services.tokens.revoke(token.id, "root")).revoked_at is not None
        else:
            await services.users.change("ann", disabled=True, by="root")
        assert await services.tokens.find(secret) is None
        assert [one.id for one in await services.tokens.all("ANN")] == [token.id]
        assert await services.tokens.all("bob") == []


async def test_a_role_that_its_person_loses_is_lost_by_the_token_at_once(tmp_path: Path) -> None:
    """And is back when the person has it again."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer", "operator"], by="root")
        _, secret = await services.tokens.add("ann", "", ["viewer", "operator"], by="root")
        for roles in (("viewer",), ("viewer", "operator"), ("admin",)):
            await services.users.change("ann", roles=roles, by="root")
            found = await services.tokens.find(secret)
            assert found is not None
            assert found.roles == tuple(role for role in ("viewer", "operator") if role in roles)


@pytest.mark.parametrize(
    "wrong",
    [
        {"roles": ["admin"]},
        {"label": "x" * 300},
        {"label": "two\nlines"},
        {"workflows": ["no workflow"]},
    ],
)
async def test_a_token_that_makes_no_sense_is_refused(tmp_path: Path, wrong: dict[str, object]) -> None:
    """More than its person may, a label that cannot be shown, a workflow that cannot be."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        options: dict[str, object] = {"label": "", "roles": ["viewer"], **wrong}
        with pytest.raises((InvalidOptionError, InvalidNameError)):
            await services.tokens.add("ann", by="root", **options)  # type: ignore[arg-type]
        assert await services.tokens.all() == []


async def test_a_token_that_is_over_already_is_refused(tmp_path: Path) -> None:
    """Its end is before now."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        with pytest.raises(InvalidOptionError, match="expires_at"):
            await services.tokens.add("ann", "", ["viewer"], expires_at=ahead(services, timedelta(0)), by="root")


async def test_revoking_again_changes_nothing(tmp_path: Path) -> None:
    """One record, and the first instant stays."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.users.add("ann", ["viewer"], by="root")
        token, _ = await services.tokens.add("ann", "", ["viewer"], by="root")
        first = await services.tokens.revoke(token.id, "root")
        await clock.advance(timedelta(hours=1))
        assert await services.tokens.revoke(token.id, "root") == first
        assert [entry.action for entry in await services.audit_log.entries()].count("token.revoke") == 1
        for unknown in ("nothing", "\udc80"):
            with pytest.raises(TokenNotFoundError, match=r"token .* does not exist"):
                await services.tokens.revoke(unknown, "root")


async def test_that_a_token_was_used_is_written_at_most_once_a_minute(tmp_path: Path) -> None:
    """However often it is used."""
    clock = VirtualClock()
    async with opened(tmp_path, clock) as services:
        await services.users.add("ann", ["viewer"], by="root")
        _, secret = await services.tokens.add("ann", "", ["viewer"], by="root")
        writes, seen = [], []
        for seconds in (0, 30, 29, 1, 59, 1):
            await clock.advance(timedelta(seconds=seconds))
            before = services.engine.store.counters.commits
            for _ in range(5):
                assert await services.tokens.find(secret) is not None
            await services.engine.writer.drain()
            writes.append(services.engine.store.counters.commits - before)
            seen.append((await services.tokens.all())[0].used_at)
        assert writes == [1, 0, 0, 1, 0, 1]
        assert seen[0] == seen[2] < seen[3] == seen[4] < seen[5]  # type: ignore[operator]


async def test_the_wire_forms_tell_the_same(tmp_path: Path) -> None:
    """Without any secret."""
    async with opened(tmp_path) as services:
        user = await services.users.add("ann", ["viewer"], password_hash="x", by="root")
        token, _ = await services.tokens.add("ann", "ci", ["viewer"], by="root")
        assert user.to_wire() == {
            "name": "ann",
            "roles": ["viewer"],
            "groups": [],
            "away": None,
            "createdAt": "2026-01-01T00:00:00.000Z",
            "disabled": False,
            "hasPassword": True,
            "account": None,
            "workflows": None,
            "stranded": None,
        }
        assert token.to_wire() == {
            "id": token.id,
            "user": "ann",
            "label": "ci",
            "roles": ["viewer"],
            "workflows": None,
            "createdAt": "2026-01-01T00:00:00.000Z",
            "expiresAt": None,
            "usedAt": None,
            "revokedAt": None,
        }


async def test_the_database_refuses_a_second_identity(tmp_path: Path) -> None:
    """Whatever writes the row."""
    async with opened(tmp_path) as services:
        await services.users.add("ann", ["viewer"], by="root")
        connection = apsw.Connection(str(services.engine.store.path))
        with pytest.raises(apsw.ConstraintError):
            connection.execute("INSERT INTO users (name, identity, roles, created_at) VALUES ('Ann', 'ann', '[]', 0)")
        connection.close()


async def test_the_groups_of_a_user_are_kept_in_order_each_once(tmp_path: Path) -> None:
    """With what they were before in the audit log; other changes leave them as they are."""
    async with opened(tmp_path) as services:
        added = await services.users.add("ann", ["approver"], groups=["ops", "Finance", "finance "], by="root")
        assert added.groups == ("finance", "ops")
        assert (await services.users.change("ann", roles=["viewer"], by="root")).groups == ("finance", "ops")
        assert (await services.users.change("ann", groups=[], by="root")).groups == ()
        assert (await services.audit_log.entries())[0].detail == {
            "user": "ann",
            "groups": [],
            "groupsBefore": ["finance", "ops"],
        }


@pytest.mark.parametrize("name", ["", "@finance", "a\nb", "x" * 129])
async def test_a_group_needs_a_name(tmp_path: Path, name: str) -> None:
    """The @ belongs to the approvers of a request."""
    async with opened(tmp_path) as services:
        with pytest.raises(InvalidNameError, match="group name"):
            await services.users.add("ann", ["approver"], groups=[name], by="root")
        assert await services.users.all() == []
