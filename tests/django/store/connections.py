"""Executes steps that use Django's connections, and prints what became of those."""

import asyncio
import json
import sys
import threading

import django
from asgiref.sync import sync_to_async
from django.db import connection, connections, transaction
from django.db.backends.signals import connection_created

from osprotocol import Context, connect, current_step, workflow
from osprotocol._foundation.exit import process_exit
from tests.patience import PATIENCE_S

django.setup()

from tests.django.store.workflows import in_process  # noqa: E402, F401 - called by its name

opened = set()
connection_created.connect(lambda connection, **_: opened.add(connection), weak=False)
facts = {}


def open_now():
    return sum(one.connection is not None and not one.closed_in_transaction for one in list(opened))


async def open_when_idle():
    return await sync_to_async(open_now)()  # behind what that thread has still to close


def query(text="SELECT 1"):
    with connection.cursor() as cursor:
        cursor.execute(text)
        return cursor.fetchone()[0]


def meet():
    query()
    meeting.wait()
    count = open_now()
    meeting.wait()
    return count


def fail():
    query()
    raise ValueError


def stay_in_atomic():
    transaction.atomic().__enter__()
    return query()


def save_in_atomic():
    with transaction.atomic():
        current_step().save_checkpoint(query())


def save_after_atomic():
    with transaction.atomic():
        value = query()
    current_step().save_checkpoint(value)
    return current_step().checkpoint


def share():
    query()
    connection.inc_thread_sharing()
    return 1


def unshare():
    was_open = connection.connection is not None
    connection.dec_thread_sharing()
    return was_open


async def query_async():
    return await sync_to_async(query)()


def return_coroutine():
    return query_async()


async def keep_cursor():
    cursor = await sync_to_async(lambda: connection.cursor())()
    has_cursor.set()
    await may_read.wait()
    await sync_to_async(cursor.execute)("SELECT 1")
    return (await sync_to_async(cursor.fetchone)())[0]


def die():
    others = "application_name = 'store' AND pid <> pg_backend_pid()"
    query(f"SELECT count(pg_terminate_backend(pid, 60000)) FROM pg_stat_activity WHERE {others}")
    query("SELECT pg_terminate_backend(pg_backend_pid())")


async def die_async():
    await sync_to_async(die)()


@workflow
async def call(ctx: Context, name: str, times: int = 1) -> list:
    results = await ctx.gather(*(ctx.step(globals()[name]) for _ in range(times)), return_exceptions=True)
    return ["failed" if isinstance(one, Exception) else one for one in results]


async def outcome(name, times=1, **options):
    return await (await call.with_options(**options).start(name, times)).result


async def beside_a_long_step(*names):
    """Return the outcomes of steps that execute while another one uses the thread of the async ORM, then its own."""
    has_cursor.clear()
    may_read.clear()
    long = await call.start("keep_cursor")
    await has_cursor.wait()
    outcomes = [one for name in names for one in await outcome(name)]
    may_read.set()
    return outcomes + await long.result


async def main(threads):
    async with connect("runs.db"):
        facts["peak"] = max(await outcome("meet", 3 * threads))
        for name in ("query", "fail", "query_async", "return_coroutine", "stay_in_atomic"):
            facts[name] = [await outcome(name), await outcome("query"), await open_when_idle()]
        facts["checkpoints"] = await outcome("save_in_atomic") + await outcome("save_after_atomic")
        facts["shared"] = await outcome("share") + await outcome("unshare")
        facts["cursor"] = [await beside_a_long_step("query_async"), await open_when_idle()]

        seen = []

        async def note(_):
            seen.append(await query_async())

        await outcome("query", on_complete=note)
        facts["async callback"] = [seen[:], await open_when_idle()]
        await outcome("query", on_complete=lambda _: seen.append(query("SELECT 2")))
        facts["plain callback"] = [seen[1:], await open_when_idle()]

        if connection.vendor == "postgresql":
            facts["dead"] = await outcome("die") + await outcome("query", 2 * threads)
            facts["dead async"] = await beside_a_long_step("die_async", "query_async")
        else:
            connections.settings["default"]["NAME"] = "as_in_a_test.db"
            facts["process"] = await outcome("in_process") + await outcome("in_process")
        if connection.settings_dict["OPTIONS"].get("pool"):
            pool = connection.pool
            async with asyncio.timeout(PATIENCE_S / 2):
                while not pool.closed:  # noqa: ASYNC110 - it has no event
                    await asyncio.sleep(0.05)
            facts["after the pool"] = await outcome("query")


process_exit.is_ours = True  # as in `osp worker`
meeting = threading.Barrier(int(sys.argv[1]), timeout=PATIENCE_S / 2)
has_cursor, may_read = asyncio.Event(), asyncio.Event()
asyncio.run(main(meeting.parties))
sys.stdout.write(json.dumps(facts))
