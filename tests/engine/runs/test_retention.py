"""What a deleted run leaves behind."""

from datetime import timedelta

import pytest

from osprotocol import Context, testing, workflow
from osprotocol.errors import RunNotFoundError
from tests.engine.runs.erasing import NAME, leave_started_runs, leave_traces, tables_with_the_name
from tests.services.opening import engine_of, services_of, tampering, verify_audit
from tests.store.stores import sqlite_of


def found_in(client):
    rows = engine_of(client).store.loop_reader.rows
    tables = [name for (name,) in rows("SELECT name FROM sqlite_schema WHERE type = 'table'")]
    return tables_with_the_name({name: rows(f"SELECT * FROM {name}") for name in tables})


@workflow(name="retained")
async def ask(ctx: Context) -> str:
    await ctx.wait_for_approval("Go?")
    return await ctx.wait_for_message("note")


async def decided(client):
    run = await ask.start()
    await client.clock.advance(timedelta(seconds=1))
    await run.approve(by="ann", reason=NAME)
    await run.cancel()
    await run.wait()
    return run


@pytest.mark.slow
async def test_no_table_has_the_data_of_pruned_runs():
    async with testing.connect(autojump=False) as client:
        await leave_traces(client)
        await leave_started_runs(client)
        assert {"audit_texts", "large_values", "messages", "replies"} <= set(found_in(client))
        await client.prune(older_than=0, label={"customer": NAME}, started=True)
        assert found_in(client) == []


@pytest.mark.slow
@pytest.mark.parametrize("order", [iter, reversed])
async def test_no_table_has_the_data_of_runs_that_were_deleted_one_by_one(order):
    async with testing.connect(autojump=False) as client:
        for run_id in order(await leave_traces(client)):
            await client.delete(run_id)
        assert found_in(client) == []


async def test_a_retry_still_receives_a_message_to_its_deleted_source():
    async with testing.connect(autojump=False) as client:
        first = await ask.start()
        await first.send("note", "kept")
        await client.clock.settle()
        await first.cancel()
        await first.wait()
        second = await first.retry()
        await second.cancel()
        await second.wait()
        await client.delete(first.id)
        third = await second.retry()
        await client.clock.settle()
        await third.approve(by="ann")
        assert await third.result == "kept"


async def test_a_message_whose_key_is_the_id_of_a_deleted_run_stays_for_other_runs():
    @workflow(name="follow_up")
    async def follow_up(ctx: Context, job: str) -> str:
        await ctx.sleep(60)
        return await ctx.wait_for_message("done", key=job, timeout=60)

    async with testing.connect(autojump=False) as client:
        job = await decided(client)
        waiting = await follow_up.start(job.id)
        await client.send("done", "kept", key=job.id)
        await client.delete(job.id)
        await client.clock.advance(timedelta(minutes=5))
        assert await waiting.result == "kept"


async def test_a_message_with_a_key_is_erased_with_the_run_of_that_id_that_received_it():
    async with testing.connect(autojump=False) as client:
        run = await ask.start()
        await client.send("note", NAME, key=run.id)
        await client.clock.settle()
        await run.approve(by="ann")
        assert await run.result == NAME
        await client.delete(run.id)
        assert found_in(client) == []


async def test_a_new_run_with_the_id_of_a_deleted_one_gets_no_erased_message():
    async with testing.connect(autojump=False) as client:
        keyed = ask.with_options(key="same")
        first = await keyed.start()
        await first.send("note", "old")
        await first.cancel()
        await first.wait()
        await client.delete(first.id)
        second = await keyed.start()
        await client.clock.settle()
        await second.approve(by="ann")
        await second.send("note", "new")
        assert (second.id, await second.result) == (first.id, "new")


async def test_the_audit_log_keeps_the_vote_of_a_deleted_run_without_its_reason():
    async with testing.connect(autojump=False) as client:
        run, log = await decided(client), services_of(client).audit_log
        [before] = [one for one in await log.entries(run=run.id) if one.action == "request.vote"]
        await client.delete(run.id)
        [after] = [one for one in await log.entries(run=run.id) if one.action == "request.vote"]
        assert (before.detail["reason"], "reason" in after.detail, after.detail["erased"]) == (NAME, False, True)
        assert (after.by, after.detail["approved"], after.hash, await log.verify()) == ("ann", True, before.hash, None)


@pytest.mark.parametrize(
    "change", [f"UPDATE audit_texts SET text = replace(text, '{NAME}', 'x')", "DELETE FROM audit_texts"]
)
async def test_verify_finds_a_reason_that_was_changed_or_removed_while_its_run_exists(change):
    async with testing.connect(autojump=False) as client:
        run, path = await decided(client), sqlite_of(engine_of(client)).path
        [vote] = [one for one in await services_of(client).audit_log.entries(run=run.id) if "reason" in one.detail]
        with tampering(path) as connection:
            connection.execute(change)
        assert verify_audit(path) == vote.number


async def test_the_same_reason_has_another_digest_each_time():
    async with testing.connect(autojump=False) as client:
        await decided(client)
        await decided(client)
        digests = engine_of(client).store.loop_reader.rows(
            "SELECT detail ->> 'textDigest' FROM audit WHERE request <> ''"
        )
        assert len(set(digests)) == 2


async def test_the_key_of_a_request_outlives_the_body_of_its_response():
    async with testing.connect(autojump=False) as client:
        run, keys = await decided(client), services_of(client).idempotency
        await keys.store_response("key", "digest", 201, f'{{"id":"{run.id}","status":"cancelled"}}')
        await client.delete(run.id)
        assert await keys.find_response("key") == ("digest", run.id, 201, None)
        with pytest.raises(RunNotFoundError):
            await client.get(run.id)


async def test_prune_deletes_expired_responses_and_messages():
    async with testing.connect(autojump=False) as client:
        await services_of(client).idempotency.store_response("key", "digest", 200, f'"{NAME}"')
        await client.send("note", NAME, key="order-1")
        await client.send("note", "the newest stays", key="order-2")
        await client.clock.advance(timedelta(days=8))
        await client.prune(older_than=timedelta(days=90))
        assert found_in(client) == []
