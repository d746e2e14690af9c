"""What the list of steps, the API and the console show of checkpoints. These facts hold on both engines."""

import asyncio
from contextlib import aclosing
from html import unescape
from operator import itemgetter
from typing import Any

from osprotocol import Context, Retry, current_step, step, task, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.views import checkpoints as view
from osprotocol._store.checkpoints import checkpoints_of_run
from osprotocol.errors import StepFailedError
from tests.processes.waiting import until
from tests.server.security.world import World
from tests.server.step_limits import start

FACTS = []
SECRET = "hunter2"
TOKEN = "sk-" + "a1" * 12
AN_HOUR_LATER = Retry(1, delay_ms=3_600_000, max_delay_ms=None, jitter=0)


def fact(function):
    FACTS.append(function)
    return function


async def load(value: Any, ending: str = "fail") -> None:
    current_step().save_checkpoint(value)
    if ending == "hang":
        await asyncio.Event().wait()
    elif ending == "fail":
        raise OSError("down")


@step
async def drop_table() -> None:
    pass


loading = task(name="shown-load")(load)
retried_load = task(name="shown-retried-load", retry=AN_HOUR_LATER)(load)
idle_load = task(name="shown-idle-load", idle_timeout=60)(load)


@workflow(name="shown-import", retry=AN_HOUR_LATER)
async def retried_import(ctx: Context) -> None:
    await ctx.step(load, "half")


@workflow(name="shown-imports")
async def imports(ctx: Context, endings: list[str]) -> None:
    steps = (ctx.step(load, f"half of {number}", ending) for number, ending in enumerate(endings))
    await ctx.gather(*steps, return_exceptions=True)
    await ctx.wait_for_approval("Enough?")


@workflow(name="shown-cleanup")
async def cleaning(ctx: Context, is_child: bool) -> None:
    try:
        await (ctx.run(loading, "half") if is_child else ctx.step(load, "half"))
    finally:
        await ctx.step(drop_table)


@workflow(name="shown-tools")
async def with_tools(ctx: Context) -> None:
    async def agent() -> None:
        for call in ("first", "second"):
            current_step().use_keys(lambda call=call: call)
            current_step().save_checkpoint(f"half of the {call}")
        raise OSError("down")

    await ctx.step(agent)


@workflow(name="shown-without-checkpoints")
async def without_checkpoints(ctx: Context) -> None:
    async def fail() -> None:
        raise OSError("down")

    try:
        await ctx.step(fail)
    except StepFailedError:
        await ctx.wait_for_approval("Enough?")


async def shown(made: World, run_id: str, person: str = "admin") -> list[tuple[str, Any]]:
    """Return the status and checkpoint of each step. The engine, the API and its pages must agree."""
    records = [record.to_wire() for record in await (await made.client.get(run_id)).steps()]
    paged, cursor = [], 0
    async with made.http(person) as http:
        whole = (await http.get(f"/api/v1/runs/{run_id}/steps")).json()["items"]
        while cursor is not None:
            page = (await http.get(f"/api/v1/runs/{run_id}/steps", params={"limit": 1, "cursor": cursor})).json()
            paged, cursor = paged + page["items"], page["nextCursor"]
    first, *others = (
        [
            (item["status"], item["checkpoint"])
            for item in sorted(items, key=itemgetter("key"))
            if item["kind"] == "step"
        ]
        for items in (records, whole, paged)
    )
    assert others == [first, first]
    return first


async def page_of(made: World, run_id: str, query: str = "", person: str = "admin") -> str:
    async with aclosing(await made.browser(person)) as browser:
        answer = await browser.get(f"/runs/{run_id}{query}")
    assert answer.status_code == 200
    return answer.text


async def head_of(made: World, run_id: str) -> list[str]:
    """Return the lines about checkpoints at the top of a run's page."""
    return [unescape(line) for line in (await page_of(made, run_id)).splitlines() if "run-checkpoint" in line]


async def start_hanging(made: World, definition, value: Any) -> str:
    """Start a task that hangs after a save, and store that as the worker's timer would."""
    engine, execution = engine_of(made.client), await made.client.start(definition, value, "hang")
    await until(lambda: any(running.checkpoint_json for running in engine.worker.running.steps))
    engine.worker.running.store_checkpoints()
    await engine.writer.drain()
    return execution.id


async def change_checkpoint(made: World, run_id: str, old_value: str, **changes: Any) -> None:
    """Store a row as no worker would."""
    engine = engine_of(made.client)
    key = (await engine.find(run_id)).key
    rows = await engine.readers.read(lambda reader: checkpoints_of_run(reader, key))
    [row] = [row._replace(**changes) for row in rows if row.value == f'"{old_value}"']
    await engine.writer.execute(lambda transaction: transaction.execute_many("put_checkpoint", [row]))


@fact
async def a_running_task_shows_its_checkpoint(made: World) -> None:
    run_id = await start_hanging(made, loading, {"after": 7})
    assert await shown(made, run_id) == [("running", {"after": 7})]
    [line] = await head_of(made, run_id)
    assert '{"after": 7}' in line
    await (await made.client.get(run_id)).cancel()


@fact
async def the_page_of_a_running_task_refreshes_without_events(made: World) -> None:
    assert "data-watch" not in await page_of(made, await start(made, without_checkpoints))
    run_id = await start_hanging(made, loading, 7)
    assert "data-watch" in await page_of(made, run_id)
    await (await made.client.get(run_id)).cancel()


@fact
async def a_step_that_waits_for_its_retry_shows_its_checkpoint(made: World) -> None:
    assert await shown(made, await start(made, retried_load, 0)) == [("running", 0)]


