"""``osp migrate --grant`` in a database whose new functions are not executable by everybody."""

import asyncio
from collections.abc import Iterator
from dataclasses import dataclass

import psycopg
import pytest

from osprotocol import Context, connect, workflow
from osprotocol._postgres import migrations
from tests.patience import PATIENCE_S
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.releases.programs.scenario import until

pytestmark = pytest.mark.postgres


@workflow(name="grants.publish")
async def publish(ctx: Context) -> bool:
    return (await ctx.wait_for_approval("Publish?")).approved


@dataclass(frozen=True)
class Schema:
    """A schema whose owner is no superuser, and another role for its workers."""

    name: str
    superuser: psycopg.Connection
    owner_url: str
    worker_url: str
    worker: str

    def denied_functions(self) -> list[str]:
        denied = """SELECT proname FROM pg_proc WHERE pronamespace = %s::regnamespace
            AND NOT has_function_privilege(%s, oid, 'EXECUTE')"""
        return [name for (name,) in self.superuser.execute(denied, (self.name, self.worker))]


@pytest.fixture
def schema(server: Server) -> Iterator[Schema]:
    name = new_schema()
    owner, worker = f"owner_{name}", f"worker_{name}"
    url = f"{server.url}?schema={name}"
    with psycopg.connect(server.url, autocommit=True) as superuser:
        superuser.execute(f"CREATE ROLE {owner} LOGIN; CREATE ROLE {worker} LOGIN")
        superuser.execute(f"CREATE SCHEMA {name} AUTHORIZATION {owner}")
        superuser.execute(f"ALTER DEFAULT PRIVILEGES FOR ROLE {owner} REVOKE EXECUTE ON FUNCTIONS FROM PUBLIC")
        yield Schema(name, superuser, url.replace("osp@", f"{owner}@"), url.replace("osp@", f"{worker}@"), worker)


def test_a_role_may_execute_every_function(schema: Schema) -> None:
    migrations.migrate_and_grant(schema.owner_url, [schema.worker])
    assert schema.denied_functions() == []


async def test_a_role_executes_a_run_that_waits_for_an_approval(schema: Schema) -> None:
    migrations.migrate_and_grant(schema.owner_url, [schema.worker])
    async with asyncio.timeout(PATIENCE_S), connect(schema.worker_url):
        run = await until(await publish.start(), lambda run: run.requests or run.status.is_final)
        await run.approve()
        assert await run.result is True


def test_a_role_gets_the_functions_of_later_migrations(schema: Schema, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as older:
        older.setattr(migrations, "SCHEMA_VERSION", 1)
        migrations.migrate_and_grant(schema.owner_url, [schema.worker])
    migrations.migrate_and_grant(schema.owner_url, [])
    assert schema.denied_functions() == []


def test_an_upgrade_grants_the_table_of_checkpoints(schema: Schema, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as older:
        older.setattr(migrations, "SCHEMA_VERSION", 22)
        migrations.migrate_and_grant(schema.owner_url, [schema.worker])
    migrations.migrate_and_grant(schema.owner_url, [])
    for right in ("SELECT", "INSERT", "UPDATE", "DELETE"):
        question = schema.worker, f"{schema.name}.checkpoints", right
        assert schema.superuser.execute("SELECT has_table_privilege(%s, %s, %s)", question).fetchall() == [(True,)]


def test_an_upgrade_adds_the_functions_that_a_release_did_not_grant(
    schema: Schema, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as older:
        older.setattr(migrations, "SCHEMA_VERSION", 19)
        migrations.migrate_and_grant(schema.owner_url, [schema.worker])
    schema.superuser.execute(f"REVOKE EXECUTE ON ALL FUNCTIONS IN SCHEMA {schema.name} FROM {schema.worker}")
    migrations.migrate_and_grant(schema.owner_url, [])
    assert schema.denied_functions() == []


def test_a_restricted_function_of_another_owner_is_left_alone(schema: Schema) -> None:
    """An extension in the same schema has such functions, and the schema's owner cannot grant them."""
    migrations.migrate_and_grant(schema.owner_url, [])
    schema.superuser.execute(f"CREATE FUNCTION {schema.name}.reset_statistics() RETURNS int RETURN 1")
    schema.superuser.execute(f"REVOKE EXECUTE ON FUNCTION {schema.name}.reset_statistics FROM PUBLIC")
    migrations.migrate_and_grant(schema.owner_url, [schema.worker])
    assert schema.denied_functions() == ["reset_statistics"]
