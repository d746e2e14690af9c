"""What people and their tools see of runs in SQL."""

import re
from datetime import timedelta
from pathlib import Path

import psycopg
import pytest

from osprotocol import Context, RunOptions, step, workflow
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._postgres import migrations
from osprotocol.connect import connect_hooked
from tests.postgres.harness import new_schema
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres

ENGINES = Path(__file__).parents[2] / "docs" / "engines.md"


@step(title="price of {item}")
async def price_of(item: str) -> dict[str, object]:
    if item == "nothing":
        raise ValueError(item)
    return {"item": item, "price": 5}


@workflow(name="sql-order", title="Order {item}")
async def order(ctx: Context, item: str) -> dict[str, object]:
    """A step, and an approval for what has a price."""
    found = await ctx.step(price_of, item)
    approval = await ctx.wait_for_approval("Buy?", payload=found)
    return {**found, "by": approval.approved_by}


async def test_views_show_instants_and_json(server: Server) -> None:
    """One can look into inputs and results, and count with times."""
    schema = new_schema()
    async with connect_hooked(f"{server.url}?schema={schema}", linger_ms=0) as client:
        options = RunOptions(labels={"shop": "x"}, inherited_labels=["shop"])
        run = await client.create_run(order.with_options(options), "tea").start()
        async for event in run.events():
            if event.type == "request.opened":
                break
        await run.approve(by="ann")
        await run.result
        failed = await client.create_run(order, "nothing").start()
        await failed.wait()
    with psycopg.connect(server.url, options=f"-csearch_path={schema}") as reader:
        found = reader.execute(
            "SELECT labels::text, title, input ->> 'item', result ->> 'by', started_at >= created_at, "
            "ended_at - created_at FROM runs_view WHERE status = 'completed'"
        ).fetchone()
        assert found is not None
        assert found[:5] == ('{"shop": "x"}', "Order tea", "tea", "ann", True)
        assert timedelta() < found[5] < timedelta(minutes=5)
        steps = "SELECT run_id, title, status, result ->> 'price', error ->> 'type' FROM steps_view ORDER BY ended_at"
        assert reader.execute(steps).fetchall() == [
            (run.id, "price of tea", "completed", "5", None),
            (failed.id, "price of nothing", "failed", None, "ValueError"),
        ]
        asked = "SELECT run_id, kind, status, payload ->> 'item', closed_at >= opened_at FROM requests_view"
        assert reader.execute(asked).fetchall() == [(run.id, "approval", "approved", "tea", True)]
        # What the documents show works as it stands there.
        queries = re.findall(r"```sql\n(.*?)```", ENGINES.read_text(encoding="utf-8"), flags=re.DOTALL)
        for query in ";".join(queries).replace("osp.", f"{schema}.").split(";"):
            if query.strip():
                reader.execute(query)


@workflow(name="sql-remind", title="Remind", queue="sql-mail")
async def remind(ctx: Context) -> None:
    """Its runs store a title and a queue among their labels."""


async def test_the_view_reads_labels_as_their_codec_does(server: Server) -> None:
    schema = new_schema()
    async with connect_hooked(f"{server.url}?schema={schema}", worker=False):
        await remind.with_options(RunOptions(labels={"shop": "x"}, inherited_labels=["shop"])).start()
    with psycopg.connect(server.url, options=f"-csearch_path={schema}") as reader:
        [(stored,)] = reader.execute("SELECT labels FROM runs")
        [shown] = reader.execute("SELECT labels, title FROM runs_view")
    labels = RunLabels.parse(stored)
    assert (labels.declared_queue, labels.inherited) == ("sql-mail", {"shop": "x"})
    assert shown == (labels.user, labels.title) == ({"shop": "x"}, "Remind")


async def test_an_upgrade_keeps_grants_and_dependent_views(server: Server, monkeypatch: pytest.MonkeyPatch) -> None:
    schema = new_schema()
    url = f"{server.url}?schema={schema}"
    with monkeypatch.context() as older:
        older.setattr(migrations, "SCHEMA_VERSION", 14)
        migrations.migrate_and_grant(url, [])
    with psycopg.connect(server.url, options=f"-csearch_path={schema}", autocommit=True) as reader:
        reader.execute("CREATE VIEW report AS SELECT labels FROM runs_view; GRANT SELECT ON runs_view TO PUBLIC")
        async with connect_hooked(url, worker=False):
            await remind.start()
        assert reader.execute("SELECT labels FROM report").fetchall() == [({},)]
        assert reader.execute("SELECT has_table_privilege('public', 'runs_view', 'SELECT')").fetchall() == [(True,)]