@fact
async def a_run_that_waits_for_its_retry_shows_the_checkpoint_of_its_step(made: World) -> None:
    run_id = await start(made, retried_import)
    assert await shown(made, run_id) == [("interrupted", "half")]
    assert len(await head_of(made, run_id)) == 1


@fact
async def a_failed_step_shows_its_checkpoint(made: World) -> None:
    run_id = await start(made, loading, "half")
    assert await shown(made, run_id) == [("failed", "half")]
    assert "<h3>Checkpoint</h3>" in await page_of(made, run_id, "?step=1")


@fact
async def a_task_that_was_cancelled_in_its_first_moments_shows_its_checkpoint(made: World) -> None:
    run_id = await start_hanging(made, loading, "half")
    await (await made.client.get(run_id)).cancel()
    await made.client.clock.settle()
    assert await shown(made, run_id) == [("interrupted", "half")]


@fact
async def each_step_of_a_fan_out_shows_its_own_checkpoint(made: World) -> None:
    run_id = await start(made, imports, ["fail", "complete", "fail"])
    assert await shown(made, run_id) == [("failed", "half of 0"), ("completed", None), ("failed", "half of 2")]


@fact
async def the_step_of_an_agent_shows_the_checkpoint_of_each_tool_call(made: World) -> None:
    by_call = {"first": "half of the first", "second": "half of the second"}
    assert await shown(made, await start(made, with_tools)) == [("failed", by_call)]


@fact
async def a_checkpoint_that_a_cleanup_has_discarded_is_not_shown(made: World) -> None:
    run_id = await start(made, cleaning, False)
    assert await shown(made, run_id) == [("failed", None), ("completed", None)]
    assert "Checkpoint" not in await page_of(made, run_id, "?step=1")


@fact
async def a_child_shows_no_checkpoint_after_the_cleanup_of_its_parent(made: World) -> None:
    [child] = (await made.client.runs(parent=await start(made, cleaning, True))).items
    assert await shown(made, child.id) == [("failed", None)]


@fact
async def a_row_that_an_old_worker_has_left_for_a_completed_step_is_not_shown(made: World) -> None:
    run_id = await start(made, imports, ["fail", "complete"])
    completed = "1.2.1"
    await change_checkpoint(made, run_id, "half of 0", position=completed, event=1)
    assert await shown(made, run_id) == [("failed", None), ("completed", None)]
    assert await head_of(made, run_id) == []


@fact
async def secrets_are_redacted_for_every_role(made: World) -> None:
    async def load_with_secrets() -> None:
        await load({"password": SECRET, "next": f"use {TOKEN}", "page": 3})

    run_id = await start(made, task(name="shown-secrets")(load_with_secrets))
    for person in ("viewer", "admin"):
        redacted = {"password": "[redacted]", "next": "use [redacted]", "page": 3}
        assert await shown(made, run_id, person) == [("failed", redacted)]
        page = await page_of(made, run_id, "?step=1", person)
        assert ("use [redacted]" in page, SECRET in page, TOKEN in page) == (True, False, False)


@fact
async def a_token_for_other_workflows_gets_no_checkpoint(made: World) -> None:
    run_id = await start(made, loading, "half")
    await made.add_token("limited", "admin", "admin", workflows=["guarded"])
    async with made.http("limited") as http:
        for query in ("", "?limit=1"):
            assert (await http.get(f"/api/v1/runs/{run_id}/steps{query}")).status_code == 404


@fact
async def markup_in_a_checkpoint_stays_text(made: World) -> None:
    page = await page_of(made, await start(made, loading, "<img src=x>\x1b[2J\u202e"), "?step=1")
    assert "&lt;img src=x&gt;" in page
    assert not any(part in page for part in ("<img src=x", "\x1b", "\u202e"))


@fact
async def the_head_of_the_page_has_only_the_beginning_of_a_large_checkpoint(made: World) -> None:
    [line] = await head_of(made, await start(made, loading, "x" * 60_000))
    assert len(line) < 1_000


@fact
async def a_damaged_checkpoint_hides_nothing_else(made: World) -> None:
    run_id = await start(made, imports, ["fail", "fail"])
    await change_checkpoint(made, run_id, "half of 0", value="{")
    assert await shown(made, run_id) == [("failed", None), ("failed", "half of 1")]
    assert len(await head_of(made, run_id)) == 1


@fact
async def a_list_has_a_bounded_number_of_checkpoints(made: World) -> None:
    run = await made.client.get(await start(made, imports, ["fail"] * (view.MAX_CHECKPOINTS + 1)))
    assert sum(record.checkpoint is not None for record in await run.steps()) == view.MAX_CHECKPOINTS


@fact
async def an_idle_timeout_is_named_on_the_page(made: World) -> None:
    run_id = await start_hanging(made, idle_load, "half")
    await made.client.clock.advance(61)
    assert "saved no checkpoint and reported no progress for 60000 ms" in await page_of(made, run_id)
    assert await shown(made, run_id) == [("failed", "half")]


async def only_the_page_of_a_run_with_checkpoints_reads_them(made: World, monkeypatch) -> None:
    plain, saving = await start(made, without_checkpoints), await start(made, loading, "half")
    reads = []
    monkeypatch.setattr(view, "checkpoints_of_run", lambda reader, run: reads.append(run) or [])
    await (await made.client.get(plain)).steps()
    async with aclosing(await made.browser("admin")) as browser:
        for path in ("/runs", "/api/v1/runs", f"/runs/{plain}?step=1", f"/api/v1/runs/{plain}/steps"):
            assert (await browser.get(path)).status_code == 200
    assert reads == []
    await page_of(made, saving)
    assert reads
