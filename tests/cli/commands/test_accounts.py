"""People, tokens and the audit log from the terminal."""

import asyncio
import io
import sqlite3
from pathlib import Path

import pytest

from osprotocol.engine import operating_system_user
from osprotocol.server.auth.passwords import verify_password
from tests.cli.conftest import Osp
from tests.services.opening import open_services

pytestmark = pytest.mark.slow

DATABASE = Path(".osp", "runs.db")


def test_a_person_is_added_listed_changed_and_disabled(osp: Osp) -> None:
    """The first one makes the database; the record says who did it."""
    assert osp("user", "add", "ann", "--role", "approver", "--role", "viewer").out == "ann is viewer, approver\n"
    assert osp("user", "add", "bob").out == "bob is viewer\n"
    assert osp("user", "change", "ANN", "--role", "admin").out == "ann is admin\n"
    assert osp("user", "disable", "bob").out == "bob is disabled\n"
    listed = osp("user", "list", "--json").lines
    assert [(one["name"], one["roles"], one["disabled"]) for one in listed] == [
        ("ann", ["admin"], False),
        ("bob", ["viewer"], True),
    ]
    assert osp("user", "change", "bob", "--enable").code == 0
    assert not osp("user", "list", "--json").lines[1]["disabled"]
    records = osp("audit", "list", "--json").lines
    assert [one["action"] for one in records] == ["user.add", "user.add", *["user.change"] * 3]
    assert {(one["by"], one["via"]) for one in records} == {(operating_system_user(), "local")}


def test_the_address_of_a_link_may_have_a_path(osp: Osp) -> None:
    osp("user", "add", "ann")
    link = osp("user", "link", "ann", "--address", "https://example.com/tools/ops/", "--json").json["link"]
    assert link.startswith("https://example.com/tools/ops/sign-in?code=")


def test_a_link_signs_a_person_in_once(osp: Osp) -> None:
    """It leads to the address that the person's browser uses, and is good for that person."""
    osp("user", "add", "ann")
    link = osp("user", "link", "ann", "--address", "https://runs.example.org/", "--json").json["link"]
    address, _, code = link.partition("/sign-in?code=")
    assert address == "https://runs.example.org"

    async def used() -> list[str | None]:
        services = await open_services(DATABASE)
        try:
            return [
                user.name if user else None
                for user in [await services.links.redeem_sign_in(code), await services.links.redeem_sign_in(code)]
            ]
        finally:
            await services.engine.close()

    assert asyncio.run(used()) == ["ann", None]
    assert osp("user", "link", "bob").code == 4


