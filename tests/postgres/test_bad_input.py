"""What is wrong with a server, a URL or a role is told in one line that says what to do."""

import json
import re
import time

import psycopg
import pytest
from sqlalchemy import make_url

from osprotocol import connect
from osprotocol._foundation.clock import SystemClock
from osprotocol._postgres import doctor, migrations
from osprotocol._postgres.connections import connection
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.store import PostgresStore
from osprotocol.cli import main
from osprotocol.errors import InvalidOptionError, SchemaTooNewError
from tests.postgres.harness import new_schema
from tests.postgres.server import Server, free_port
from tests.postgres.stores import refusal, sql, stores

pytestmark = pytest.mark.postgres


def findings(url: str) -> dict[str, tuple[str, str]]:
    return {one.check: (one.level, one.message) for one in doctor.examine(url)}


def test_a_server_that_is_not_there() -> None:
    """The line names it without the password."""
    line = refusal(f"postgresql://ann:secret@127.0.0.1:{free_port()}/orders")
    assert "Connection refused" in line
    assert "is PostgreSQL running there" in line
    assert "secret" not in line


def test_a_database_and_a_role_that_are_not_there(server: Server) -> None:
    """Each is named."""
    assert 'database "none" does not exist' in refusal(server.url.replace("/postgres", "/none"))
    assert 'role "nobody" does not exist' in refusal(server.url.replace("osp@", "nobody@"))


def test_a_url_with_a_mistake(server: Server) -> None:
    """It is named, wherever it is; the URL that notifications come by is tried too."""
    assert re.search(
        r'invalid URI query parameter: "sslmod".*; correct the URL', refusal(f"{server.url}?sslmod=require")
    )
    line = refusal(f"{server.url}?schema={new_schema()}&listen=postgresql://osp@127.0.0.1:{free_port()}/postgres")
    assert "Connection refused" in line


def test_a_wrong_password(server: Server) -> None:
    """It says where passwords come from."""
    with server.asking_for_passwords():
        sql(server, "CREATE ROLE guarded LOGIN PASSWORD 'right'")
        line = refusal(server.url.replace("osp@", "guarded:wrong@"))
    assert "password authentication failed" in line
    assert "PGPASSWORD" in line


def test_a_schema_name_that_would_need_quotes() -> None:
    """It is refused before anything is asked."""
    with pytest.raises(InvalidOptionError, match=r"schema name .* is not valid"):
        connect("postgresql://h/db?schema=Mine-1")


