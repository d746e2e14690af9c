"""Pauses of queues and workflows: the queue of a start, warm runs, warnings and the audit log."""

import asyncio
from unittest import mock

import pytest

from osprotocol import Context, Limit, connect, step, task, testing, workflow
from osprotocol._engine.runs.paused_runs import refill_queues
from osprotocol._store import transaction
from osprotocol._store.pauses import store_pause
from osprotocol.errors import InvalidNameError
from tests.patience import PATIENCE_S
from tests.services.opening import services_of


@task(name="pausing_mail", queue="mail")
async def mail() -> str:
    return "sent"


async def double(number: int) -> int:
    return 2 * number


@workflow(name="pausing_long")
async def long(ctx: Context) -> int:
    for number in range(150):
        await ctx.step(double, number)
    await ctx.wait_for_approval("go?")
    return await ctx.step(double, 21)


@pytest.mark.parametrize("is_test_worker", [False, True])
@pytest.mark.parametrize(("paused", "held", "free"), [("mail", None, "urgent"), ("urgent", "urgent", None)])
async def test_the_queue_of_a_start_decides(tmp_path, is_test_worker, paused, held, free):
    opened = testing.connect() if is_test_worker else connect(tmp_path / "runs.db", queues="mail,urgent")
    async with asyncio.timeout(PATIENCE_S), opened as client:
        await client.pause_queue(paused)
        await client.pause_workflow(mail)
        waiting, other = [await (mail.with_options(queue=one) if one else mail).start() for one in (held, free)]
        await client.resume_workflow(mail)
        await other.result
        assert (await waiting.refresh()).snapshot.stuck.startswith(f"queue {paused!r} is paused")
        await client.resume_queue(paused)
        assert await waiting.result == "sent"


@pytest.mark.slow
async def test_a_long_run_is_held_too():
    async with testing.connect() as client:
        run = await long.start()
        await client.clock.advance(60)
        await client.pause_workflow(long)
        await run.approve(by="ann")
        await client.clock.advance(60)
        assert "is paused" in (await run.refresh()).snapshot.stuck
        await client.resume_workflow(long)
        assert await run.result == 42


async def _loads_behind(backlog):
    newsletter, reset = (mail.with_options(queue=name, limit=Limit(1)) for name in ("bulk", "urgent"))
    async with testing.connect() as client:
        await client.pause_queue("bulk")
        for _ in range(backlog):
            await newsletter.start()
        with mock.patch.object(transaction, "run_of_row", wraps=transaction.run_of_row) as loads:
            await (await reset.start()).result
        return loads.call_count


@pytest.mark.slow
@pytest.mark.usefixtures("only_when_told")
async def test_a_run_passes_a_paused_backlog_without_loading_it():
    assert await _loads_behind(250) == await _loads_behind(10)


async def test_a_worker_finishes_a_resume_that_has_admitted_no_run(tmp_path):
    """As after a crash, or a resume by an older release."""
    async with testing.connect(path=tmp_path / "runs.db", worker=False) as client:
        await client.pause_workflow(mail)
        run = await mail.with_options(limit=Limit(1)).start()
        await client._engine.writer.execute(lambda one: store_pause(one, "workflow", mail.name, False, None, "a", None))
    async with testing.connect(path=tmp_path / "runs.db") as client:
        assert await (await client.get(run.id)).result == "sent"


async def test_a_resume_between_two_batches_of_a_refill_is_not_lost(tmp_path):
    async with testing.connect(path=tmp_path / "runs.db", worker=False) as client:
        writer = client._engine.writer

        async def execute_and_resume(operation):
            result = await writer.execute(operation)
            if isinstance(result, str) and mail.name in result:  # the batch with its queue has skipped the run again
                await writer.execute(lambda one: store_pause(one, "workflow", mail.name, False, None, "a", None))
            return result

        await client.pause_workflow(mail)
        run = await mail.with_options(limit=Limit(1)).start()
        await refill_queues(mock.Mock(execute=execute_and_resume))
    async with testing.connect(path=tmp_path / "runs.db") as client:
        await client.clock.settle()
        assert (await client.get(run.id)).status == "completed"


async def test_only_changes_are_audited():
    async with testing.connect() as client:
        for person in ("ann", "bob"):
            await client.pause_queue("mail", reason="outage", by=person)
        for person in ("cy", "bob"):
            await client.resume_queue("mail", by=person)
        entries = await services_of(client).audit_log.entries()
    assert [(one.by, one.action, one.detail) for one in entries] == [
        ("cy", "queue.resume", {"queue": "mail"}),
        ("ann", "queue.pause", {"queue": "mail", "reason": "outage"}),
    ]


async def test_a_misspelled_name_gets_a_warning(caplog):
    async with testing.connect() as client:
        await client.pause_workflow("pausing_mial")
        await client.resume_queue("mial")
        with pytest.raises(InvalidNameError):
            await client.pause_queue("mail,urgent")
    assert "no running worker has workflow 'pausing_mial'" in caplog.text
    assert "queue 'mial' was not paused" in caplog.text


@step(at_most_once=True)
async def charge() -> None: ...


@workflow(name="pausing_charges")
async def charges(ctx: Context) -> None:
    for _ in range(40):
        await ctx.step(charge)


@pytest.mark.slow
async def test_a_step_whose_start_is_being_recorded_is_not_interrupted():
    async with testing.connect() as client:
        run = await charges.start()
        for turns in range(12):
            await client.pause_workflow(charges)
            await client.resume_workflow(charges)
            for _ in range(turns):
                await asyncio.sleep(0)
        await client.clock.settle()
        assert not (await run.refresh()).requests
        await run.result
