"""A bulk action equals the single ones, parents first, in every interface and beyond one batch."""

import asyncio
import re
from contextlib import asynccontextmanager

import pytest

from osprotocol import Cancel, Context, Retry, connect, step, testing, workflow
from osprotocol._client import cancel_verdict
from osprotocol._client.bulk import ACTION_BY_NAME
from osprotocol._foundation import limits
from osprotocol.cli import main
from osprotocol.errors import ChildFailedError, InvalidOptionError
from osprotocol.server.console.pages import bulk_actions
from tests.http.servers import PERSON, Served
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import connect_shared, empty_databases
from tests.server.console.reading import form_in
from tests.server.security.world import world

BATCH = 2
effects: list[str] = []


@pytest.fixture(autouse=True)
def small_batches(monkeypatch):
    effects.clear()
    monkeypatch.setattr(limits, "PAGE_SIZE", BATCH)
    monkeypatch.setattr(bulk_actions, "BATCH_SIZE", BATCH)


@step
async def note(what: str) -> None:
    effects.append(what)


@step(retry=Retry(attempts=5, delay_ms=60_000))
async def stumble() -> None:
    effects.append("try")
    raise OSError


@workflow(name="picked-leaf", cancel=Cancel(graceful=False))
async def leaf(ctx: Context, fails: bool) -> None:
    if fails:
        raise KeyError
    await ctx.step(stumble)


@workflow(name="passed-over")
async def middle(ctx: Context) -> None:
    await ctx.run(leaf, False)


async def ship(ctx: Context, depth: int = 0) -> None:
    try:
        await (ctx.run(order, depth - 1) if depth else ctx.run(middle))
    except ChildFailedError:
        await ctx.step(note, "failure path")
    except asyncio.CancelledError:
        await ctx.step(note, "refund")
        raise


order = workflow(name="picked-order")(ship)
allowing = workflow(name="picked-allowing", cancel=Cancel(before_cancel=lambda: True))(ship)
vetoing = workflow(name="picked-vetoing", cancel=Cancel(before_cancel=lambda: False))(ship)


@asynccontextmanager
async def remote(made):
    served = await Served(made.client).open()
    try:
        yield served.url, (await served.token_of(PERSON)).secret
    finally:
        await served.close()


def osp(*words):
    with pytest.raises(SystemExit) as ended:
        main(words)
    return ended.value.code


async def python(made, action, monkeypatch):
    return all(one.ok for one in await getattr(made.client, f"{action}_many")(text="picked"))


async def python_over_http(made, action, monkeypatch):
    async with remote(made) as (url, token), connect(url, token=token) as client:
        return all(one.ok for one in await getattr(client, f"{action}_many")(text="picked"))


async def terminal(made, action, monkeypatch, chosen=("--text", "picked")):
    async with remote(made) as (url, token):
        monkeypatch.setenv("OSP_TOKEN", token)
        return not await asyncio.to_thread(osp, "--url", url, *action.replace("-", " --").split(), *chosen)


async def named(made, action, monkeypatch):
    return await terminal(made, action, monkeypatch, [run.id async for run in made.client.runs(text="picked")])


async def pages(made, action, monkeypatch, person="operator"):
    body, results = {"action": action, "filter": {"text": "picked"}, "limit": 1}, []
    while body.get("cursor", True):
        page = (await made.http(person).post("/api/v1/runs/bulk", json=body)).json()
        await made.client.clock.settle()
        results += page["items"]
        body["cursor"] = page.get("nextCursor")
    return all(one["ok"] for one in results)


async def limited(made, action, monkeypatch):
    await made.add_token("few", "operator", "operator", workflows=[order.name, allowing.name, leaf.name])
    return await pages(made, action, monkeypatch, "few")


