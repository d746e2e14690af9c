"""A task with a long input of plain JSON behaves like any other, although its step has no copy of that input."""

import asyncio
import functools
from contextlib import closing
from datetime import date
from typing import Annotated, Any
from unittest import mock

import apsw
import pytest
from pydantic import AfterValidator, BaseModel

from osprotocol import Context, Retry, step, task, testing, workflow
from osprotocol._definition.parameters import Parameters
from osprotocol._runtime.operations.steps.task_call import PlainTaskCall
from osprotocol._runtime.replay.records import Recorded
from osprotocol.workflow import known_workflows
from tests.releases.programs.scenario import until

ROWS = [{"name": f"é {number}", "id": number / 7, "tags": ["a"]} for number in range(100)]
effect = mock.AsyncMock()


@pytest.fixture(autouse=True)
def _own_workflows():
    effect.reset_mock(side_effect=True)
    with mock.patch.dict(known_workflows(), clear=True):
        yield


async def consume(rows: list[dict], *, note: str = "") -> int:
    count = len(rows)
    rows.clear()
    await effect()
    return count


def records(client):
    with closing(apsw.Connection(str(client.path))) as connection:
        query = "SELECT digest, value ->> 'arguments' FROM journal WHERE type LIKE 'step.%' ORDER BY id"
        return connection.execute(query).fetchall()


async def records_both_ways(defined, effects, rows=ROWS):
    found = []
    for fits in (PlainTaskCall.fits, lambda *_: False):
        effect.side_effect = effects
        with mock.patch.object(PlainTaskCall, "fits", fits):
            async with testing.connect() as client:
                await (await defined.start(rows)).wait()
                found.append(records(client))
    return found


async def test_the_record_of_a_first_try_has_the_usual_digests_of_the_data():
    [(short, _)], [(full, _)] = await records_both_ways(task(consume), [None])
    short, full = Recorded("step", "consume", short), Recorded("step", "consume", full)
    assert (short.fingerprint, short.details) == (full.fingerprint._replace(identity=None), full.details)


@pytest.mark.parametrize("options", [{}, {"retry": Retry(attempts=2)}, {"at_most_once": True}], ids=str)
async def test_all_other_records_are_those_of_any_step(options):
    late, usual = await records_both_ways(task(**options)(consume), [OSError, None])
    assert late == usual != []


@pytest.mark.parametrize("rows", [ROWS[:2], [*ROWS, {"pair": (1, 2)}]], ids=["short", "with an annex"])
async def test_other_inputs_have_the_usual_record(rows):
    found, usual = await records_both_ways(task(consume), [None], rows)
    assert found == usual != []


async def test_each_try_gets_unchanged_arguments():
    effect.side_effect = [OSError, OSError, None]
    async with testing.connect():
        assert await (await task(retry=Retry(attempts=3))(consume).start(ROWS)).result == len(ROWS)


async def test_a_retry_gets_unchanged_arguments():
    effect.side_effect = [OSError, None]
    async with testing.connect():
        run = await task(consume).start(ROWS)
        await run.wait()
        assert await (await run.retry()).result == len(ROWS)


async def test_it_is_executed_again_after_a_crash():
    has_begun = asyncio.Event()

    async def hang():
        effect.side_effect = None
        has_begun.set()
        await asyncio.Event().wait()

    effect.side_effect = hang
    async with testing.connect(autojump=False) as client:
        run = await task(consume).start(ROWS)
        await has_begun.wait()
        await client.crash()
        async with testing.connect(beside=client) as restarted:
            assert await (await restarted.get(run.id)).result == len(ROWS)


def deploy(code):
    known_workflows().clear()

    @workflow(name="consume")
    async def changed(ctx: Context, rows: list[dict], note: str) -> int:
        return await code(ctx, rows)


class Row(BaseModel):
    name: str
    id: float
    added: int = 0


@pytest.mark.parametrize(
    "code",
    [
        None,
        lambda ctx, rows: ctx.step(step(consume), rows=rows, note=""),
        lambda ctx, rows: ctx.step(step(consume), [Row(**row) for row in rows], note=""),
    ],
    ids=["same code", "by keyword", "models with other fields"],
)
async def test_a_fork_keeps_the_step(code):
    async with testing.connect():
        run = await task(consume).start(ROWS)
        await run.result
        if code is not None:
            deploy(code)
        assert await (await run.fork("consume")).result == len(ROWS)
    assert effect.call_count == 1


async def test_a_fork_notices_other_arguments():
    async with testing.connect():
        run = await task(consume).start(ROWS)
        await run.result
        deploy(lambda ctx, rows: ctx.step(step(consume), rows[1:], note=""))
        fork = await until(await run.fork("consume"), lambda fork: fork.requests or fork.status.is_final)
        assert [request.kind for request in fork.requests] == ["attention"]


async def test_a_retry_reuses_the_step_of_a_run_that_failed_after_it():
    async with testing.connect() as client:
        defined = task(consume)
        run_step = defined.function

        @functools.wraps(run_step)
        async def fail_afterward(*args, **kwargs):
            await run_step(*args, **kwargs)
            raise OSError

        with mock.patch.object(defined, "function", fail_afterward):
            run = await defined.start(ROWS)
            await run.wait()
        assert Recorded("step", "consume", records(client)[0][0]).fingerprint.identity is None
        assert await (await run.retry()).result == len(ROWS)
    assert effect.call_count == 1


@pytest.mark.parametrize("kind", [Any, dict, list[dict[str, int | str] | None]], ids=str)
def test_these_types_are_plain(kind):
    assert Parameters("task", {"value": kind}, {"value": None}).are_plain_json


@pytest.mark.parametrize("kind", [dict[int, str], list[date | int], set[int], Annotated[list, AfterValidator(sorted)]])
def test_a_type_that_converts_is_not_plain(kind):
    assert not Parameters("task", {"value": kind}, {}).are_plain_json


def test_a_default_that_calls_would_share_is_not_plain():
    assert not Parameters("task", {"value": list}, {"value": []}).are_plain_json
