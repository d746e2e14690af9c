"""Parents, their children and short ids, in the console and the terminal, as facts that hold on both engines."""

import asyncio
import html
import re
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import pytest

from osprotocol import Context, Limit, Retry, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.ids import Ids, short_id
from osprotocol.cli.app import invoke
from osprotocol.cli.started_runs import read_started_runs
from osprotocol.server.serve import serving
from osprotocol.server.settings import ServerSettings
from tests.server.incidents import get
from tests.server.security.world import World, world

DAY_S = 86_400


@workflow(name="family_member", title="Sync {tenant}")
async def member(ctx: Context, tenant: str) -> None:
    if tenant == "asks":
        await ctx.wait_for_approval("Go?")
    elif tenant == "fails":
        raise ConnectionError("down")
    elif tenant != "ends":
        await ctx.sleep(DAY_S)


one_at_a_time = member.with_options(limit=Limit(1))


@workflow(name="family_fan_out")
async def fan_out(ctx: Context, tenants: list[str]) -> None:
    await ctx.map(one_at_a_time, tenants, max_concurrency=len(tenants))


@workflow(name="family_mixed")
async def mixed(ctx: Context) -> None:
    await ctx.run(member, "ends")
    await ctx.start(member.with_options(start_at=DAY_S), "later")
    await ctx.gather(
        ctx.run(member, "asks"),
        ctx.run(member.with_options(retry=Retry(2, delay_ms=3_600_000)), "fails"),
        *(ctx.run(one_at_a_time, tenant) for tenant in ("north", "south", "west")),
    )


@dataclass
class Scene:
    """A server, and a terminal on its database or its URL."""

    made: World
    address: str
    capsys: pytest.CaptureFixture[str]
    monkeypatch: pytest.MonkeyPatch

    async def osp(self, *words):
        await self.made.client.clock.settle()
        self.monkeypatch.setenv("OSP_URL", self.address)
        self.capsys.readouterr()
        code = await asyncio.to_thread(invoke, list(words))
        return code, "".join(self.capsys.readouterr())

    async def page(self, path, person="operator"):
        source = (await get(self.made, path, person)).text
        return " ".join(html.unescape(re.sub(r"<[^>]+>", " ", source)).split())

    async def start_with_ids(self, *run_ids):
        for run_id in run_ids:
            with self.monkeypatch.context() as patch:
                patch.setattr(Ids, "run_id", lambda *_, chosen=run_id: chosen)
                await member.start("asks")

    def sit_at_a_terminal(self):
        self.monkeypatch.setattr("sys.stdout.isatty", lambda: True)
        self.monkeypatch.setenv("COLUMNS", "200")


@asynccontextmanager
async def scene(client, address, capsys, monkeypatch):
    """Without the address of the database, the terminal uses the server's."""
    async with world(given=client) as made:
        if address is not None:
            yield Scene(made, address, capsys, monkeypatch)
            return
        async with serving(made.client, made.services, ServerSettings(port=0)) as settings:
            await made.add_person("ada", "operator", "approver", "admin")
            monkeypatch.setenv("OSP_TOKEN", made.secrets["ada"])
            yield Scene(made, f"http://127.0.0.1:{settings.port}", capsys, monkeypatch)


def tenants(number):
    return [f"t{index}" for index in range(number)]


ACTIVITY_BY_TENANT = {"ends": "completed", "later": "scheduled", "asks": "waiting", "fails": "retrying"}
ACTIVITY_BY_TENANT |= {"north": "running", "south": "queued", "west": "paused"}


async def start_mixed(client):
    parent = await client.start(mixed)
    await client.clock.settle()
    [west] = (await client.runs(text="Sync west")).items
    await (await client.get(west.id)).pause()
    return parent


async def the_timeline_has_each_title_and_activity(it):
    page = await it.page(f"/runs/{(await start_mixed(it.made.client)).id}")
    assert dict(re.findall(r"Sync (\w+) \w* ?, \w+, (\w+)", page)) == ACTIVITY_BY_TENANT


async def a_group_counts_queued_children_and_shows_the_running_one_first(it):
    page = await it.page(f"/runs/{(await fan_out.start(['ends', *tenants(8)])).id}")
    assert re.search(r"family_member . 9 1 running 7 queued [^S]* Sync t0 running", page)


async def the_end_of_a_long_run_has_titles_and_counts_earlier_children(it):
    for name, events in (("LONG_EVENTS", 10), ("_SHOWN_EVENTS", 4), ("_STRIDE", 1)):
        it.monkeypatch.setattr(f"osprotocol.server.console.timelines.recent.{name}", events)
    page = await it.page(f"/runs/{(await fan_out.start(['ends'] * 8 + tenants(3))).id}")
    assert "Only the end is shown" in page
    assert "Sync ends" in page
    assert "Child runs 1 running 2 queued" in page


async def a_hidden_child_is_only_unfinished(it):
    await it.made.add_token("limited", "viewer", "viewer", workflows=["family_mixed"])
    path = f"/runs/{(await start_mixed(it.made.client)).id}"
    await it.page(path)  # what another person has seen is cached
    page = await it.page(path, "limited")
    assert "another workflow unfinished" in page
    assert not re.findall("Sync|queued|scheduled|family_member", page)


async def a_title_is_text_without_secrets(it):
    parent = await fan_out.start(["<i>x</i> password=hunter2hunter2"])
    source = (await get(it.made, f"/runs/{parent.id}", "viewer")).text
    assert "Sync &lt;i&gt;x" in source
    assert "hunter2" not in source


