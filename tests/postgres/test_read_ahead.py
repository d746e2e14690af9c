"""Operations that share their reads in one batch do what they would do one by one."""

import asyncio
import random
import re
from collections import Counter

import psycopg
import pytest

from osprotocol import Context, connect, task, workflow
from osprotocol._lifecycle import commands as c
from osprotocol._postgres.commits.read_cache import DEPENDENT_TABLES, only_reads
from osprotocol._postgres.queries import QUERIES
from osprotocol._postgres.reads.batches import rows_by_need
from osprotocol._sqlite.queries import QUERIES as SHARED
from osprotocol._store import expired_parts, kept_parts
from osprotocol.errors import RunNotFoundError
from tests.postgres.harness import empty_databases
from tests.postgres.stores import commit, noting, start, stores, writer_of

pytestmark = pytest.mark.postgres


@pytest.fixture(scope="module")
def database(server):
    return empty_databases(server.url)


@pytest.fixture
def url(database):
    with database() as made:
        yield made


@workflow(name="ahead.collect")
async def collect(ctx: Context) -> list[int]:
    found = []
    while (number := await ctx.wait_for_message("number", int, key=ctx.id)) >= 0:
        found.append(number)
    return found


@task(name="ahead.nothing")
async def nothing() -> None: ...


@pytest.mark.parametrize("worker", [True, False], ids=["one process", "two"])
async def test_messages_at_once_arrive_in_order_without_repetitions_and_invalid_ones(url, worker):
    chance = random.Random(0)
    async with connect(url, worker=not worker), connect(url, worker=worker) as client:
        runs = [await client.start(collect) for _ in range(5)]
        sent = [(chance.choice(runs), chance.choice([*range(12), "invalid"])) for _ in range(150)]
        sent += [(run, -1) for run in runs]
        await asyncio.gather(*(client.send("number", value, key=run.id, id=str(value)) for run, value in sent))
        for run in runs:
            assert await run.result == [*dict.fromkeys(one for to, one in sent if to is run and one in range(12))]


async def test_starts_at_once_make_one_run_for_each_key(url):
    async with connect(url, worker=False) as client:
        runs = await asyncio.gather(*(client.start(nothing.with_options(key=str(n % 7))) for n in range(35)))
    assert [run.id for run in runs] == [*dict.fromkeys(run.id for run in runs)] * 5


async def test_a_run_that_is_deleted_several_times_at_once_is_found_once(url):
    async with connect(url) as client, connect(url, worker=False) as other:
        runs = [await client.start(nothing) for _ in range(3)]
        await asyncio.gather(*(run.result for run in runs))
        deletions = (one.delete(run.id) for one in (client, other) for run in runs * 2)
        outcomes = await asyncio.gather(*deletions, return_exceptions=True)
    assert Counter(map(type, outcomes)) == {type(None): 3, RunNotFoundError: 9}


def test_what_was_read_ahead_about_a_run_is_never_older_than_its_state(url):
    with stores(url, 2) as [first, second]:
        keys = [start(first, name) for name in "ab"]

        def read(transaction):
            transaction.prefetch("last_claim", [(key,) for key in keys])
            commit(second, lambda later: later.apply(keys[0], c.Claim(7)))
            return transaction.state(keys[0]).owner, len(transaction.rows("last_claim", keys[0]))

        assert commit(first, read).operations[0].result == (7, 1)


def test_what_was_read_before_a_lock_is_read_again(url):
    with stores(url, 2) as [first, second]:

        def read(transaction):
            transaction.prefetch("find_setting", [("a",), ("b",)])
            commit(second, lambda later: later.execute("put_setting", "a", "new"))
            transaction.lock("a")
            return transaction.rows("find_setting", "a")

        assert commit(first, read).operations[0].result == [("new",)]


def test_a_ready_run_is_announced_again_after_the_deletion_of_its_parts_has_locked_it(url):
    with stores(url, 1) as [store]:
        key, announced = start(store, "run"), []

        def delete(transaction):
            expired_parts.delete_parts(transaction, [expired_parts.Deletion(key, None, 1)])
            announced.append(transaction.notify_payload(None).ready_count)

        commit(store, delete)
    assert announced == [1]


def test_kept_parts_follow_an_event_that_came_between_the_read_and_the_lock(url):
    with stores(url, 2) as [first, second]:
        key, others = start(first, "run", owner=1), [second]

        def append(transaction):
            transaction.state(key)
            while others:
                commit(others.pop(), noting(key))
            kept_parts.append(transaction, key, 1, [kept_parts.Segment(1, 1, 0, 1, "1", "s", 1, "[1]")], compacts=False)

        commit(first, append)
        [(text,)] = first.loop_reader.query("kept_parts_after", key, 0, 9)
    assert [one.event for one in kept_parts.segments_in(text)] == [3]


def test_a_text_that_cannot_be_sent_fails_only_its_own_item(url):
    def read(transaction, name):
        with transaction.isolated("cannot read"):
            return transaction.rows("find_setting", name)

    with stores(url, 1) as [store]:
        [operation] = commit(store, lambda one: one.for_each(read, ["a", "b", "\ud800", "c"])).operations
    assert operation.result == [[], [], None, []]


def test_the_cache_knows_every_table_that_changes_with_another(url, server):
    schema = url.rpartition("=")[2]
    triggers = """
    SELECT t.relname, coalesce('DELETE FROM ' || nullif(tgconstrrelid, 0)::regclass, prosrc) FROM pg_trigger
    JOIN pg_class t ON t.oid = tgrelid JOIN pg_proc p ON p.oid = tgfoid
    WHERE relnamespace = %s::regnamespace AND (NOT tgisinternal OR proname ~ 'cascade|set')"""
    with stores(url, 1), psycopg.connect(server.url) as owner:
        rows = owner.execute(triggers, [schema]).fetchall()
    found = {
        (table, one) for table, text in rows for one in re.findall(r"(?:INTO|UPDATE|DELETE FROM) \S+\.(\w+)", text)
    }
    assert {pair for pair in found if pair[0] != pair[1]} == {
        (a, b) for a in DEPENDENT_TABLES for b in DEPENDENT_TABLES[a]
    }


def test_every_read_of_shared_code_can_be_asked_for_many_arguments(url):
    rejected = {}
    with stores(url, 1) as [store]:
        connection = writer_of(store)
        wire = connection.session.pgconn
        for query in filter(only_reads, sorted(QUERIES.keys() & SHARED.keys())):
            wire.prepare(b"", connection.statement(query).sql.encode())
            described = wire.describe_prepared(b"")
            are_texts = [described.param_type(n) == 25 for n in range(described.nparams)]
            needs = [(query, tuple(text if is_text else len(text) for is_text in are_texts)) for text in ("[]", "[ ]")]
            try:
                rows_by_need(connection.rows_of_all, needs)
            except psycopg.Error as error:
                rejected[query] = str(error)
    assert rejected == {}