async def console(made, action, monkeypatch):
    monkeypatch.setattr(limits, "PAGE_SIZE", 200)
    browser, form = await made.browser("operator"), {"matching": "text=picked", "confirmed": "1"}
    while True:
        page = await browser.post("/runs/bulk", data={**form, "action": action})
        await made.client.clock.settle()
        if not re.search('name="cursor"', page.text):
            return page.is_success
        form = dict(form_in(page.text, "/runs/bulk"))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("action", "interface"),
    [
        *((action, one) for action in ACTION_BY_NAME for one in (terminal, pages, console)),
        *((action, python) for action in ACTION_BY_NAME if action != "retry-now"),
        *(("cancel", one) for one in (python_over_http, named, limited)),
    ],
)
async def test_an_action_has_the_same_effect_in_every_interface(action, interface, monkeypatch):
    async with world() as made:
        client = made.client
        await client.start_many(order, [0, 1])
        await allowing.start()
        await client.start_many(leaf, [True] * 3 * (action == "retry"))
        await client.clock.settle()
        if action == "resume":
            await client.pause_many(text="picked")
        effects.clear()
        assert await interface(made, action, monkeypatch)
        await client.clock.settle()
        runs = [run async for run in client.runs()]
        paused = sum(any(wait.kind == "paused" for wait in run.waiting_on) for run in runs)
        assert (effects, paused, sum(run.status.is_final for run in runs)) == {
            "cancel": (["refund"] * 4, 0, 10),
            "pause": ([], 10, 0),
            "resume": ([], 0, 0),
            "retry": ([], 0, 6),
            "retry-now": (["try"] * 3, 0, 0),
        }[action]


async def check_results_keep_their_order(client):
    await allowing.start(1)
    await client.clock.settle()
    listed = [(run.id, True) async for run in client.runs(text="picked")]
    assert [(one.run_id, one.ok) for one in await client.cancel_many(text="picked")] == listed
    await client.clock.settle()
    assert effects == ["try", "refund", "refund"]


async def test_the_results_of_a_cancel_are_newest_first():
    async with testing.connect(autojump=False) as client:
        await check_results_keep_their_order(client)


@pytest.mark.postgres
async def test_the_results_of_a_cancel_are_newest_first_on_postgres(server):  # noqa: F811
    with empty_databases(server.url)() as url:
        async with connect_shared(url) as client:
            await check_results_keep_their_order(client)


async def test_a_veto_does_not_cover_a_selected_child():
    async with testing.connect(autojump=False) as client:
        await vetoing.start()
        await client.clock.settle()
        assert [one.code for one in await client.cancel_many(text="picked")] == [None, "cancel-vetoed"]


async def test_a_child_waits_for_a_verdict_that_no_worker_has_given_yet(monkeypatch):
    monkeypatch.setattr(cancel_verdict, "_VERDICT_TIMEOUT_S", 0)
    async with testing.connect(autojump=False, worker=False) as client:
        async with testing.connect(beside=client):
            await allowing.start()
            await client.clock.settle()
        assert not any(one.status.is_final for one in await client.cancel_many())
        async with testing.connect(beside=client):
            await client.clock.settle()
        assert effects == ["try", "refund"]


async def test_a_limit_takes_parents_before_their_children():
    async with testing.connect(autojump=False) as client:
        ids = await client.start_many(order, [0, 0])
        await client.clock.settle()
        assert [one.run_id for one in await client.cancel_many(limit=1)] == ids[1:]


@pytest.mark.parametrize(("chosen", "count"), [({"limit": 1}, 1), ({"children": True}, 0), ({"continued": True}, 0)])
async def test_a_retry_applies_every_part_of_its_filter(chosen, count):
    async with testing.connect() as client:
        ids = await client.start_many(leaf, [True, True])
        await client.clock.settle()
        assert [one.run_id for one in await client.retry_many(**chosen)] == ids[:count]


async def test_python_rejects_an_empty_part_of_a_filter():
    async with testing.connect() as client:
        for name, value in {"text": " ", "workflow": "", "parent": "", "status": [], "label": {}, "limit": 0}.items():
            with pytest.raises(InvalidOptionError, match=name):
                await client.cancel_many(**{name: value})


def test_the_terminal_rejects_an_empty_part_of_a_filter(capsys, tmp_path):
    assert osp("--db", str(tmp_path / "runs.db"), "cancel", "-w", "mail", "--text", "") == 2
    assert "--text" in capsys.readouterr().err


@pytest.mark.slow
async def test_the_server_drops_no_part_of_a_filter(monkeypatch):
    monkeypatch.setattr(limits, "PAGE_SIZE", 200)
    async with world() as made:
        run, browser = await leaf.start(False), await made.browser("operator")
        await browser.post("/runs/bulk", data={"action": "cancel", "matching": "status=failed", "confirmed": "1"})
        answer = await browser.post("/api/v1/runs/bulk", json={"action": "cancel", "filter": {"text": ""}})
        assert "is empty" in answer.text
        assert not run.status.is_final
