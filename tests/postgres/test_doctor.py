"""`osp doctor` runs every check that it can, whatever else happens on the server."""

import psycopg
import pytest

from osprotocol._postgres import doctor
from osprotocol.cli.commands.doctor import check_everything
from osprotocol.cli.session import Session
from tests.patience import PATIENCE_S
from tests.postgres.harness import connect_shared, new_schema
from tests.server.security.world import guarded_by_name, world

pytestmark = pytest.mark.postgres

OF_CLIENT = {"audit", "workers", "runs", "stuck", "requests"}


async def in_use(server):
    """Return the URL and the schema of a database with users, a run and a request."""
    schema = new_schema()
    url = f"{server.url}?schema={schema}"
    async with world(given=connect_shared(url)) as made:
        await made.start("operator", guarded_by_name.name, {"names": ["approver"]})
    return url, schema


async def report(url):
    return {finding.check: finding.message for finding in await check_everything(Session(url))}


def checked(messages):
    return {check for check, message in messages.items() if not message.startswith("not checked")}


async def test_findings_that_only_harm_hide_no_check(server, monkeypatch):
    monkeypatch.setattr(doctor, "_MAX_TRANSACTION_AGE_S", 0)
    url, schema = await in_use(server)
    with psycopg.connect(server.url, autocommit=True) as other:
        other.execute(f"DROP INDEX {schema}.runs_kept")
        other.execute("BEGIN; SELECT pg_current_xact_id()")
        findings = await check_everything(Session(f"{url}&options=-csynchronous_commit%3Doff"))
    assert {finding.check for finding in findings if finding.level == "bad"} == {
        "indexes",
        "durability",
        "transactions",
    }
    assert {finding.check for finding in findings} >= OF_CLIENT


def test_the_application_is_named_before_the_advice_to_end_it(primary, monkeypatch):
    monkeypatch.setattr(doctor, "_MAX_TRANSACTION_AGE_S", 0)
    with psycopg.connect(primary.url, application_name="pg_dump") as backup:
        backup.execute("SELECT pg_current_xact_id()")
        [message] = [finding.message for finding in doctor.examine(primary.url) if finding.check == "transactions"]
    assert "of osp (application 'pg_dump', client 127.0.0.1 port" in message.partition("pg_terminate_backend")[0]


async def test_a_failing_check_hides_no_other(server):
    url, schema = await in_use(server)
    with psycopg.connect(server.url) as owner:
        owner.execute(f"ALTER TABLE {schema}.audit RENAME hash TO gone")
    messages = await report(url)
    assert messages.keys() - checked(messages) == {"audit"}
    assert messages.keys() >= OF_CLIENT


async def test_no_locked_table_makes_the_doctor_wait(server, monkeypatch):
    """If a check reads a table that it does not declare, the server ends the locking session, and that fails here."""
    monkeypatch.setattr(doctor, "_LOCK_TIMEOUT_S", 0.001)
    url, schema = await in_use(server)
    by_table = {}
    with psycopg.connect(server.url, autocommit=True, application_name="repack") as other:
        other.execute(f"SET idle_in_transaction_session_timeout = '{PATIENCE_S}s'")
        for (table,) in other.execute("SELECT tablename FROM pg_tables WHERE schemaname = %s", (schema,)).fetchall():
            with other.transaction():
                other.execute(f"LOCK {schema}.{table}")
                by_table[table] = await report(url)
    assert all("transactions" in checked(messages) for messages in by_table.values())
    assert OF_CLIENT - checked(by_table["audit"]) == {"audit"}
    assert "'repack'" in by_table["audit"]["audit"]