def test_a_password_comes_from_standard_input(osp: Osp, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its hash is kept; it is no argument, which others would see in the list of processes."""
    monkeypatch.setattr("sys.stdin", io.StringIO("correct horse battery\nsecond line\n"))
    said = osp("user", "add", "ann", "--password-stdin", "--json")
    assert said.json["hasPassword"]

    async def kept() -> str | None:
        services = await open_services(DATABASE)
        try:
            return await services.users.password_hash_of("ann")
        finally:
            await services.engine.close()

    stored = asyncio.run(kept())
    assert verify_password("correct horse battery", stored)
    assert not verify_password("correct horse battery\n", stored)


@pytest.mark.parametrize("typed", ["", "\n", "short\n", "x" * 2_000])
def test_a_password_that_is_none_is_refused(osp: Osp, monkeypatch: pytest.MonkeyPatch, typed: str) -> None:
    """Nobody is added."""
    osp("user", "add", "bob")
    monkeypatch.setattr("sys.stdin", io.StringIO(typed))
    assert osp("user", "add", "ann", "--password-stdin").code == 2
    assert [one["name"] for one in osp("user", "list", "--json").lines] == ["bob"]


def test_a_token_is_printed_once(osp: Osp) -> None:
    """Alone on standard output, so that a script can take it; the list does not have it."""
    osp("user", "add", "ann", "--role", "viewer", "--role", "operator")
    made = osp("token", "create", "--user", "ann", "--label", "ci", "--expires", "30d", "--workflow", "echo")
    secret = made.out.strip()
    assert secret.startswith("osp_")
    assert made.err == "acts for ann as viewer, operator; save it now, it cannot be shown again\n"
    listed = osp("token", "list", "--json")
    assert secret.rpartition("_")[2] not in listed.out
    [token] = listed.lines
    assert (token["user"], token["label"], token["workflows"]) == ("ann", "ci", ["echo"])
    assert token["expiresAt"] is not None
    assert secret.split("_")[1] == token["id"]
    assert osp("token", "revoke", token["id"]).out == f"{token['id']} is revoked\n"
    assert osp("token", "list", "--json").lines[0]["revokedAt"] is not None
    assert "revoked" in osp("token", "list").out
    assert osp("token", "create", "--user", "ann", "--role", "viewer", "--json").json["token"].startswith("osp_")
    assert len(osp("token", "list", "--user", "ANN", "--json").lines) == 2


@pytest.mark.parametrize(
    ("words", "code", "told"),
    [
        (["user", "change", "zed", "--role", "admin"], 4, "user 'zed' does not exist"),
        (["user", "disable", "zed"], 4, "user 'zed' does not exist"),
        (["user", "change", "ann"], 2, "nothing to change"),
        (["user", "add", "ann"], 5, "already"),
        (["user", "add", "bob", "--role", "king"], 2, "roles are viewer, operator, approver, admin"),
        (["user", "add", "b\u202eob"], 2, "user name"),
        (["token", "create", "--user", "zed"], 4, "user 'zed' does not exist"),
        (["token", "create", "--user", "ann", "--role", "admin"], 2, "ann does not have the role admin"),
        (["token", "create", "--user", "ann", "--expires", "soon"], 2, "is not a duration"),
        (["token", "revoke", "nothing"], 4, "token 'nothing' does not exist"),
        (["audit", "verify", "--head", "7"], 2, "must have the form NUMBER:HASH"),
        (["user", "list", "--db", "http://localhost:1"], 2, "this command needs its database"),
        (["audit", "list", "--db", "none.db"], 4, "no database"),
    ],
)
def test_what_makes_no_sense_is_refused(osp: Osp, words: list[str], code: int, told: str) -> None:
    """One line, and the exit code that fits."""
    osp("user", "add", "ann")
    said = osp(*words)
    assert said.code == code
    assert told in said.err
    assert len(said.err.splitlines()) == 1


def test_the_log_tells_what_was_done_to_a_run(osp: Osp, waiting: str) -> None:
    """By run and by person, oldest first."""
    osp("approve", waiting, "--by", "ann")
    [record] = osp("audit", "list", "--run", waiting, "--json").lines
    assert (record["action"], record["by"], record["via"], record["runId"]) == (
        "request.vote",
        "ann",
        "local",
        waiting,
    )
    assert osp("audit", "list", "--by", "bob", "--json").lines == []
    assert "request.vote" in osp("audit", "list", "--limit", "1").out


def test_the_log_is_verified(osp: Osp) -> None:
    """Against a head that was noted, too."""
    osp("user", "add", "ann")
    osp("user", "add", "bob")
    head = osp("audit", "head").out.strip()
    assert head.startswith("2:")
    said = osp("audit", "verify", "--head", head)
    assert (said.code, said.out) == (0, f"2 records, none changed; head {head}\n")
    with sqlite3.connect(DATABASE) as connection:
        connection.execute("DROP TRIGGER audit_keeps")
        connection.execute("DELETE FROM audit WHERE id = 2")
    connection.close()
    assert osp("audit", "verify").code == 0
    said = osp("audit", "verify", "--head", head)
    assert said.code == 1
    assert said.out == "record 2 is missing, the last one is 1: the log was cut off, or it is another log\n"
    assert osp("audit", "verify", "--head", head, "--json").json["broken"] == 2
    said = osp("audit", "verify", "--head", f"1:{'0' * 64}")
    assert (said.code, said.out) == (1, "record 1 was changed or removed\n")


def test_a_group_without_a_command_shows_its_commands(osp: Osp) -> None:
    """As `osp` itself does."""
    for group in ("user", "token", "audit"):
        said = osp(group)
        assert said.code == 2
        assert "list" in said.err


def test_a_team_is_asked_and_a_deputy_answers(osp: Osp) -> None:
    """Groups and absences of the users in the database count in the terminal too."""
    assert osp("user", "add", "ann", "--role", "approver", "--group", "finance").out == "ann is approver, in finance\n"
    osp("user", "add", "bob", "--role", "approver")
    assert osp("user", "change", "ann", "--no-groups").out == "ann is approver\n"
    assert osp("user", "change", "ann").code == 2
    assert osp("away", "--by", "ann").code == 2
    away = osp("away", "--by", "ann", "--deputy", "bob", "--until", "2099-01-07T00:00Z")
    assert away.out == "bob answers for ann until 2099-01-07T00:00:00.000Z\n"
    assert osp("away", "--by", "ann", "--back").out == "ann is back\n"
    assert osp("away", "--by", "cy", "--deputy", "bob", "--until", "14d").code == 4
    assert "your name on this machine, is not a user; add --by NAME" in osp("away", "--back").err
    assert "in the future" in osp("away", "--by", "ann", "--deputy", "bob", "--until", "2020-01-07").err


def test_a_user_is_limited_to_workflows_and_the_limit_is_lifted(osp: Osp) -> None:
    """Other changes leave the limit as it is."""
    assert (
        osp("user", "add", "ann", "--workflow", "pay", "--workflow", "hire").out
        == "ann is viewer, limited to hire, pay\n"
    )
    assert osp("user", "change", "ann", "--role", "approver", "--json").json["workflows"] == ["hire", "pay"]
    assert osp("user", "change", "ann", "--workflow", "pay", "--json").json["workflows"] == ["pay"]
    assert osp("user", "list").out.endswith("\tpay\n")
    assert "contradict" in osp("user", "change", "ann", "--workflow", "pay", "--all-workflows").err
    assert osp("user", "change", "ann", "--all-workflows", "--json").json["workflows"] is None