async def more_children_take_no_more_queries(it):
    engine: Any = engine_of(it.made.client)
    reader_class, queries = type(engine.store.loop_reader), []
    read = reader_class.rows_for_display

    def noted(reader, query, *arguments):
        if query != "events_since":  # the test client follows all events
            queries.append(query)
        return read(reader, query, *arguments)

    async def cost(parent):
        steps = await parent.steps()
        async with it.made.http("operator") as http:
            await http.get("/inbox")
            queries.clear()
            await http.get(f"/runs/{parent.id}")
        started = await read_started_runs(engine, parent.snapshot, steps)
        assert len(started.outline_by_key) == len(steps)
        return len(queries)

    few, many = await fan_out.start(tenants(3)), await fan_out.start(tenants(250))
    await it.made.client.clock.settle()
    it.monkeypatch.setattr(reader_class, "rows_for_display", noted)
    assert await cost(few) >= await cost(many) > 0


async def the_console_finds_a_short_id(it):
    copied = short_id((await member.start("north")).id)
    for path in ("/find?q=", "/runs?text=", "/runs/"):
        assert "Sync north" in await it.page(path + copied)


async def a_short_id_reveals_no_hidden_run(it):
    await it.made.add_token("limited", "viewer", "viewer", workflows=["family_mixed"])
    run = await member.start("north")
    async with it.made.http("limited") as http:
        answer = await http.get(f"/api/v1/runs/{short_id(run.id)}")
    assert (answer.status_code, run.id in answer.text) == (404, False)


async def show_has_each_title_and_activity(it):
    _, said = await it.osp("show", (await start_mixed(it.made.client)).id)
    assert dict(re.findall(r"family_member: Sync (\w+)\t(\w+)", said)) == ACTIVITY_BY_TENANT


async def show_counts_more_than_a_page_of_children_for_a_person(it):
    it.sit_at_a_terminal()
    _, said = await it.osp("show", (await fan_out.start(tenants(230))).id)
    assert "1 running, 229 queued; see 'osp list --parent" in said


async def show_prints_a_title_as_text(it):
    it.sit_at_a_terminal()
    _, said = await it.osp("show", (await fan_out.start(["[red]x\x1b[2J"])).id)
    assert "Sync [red]x" in said
    assert "\x1b[2J" not in said


async def a_fan_out_hides_its_parent_only_from_scripts_and_filters(it):
    await fan_out.start(tenants(4))
    assert "family_fan_out" not in (await it.osp("list", "-n", "3"))[1]
    it.sit_at_a_terminal()
    for option in ("--json", "--status=pending"):
        assert (await it.osp("list", "-n", "3", option))[1].count("family_member") == 3
    _, said = await it.osp("list", "-n", "3")
    assert "family_fan_out" in said
    assert "child runs are left out" in said


async def commands_take_a_short_id(it):
    run = await member.start("asks")
    copied = short_id(run.id)
    for typed in (copied, copied.upper(), copied[1:], f"...{copied[1:]}"):
        assert run.id in (await it.osp("show", typed))[1]
    reading = ("logs", "events", "list --parent", "inbox --run")
    for command in (*reading, "pause", "resume", "cancel", "retry", "fork"):
        code, said = await it.osp(*command.split(), copied)
        assert code == 0, said


async def a_run_is_approved_and_deleted_by_its_short_id(it):
    run = await member.start("asks")
    assert (await it.osp("approve", short_id(run.id)))[0] == 0
    await run.wait()
    assert (await it.osp("delete", short_id(run.id)))[0] == 0


async def an_unknown_short_id_is_not_found(it):
    assert "run-not-found" in (await it.osp("show", "…0123456789", "--json"))[1]


async def an_ambiguous_short_id_lists_its_runs(it):
    await it.start_with_ids("aaaaaaaaaa0123456789", "bbbbbbbbbb0123456789")
    for command in ("show", "cancel"):
        assert "aaaaaaaaaa0123456789, bbbbbbbbbb0123456789" in (await it.osp(command, "…0123456789"))[1]


async def a_prefix_comes_first_unless_dots_say_otherwise(it):
    await it.start_with_ids("aaaaaaaaaa0123456789", "0123456789bbbbbbbbbb")
    assert "0123456789bbbbbbbbbb" in (await it.osp("show", "0123456789"))[1]
    assert "aaaaaaaaaa0123456789" in (await it.osp("show", "…0123456789"))[1]


OF_CONSOLE = (
    the_timeline_has_each_title_and_activity,
    a_group_counts_queued_children_and_shows_the_running_one_first,
    the_end_of_a_long_run_has_titles_and_counts_earlier_children,
    a_hidden_child_is_only_unfinished,
    a_title_is_text_without_secrets,
    the_console_finds_a_short_id,
    a_short_id_reveals_no_hidden_run,
)
OF_TERMINAL = (
    show_has_each_title_and_activity,
    show_counts_more_than_a_page_of_children_for_a_person,
    show_prints_a_title_as_text,
    a_fan_out_hides_its_parent_only_from_scripts_and_filters,
    commands_take_a_short_id,
    a_run_is_approved_and_deleted_by_its_short_id,
    an_unknown_short_id_is_not_found,
    an_ambiguous_short_id_lists_its_runs,
    a_prefix_comes_first_unless_dots_say_otherwise,
)