def test_an_older_server(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """The version that is needed is named."""
    monkeypatch.setattr(connection, "_MIN_SERVER_VERSION", 99)
    assert "upgrade to 99 or newer" in refusal(server.url)


def test_a_role_without_rights_works_once_it_was_prepared(server: Server, capsys: pytest.CaptureFixture[str]) -> None:
    """Until then it is told the command; afterwards it needs no right to change the schema."""
    schema = new_schema()
    sql(server, f"CREATE ROLE worker_{schema} LOGIN")
    url = f"{server.url}?schema={schema}".replace("osp@", f"worker_{schema}@")
    assert f"osp migrate --grant worker_{schema}" in refusal(url)
    with pytest.raises(SystemExit):
        main(["migrate", "--db", f"{server.url}?schema={schema}", "--grant", f"worker_{schema}", "--json"])
    assert json.loads(capsys.readouterr().out)["schemaVersion"] >= 1
    with stores(url, 1) as [store]:
        assert store.loop_reader.rows("SELECT count(*) FROM runs") == [(0,)]


def test_a_role_keeps_its_rights_when_the_schema_is_upgraded(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """Also in tables that are new, into which triggers write what it stores."""
    url, role = f"{server.url}?schema={(schema := new_schema())}", f"worker_{schema}"
    sql(server, f"CREATE ROLE {role} LOGIN")
    with monkeypatch.context() as older:
        older.setattr(migrations, "SCHEMA_VERSION", 1)
        migrations.migrate_and_grant(url, [role])
    migrations.migrate_and_grant(url, [])
    told = f"SELECT has_table_privilege('{role}', '{schema}.labels', 'INSERT')"
    with stores(url, 1) as [store]:
        assert store.loop_reader.rows(told) == [(True,)]


def test_a_role_that_lacks_rights(server: Server) -> None:
    """It is told what it lacks, and the command that grants it."""
    schema = new_schema()
    with stores(f"{server.url}?schema={schema}", 1):
        sql(server, f"CREATE ROLE bare_{schema} LOGIN", f"GRANT USAGE ON SCHEMA {schema} TO bare_{schema}")
    line = refusal(f"{server.url}?schema={schema}".replace("osp@", f"bare_{schema}@"))
    assert "permission denied for table migrations" in line
    assert "osp migrate --grant" in line


def test_a_schema_of_another_program(server: Server) -> None:
    """It is left alone."""
    schema = new_schema()
    sql(server, f"CREATE SCHEMA {schema}", f"CREATE TABLE {schema}.orders (id int)")
    assert "tables of another program" in refusal(f"{server.url}?schema={schema}")


def test_a_newer_schema(server: Server) -> None:
    """One that this version can still work with is used; another one is refused."""
    url = f"{server.url}?schema={(schema := new_schema())}"
    with stores(url, 1):
        sql(server, f"INSERT INTO {schema}.migrations (version, oldest) VALUES (98, 1)")
    with stores(url, 1):
        sql(server, f"INSERT INTO {schema}.migrations (version, oldest) VALUES (99, 99)")
    with pytest.raises(SchemaTooNewError):
        PostgresStore(parse_address(url), SystemClock())


def test_a_database_of_another_encoding(server: Server) -> None:
    """It could not keep every text."""
    sql(server, "CREATE DATABASE ascii ENCODING 'SQL_ASCII' TEMPLATE template0 LOCALE 'C'")
    assert "create it with ENCODING 'UTF8'" in refusal(server.url.replace("/postgres", "/ascii"))


def test_the_doctor_says_why_a_server_cannot_be_used(capsys: pytest.CaptureFixture[str]) -> None:
    """One line of the table, and exit code 1."""
    with pytest.raises(SystemExit) as ended:
        main(["doctor", "--db", f"postgresql://osp@127.0.0.1:{free_port()}/postgres"])
    assert ended.value.code == 1
    line, *more = capsys.readouterr().out.splitlines()
    assert more == []
    assert line.startswith("bad  server")
    assert "is PostgreSQL running there" in line


def test_the_doctor_names_settings_that_lose_results(server: Server) -> None:
    """They stop no start."""
    url = f"{server.url}?schema={new_schema()}"
    assert findings(url)["durability"][0] == "good"
    level, message = findings(f"{url}&options=-csynchronous_commit%3Doff")["durability"]
    assert (level, "synchronous_commit is off" in message) == ("bad", True)


def test_the_doctor_names_a_transaction_that_holds_vacuum_back(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    """With the process, and with what ends it."""
    monkeypatch.setattr(doctor, "_MAX_TRANSACTION_AGE_S", 0)
    url = f"{server.url}?schema={new_schema()}"
    with psycopg.connect(server.url) as idle:
        idle.execute("SELECT pg_current_xact_id()")
        time.sleep(0.01)
        level, message = findings(url)["transactions"]
        assert (level, f"pg_terminate_backend({idle.info.backend_pid})" in message) == ("bad", True)


async def test_a_url_object_of_sqlalchemy_brings_its_password(server: Server) -> None:
    """Its text does not, and the error says so."""
    with server.asking_for_passwords():
        sql(server, "CREATE ROLE alchemist LOGIN SUPERUSER PASSWORD 'p@ss /w?rd%'")
        url = make_url(f"{server.url}?schema={new_schema()}&ssl=prefer&prepared_statement_cache_size=0")
        url = url.set(drivername="postgresql+asyncpg", username="alchemist", password="p@ss /w?rd%")
        async with connect(url, worker=False) as client:
            assert not (await client.runs()).items
        assert "pass the URL itself" in refusal(str(url))
