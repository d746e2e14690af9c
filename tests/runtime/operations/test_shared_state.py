"""What the steps of an agent change in the objects that they share is the same after a replay as in plain Python."""

import asyncio
import copy
import logging
import sys
import threading
from collections import Counter, OrderedDict, defaultdict, deque
from dataclasses import dataclass, field
from datetime import date
from decimal import Decimal
from functools import cached_property
from io import StringIO
from types import ModuleType
from typing import Any

import fastapi
import httpx2
import numpy
import pandas
import pytest
import sqlalchemy
from hypothesis import given, settings
from hypothesis import strategies as st
from pydantic import BaseModel, PrivateAttr

from osprotocol import Retry, current_context, testing, workflow
from osprotocol._runtime.adapters import about, as_first_seen
from osprotocol._values.state.patches import PatchReader, PatchWriter
from osprotocol._values.state.snapshots import Snapshot
from osprotocol.agents._claude.closures import ClosureVariables
from osprotocol.agents._hosted import as_step
from osprotocol.errors import RunFailedError


class Item(BaseModel):
    name: str
    count: int = 1
    _seen: int = PrivateAttr(0)


class Ledger:
    def __init__(self):
        self.lines = []

    def __repr__(self):
        return f"Ledger({vars(self)})"


@dataclass(slots=True)
class Slotted:
    total: Any = 0


@dataclass
class Deps:
    total: Any = 100
    items: list = field(default_factory=lambda: [Item(name="old")])
    names: dict = field(default_factory=lambda: {"a": 1, "b": 2})
    tags: set = field(default_factory=lambda: {1})
    ledger: Ledger = field(default_factory=Ledger)
    slotted: Slotted = field(default_factory=Slotted)
    others: tuple = field(default_factory=lambda: (Counter(), OrderedDict(a=1, b=2), defaultdict(list), deque([1], 2)))
    current: Any = None
    client: Any = field(default_factory=threading.Lock, repr=False)

    @cached_property
    def session(self):
        return threading.Lock()


async def tool(deps, change, name="tool", **options):
    async def body():
        found = change(deps)
        return await found if asyncio.iscoroutine(found) else None

    return await as_step(name, None, body, shared={"deps": deps}, raises=(Exception,), **options)


async def replayed(code, make=Deps, **options):
    """The data after the last replay of some hosted code, and the log of the run."""
    found = []

    @workflow(name="shared", **options)
    async def flow(ctx):
        deps = make()
        await ctx.host(code(deps))
        found.append(deps)
        await ctx.sleep(60)

    async with testing.connect(always_park=True):
        execution = await flow.start()
        await execution.result
        logs = [line.message for line in await execution.read_logs() if line.level != "info"]
    assert len(found) > 1
    return found[-1], logs


def does(code):
    names = {"date": date, "Decimal": Decimal, "numpy": numpy, "pandas": pandas}
    return lambda deps: exec(code, globals() | names, {"deps": deps})


CHANGES = [
    ["deps.total = Decimal('60.0')", "deps.total -= 1"],
    ["deps.items.append(Item(name='new'))", "deps.items[1].count += 1", "deps.items.reverse()", "deps.items.pop()"],
    ["deps.items[0]._seen = 3; deps.items[0].count = 1"],
    ["del deps.names['a']; deps.names[1, 2] = date(2026, 1, 1)", "deps.names['b'] = deps.names.pop('b')"],
    ["deps.tags ^= {1, 2}"],
    ["deps.ledger.lines.append(Ledger())", "deps.ledger.lines[0].note = 'x'; del deps.ledger.lines[0].lines"],
    ["deps.slotted.total = [1]", "deps.slotted.total.append(2)"],
    [
        "deps.others[0]['a'] += 1; deps.others[1].move_to_end('a')",
        "deps.others[2][1].append(2); deps.others[3].extend('xy')",
    ],
    ["deps.current = deps.items[0]", "deps.current.count = 5"],
    ["deps.current = Item(name='new'); deps.items.append(deps.current)", "deps.current.count = 5"],
    ["deps.items, deps.current = None, deps.items; deps.current.append(1)"],
    ["deps.current = pandas.DataFrame({'a': [1]})", "deps.current['b'] = 2.5"],
    ["deps.current = numpy.zeros(2)", "deps.current[1] = 4"],
    ["deps.current = bytearray(b'a')", "deps.current += b'b'"],
    ["deps.current = [ValueError('no')]"],
]


def shown(deps):
    return repr(deps), [(one.model_fields_set, one._seen) for one in deps.items or () if isinstance(one, Item)]


@pytest.mark.parametrize("changes", CHANGES, ids=lambda changes: changes[0][:50])
@pytest.mark.slow
async def test_changes_are_made_again(changes):
    plain = Deps()
    for change in changes:
        does(change)(plain)

    async def code(deps):
        for change in changes:
            await tool(deps, does(change))

    deps, logs = await replayed(code)
    assert (shown(deps), logs) == (shown(plain), [])


async def test_what_was_written_to_a_stream_is_there():
    deps, _ = await replayed(lambda deps: tool(deps, does("deps['out'].write('a')")), lambda: {"out": StringIO()})
    assert (deps["out"].getvalue(), deps["out"].tell()) == ("a", 1)


async def test_a_step_that_fails_keeps_its_changes():
    async def code(deps):
        with pytest.raises(ZeroDivisionError):
            await tool(deps, does("deps.total += 1; 1 / 0"), settings={"retry": Retry(1, delay_ms=0)})

    assert (await replayed(code))[0].total > 100


async def test_what_the_workflow_changes_between_steps_is_done_once():
    async def code(deps):
        for number in range(2):
            deps.append(f"workflow {number}")
            await tool(deps, does("deps.append('tool')"))

    assert (await replayed(code, list))[0] == ["workflow 0", "tool", "workflow 1", "tool"]


def counting(number, turns):
    async def change(deps):
        deps["count"] += 1
        for _ in range(turns):
            await asyncio.sleep(0)
        await asyncio.to_thread(deps["log"].append, number)

    return change


@pytest.mark.slow
async def test_parallel_steps_and_their_hooks_lose_nothing_and_do_nothing_twice():
    async def with_hooks(deps, number):
        deps["log"].append(f"before {number}")
        await tool(deps, counting(number, 100 * number), f"tool{number}")
        deps["log"].append(f"after {number}")

    async def code(deps):
        await asyncio.gather(*(with_hooks(deps, number) for number in range(4)))

    deps, _ = await replayed(code, lambda: {"count": 0, "log": []})
    expected = [one for number in range(4) for one in (number, f"before {number}", f"after {number}")]
    assert (deps["count"], Counter(deps["log"])) == (4, Counter(expected))


async def test_a_number_that_parallel_steps_and_their_hooks_add_to_is_the_same_after_a_pause_and_a_replay():
    async def with_hook(deps, number):
        async def change(deps):
            deps.total += 1
            await has_begun.wait()
            await may_end.wait()

        await tool(deps, change, f"tool{number}")
        deps.total += 10

    @workflow(name="shared.paused")
    async def flow(ctx):
        async def code():
            await asyncio.gather(*(with_hook(deps, number) for number in range(3)))

        deps = Deps()
        await ctx.host(code())
        await ctx.sleep(60)
        return deps.total

    has_begun, may_end = asyncio.Barrier(4), asyncio.Barrier(4)
    async with testing.connect(always_park=True):
        execution = await flow.start()
        await has_begun.wait()
        pausing = asyncio.create_task(execution.pause())
        async for event in execution.events():
            if event.type == "run.paused":
                break
        await may_end.wait()
        await pausing
        await execution.resume()
        assert await execution.result == 133


async def test_a_step_outside_of_hosted_code_keeps_its_changes_too():
    @workflow(name="shared.unhosted")
    async def flow(ctx):
        deps = []
        await ctx.gather(tool(deps, does("deps.append(1)")), tool(deps, does("deps.append(1)")))
        await ctx.sleep(60)
        return deps

    async with testing.connect(always_park=True):
        assert await (await flow.start()).result == [1, 1]


async def test_steps_that_share_some_of_their_objects_change_each_once():
    async def add(log, cart):
        async def body():
            log.append("added")
            await asyncio.sleep(0)
            cart.append(1)

        await as_step("add", None, body, shared={"log": log, "cart": cart})

    async def code(deps):
        await asyncio.gather(add(deps[0], deps[1]), add(deps[0], deps[2]))

    assert (await replayed(code, lambda: [[], [], []]))[0] == [["added", "added"], [1], [1]]


async def interrupted(first):
    """A slow step changes the data, a quick one ends beside it, and the process dies."""
    is_begun, tries = asyncio.Event(), []

    async def slow(deps):
        await first(deps)
        tries.append(1)
        is_begun.set()
        if len(tries) == 1:
            await asyncio.Event().wait()

    async def quick(deps):
        await is_begun.wait()
        does("deps['count'] += 10; deps['log'].append('quick'); deps['text'] += 'q'")(deps)

    @workflow(name="shared.interrupted")
    async def flow(ctx):
        deps = {"count": 0, "log": [], "text": ""}

        async def code():
            await asyncio.gather(tool(deps, slow, "slow"), tool(deps, quick, "quick"))

        await ctx.host(code())
        return deps

    async with testing.connect() as client:
        execution = await flow.start()
        async for event in execution.events():
            if event.type == "step.completed":
                break
        await client.crash()
        async with testing.connect(beside=client) as second:
            execution = await second.get(execution.id)
            return await execution.result, [line.message for line in await execution.read_logs()]


SLOW = does("deps['count'] += 1; deps['log'].append('slow'); deps['text'] += 's'")


async def test_the_changes_of_an_interrupted_step_are_taken_back_before_it_runs_again():
    async def first(deps):
        SLOW(deps)

    result, logs = await interrupted(first)
    assert (result, logs) == ({"count": 11, "log": ["quick", "slow"], "text": "qs"}, [])


async def test_changes_that_cannot_be_taken_back_are_reported():
    async def elsewhere(deps):
        SLOW(deps)

    _, logs = await interrupted(lambda deps: asyncio.create_task(elsewhere(deps)))
    assert any("step 'slow' was interrupted" in line and "deps['log'] twice" in line for line in logs)


@pytest.mark.parametrize(
    ("change", "place"),
    [
        ("deps.names['lock'] = threading.Lock()", "deps.names['lock']"),
        ("deps.current = lambda: 1", "deps.current"),
        ("deps.items.append(iter([]))", "deps.items"),
    ],
)
@pytest.mark.slow
async def test_a_change_that_cannot_be_stored_fails_the_run_at_once(change, place):
    later = []

    async def code(deps):
        await asyncio.gather(tool(deps, does(change)), return_exceptions=True)
        await tool(deps, later.append, "later")

    with pytest.raises(RunFailedError) as raised:
        await replayed(code)
    assert f"tool: has changed {place}, and a replay cannot do the same" in str(raised.value)
    assert not later


FIRST_USES = ["deps.current = threading.Lock()", "deps.session", "deps._pool = print", "deps.ledger.connection = print"]


@pytest.mark.parametrize("change", FIRST_USES)
async def test_a_client_that_is_made_on_first_use_gets_a_warning(change):
    deps, logs = await replayed(lambda deps: tool(deps, does(f"{change}; deps.total = 1")))
    assert deps.total == 1
    assert len(logs) == 1
    assert "a replay cannot do the same" in logs[0]


async def test_the_inside_of_a_librarys_service_is_left_alone():
    def make():
        return {"route": fastapi.params.Depends(print)}

    deps, logs = await replayed(lambda deps: tool(deps, does("deps['route'].__dict__['cache'] = iter([])")), make)
    assert (hasattr(deps["route"], "cache"), logs) == (False, [])


async def test_a_retry_of_the_run_has_the_changes_of_the_steps_that_it_keeps():
    tries = []

    def flaky(deps):
        deps.append("second")
        tries.append(1)
        assert len(tries) > 1

    @workflow(name="shared.retried")
    async def flow(ctx):
        deps = []
        await ctx.host(tool(deps, does("deps.append('first')")))
        await ctx.host(tool(deps, flaky))
        return deps

    async with testing.connect():
        execution = await flow.start()
        with pytest.raises(RunFailedError):
            await execution.result
        assert await (await execution.retry()).result == ["first", "second"]


@pytest.mark.slow
async def test_a_retry_that_reuses_a_step_whose_data_has_changed_says_so():
    tries = []

    def flaky(deps):
        tries.append(1)
        assert len(tries) > 1
        deps.total += 1

    async def adding(deps):
        with about([as_first_seen(deps), "second"]):
            await current_context().host(tool(deps, does("deps.total += 10; deps.current.append(1)"), "add"))

    @workflow(name="shared.reused")
    async def flow(ctx):
        deps = Deps(current=[])
        as_first_seen(deps)
        (failure,) = await ctx.gather(tool(deps, flaky), return_exceptions=True)
        await adding(deps)
        if failure:
            raise failure
        return deps.current

    async with testing.connect():
        execution = await flow.start()
        with pytest.raises(RunFailedError):
            await execution.result
        execution = await execution.retry()
        assert await execution.result == [1]
        assert any("a step that changed deps was not run again" in one.message for one in await execution.read_logs())


async def test_a_strict_workflow_rejects_that_too():
    with pytest.raises(RunFailedError, match="a replay cannot do the same"):
        await replayed(lambda deps: tool(deps, does(FIRST_USES[0])), strict=True)


@pytest.mark.slow
async def test_data_that_other_runs_have_changed_since_is_left_as_it_is():
    stock = {"left": 10, "sold": []}

    async def code(deps):
        await tool(deps, does("deps['left'] -= 1; deps['sold'].append('a')"))
        if stock["left"] == 9:
            stock.update(left=3)  # another run

    assert (await replayed(code, lambda: stock))[0] == {"left": 3, "sold": ["a"]}


@pytest.mark.slow
async def test_data_that_has_another_shape_after_a_deploy_stops_the_run():
    shapes = [{"cart": []}, {"basket": []}]

    @workflow(name="shared.deployed")
    async def flow(ctx):
        await ctx.host(tool(copy.deepcopy(shapes.pop(0)), does("deps['cart'].append(1)")))
        await current_context().sleep(60)

    async with testing.connect(always_park=True):
        execution = await flow.start()
        with pytest.raises(AssertionError, match="needs attention"):
            await execution.result
        assert "change by step tool" in execution.requests[0].prompt


async def test_a_step_that_changes_nothing_stores_its_result_alone():
    @workflow(name="shared.unchanged")
    async def flow(ctx):
        await ctx.host(tool(Deps(), lambda deps: asyncio.sleep(0, "done")))

    async with testing.connect():
        execution = await flow.start()
        await execution.result
        assert [step.result for step in await execution.steps()] == ["done"]


def containers(value):
    found, pending = {}, [value]
    for one in pending:
        if isinstance(one, list | dict) and id(one) not in found:
            found[id(one)] = one
            pending += one.values() if isinstance(one, dict) else one
    return list(found.values())


def shape(root):
    """Equal for data with the same content, order and sharing."""
    all_of = containers(root)
    number = {id(one): at for at, one in enumerate(all_of)}
    pairs = [one.items() if isinstance(one, dict) else enumerate(one) for one in all_of]
    return [
        [(key, ("container", number[id(one)]) if id(one) in number else one) for key, one in each] for each in pairs
    ]


EDITS = st.lists(st.tuples(st.sampled_from(["put", "drop", "front"]), *[st.integers(0, 20)] * 3), max_size=6)


@pytest.mark.slow
@settings(max_examples=200, derandomize=True, deadline=None)
@given(st.lists(EDITS, max_size=4))
def test_any_edits_of_nested_data_are_made_again(steps):
    live, replica = {"a": [1, {}], "b": []}, {"a": [1, {}], "b": []}
    for edits in steps:
        before = Snapshot("root", live, lambda _: "all")
        for verb, where, key, what in edits:
            known = containers(live)
            holder, value = known[where % len(known)], [what, [], {}, known[what % len(known)]][what % 4]
            if verb == "drop" and holder:
                del holder[list(holder)[key % len(holder)] if isinstance(holder, dict) else key % len(holder)]
            elif isinstance(holder, dict):
                holder["abc"[key % 3]] = value
            else:
                holder.insert(0 if verb == "front" else key, value)
        changes = PatchWriter(before).changes(before.differences(Snapshot("root", live, lambda _: "all")), pytest.fail)
        PatchReader(replica).apply(changes, lambda holder: False)
        assert shape(replica) == shape(live)


@pytest.fixture
def shop(monkeypatch):
    """A package of the user's that is installed."""
    module = ModuleType("installed_shop")
    module.__file__ = "/venv/site-packages/installed_shop.py"
    monkeypatch.setitem(sys.modules, module.__name__, module)
    code = "class Cart:\n def __init__(self, client): self.prices, self._count, self.client = [], 0, client"
    exec(code, vars(module))
    return module


@pytest.mark.parametrize("client", [None, logging.getLogger("shop")], ids=["data", "with a logger"])
async def test_the_data_in_an_object_of_an_installed_class_is_replayed(shop, client):
    change = does("deps[0].prices.append(40); deps[0]._count += 1")
    (cart,), logs = await replayed(lambda deps: tool(deps, change), lambda: [shop.Cart(client)], strict=True)
    assert (cart.prices, cart._count, logs) == ([40], 1, [])


async def test_private_data_next_to_a_client_is_lost_with_a_warning(shop):
    change = does("deps[0].prices.append(40); deps[0]._count += 1")
    (cart,), (log,) = await replayed(
        lambda deps: tool(deps, change), lambda: [shop.Cart(threading.Lock())], strict=True
    )
    assert (cart.prices, cart._count) == ([40], 0)
    assert "has changed deps[0]._count" in log


RENEWALS = {
    "private": ("c._token = 'x'; c._count = 1; c.total = 40", {"total": 40}),
    "public": ("c.access_token = 'x'; c.expiry = 1", {}),
    "header": ("c.client['Authorization'] = 'x'; c.is_signed_in = True", {}),
    "response": ("c.auth = {'access_token': 'x'}", {}),
    "no credential": ("c.page_token = c.token = 'x'", {"token": "x", "page_token": "x"}),
}


@pytest.mark.parametrize(("code", "kept"), RENEWALS.values(), ids=RENEWALS)
async def test_the_new_credential_of_an_installed_client_is_not_stored(shop, code, kept):
    change = does(f"c = deps[0]; c.prices.append(40); {code}")
    (cart,), logs = await replayed(lambda deps: tool(deps, change), lambda: [shop.Cart({})], strict=True)
    assert vars(cart) == {"prices": [40], "_count": 0, "client": {}, **kept}
    assert bool(logs) == ("page_token" not in kept)


async def test_public_data_that_changes_with_a_credential_is_replayed(shop):
    change = does("c = deps[0]; c.access_token = 'new'; c.total = 40")
    (cart,), _ = await replayed(lambda deps: tool(deps, change), lambda: [shop.Cart({})])
    assert (cart.total, hasattr(cart, "access_token")) == (40, False)


async def test_an_installed_client_that_connects_on_first_use_connects_again(shop):
    change = does("deps[0].client = threading.Lock(); deps[0]._count += 1")
    (cart,), _ = await replayed(lambda deps: tool(deps, change), lambda: [shop.Cart(None)], strict=True)
    assert (cart.client, cart._count) == (None, 0)


async def test_real_clients_in_an_object_of_an_installed_class_are_left_alone(shop):
    def make():
        answer = httpx2.MockTransport(lambda _: httpx2.Response(200, headers={"set-cookie": "a=b"}))
        clients = httpx2.Client(transport=answer), sqlalchemy.create_engine("sqlite://"), logging.getLogger("shop")
        return [shop.Cart(clients)]

    def use(deps):
        http, engine, log = deps[0].client
        log.debug(http.get("http://shop.test"))
        engine.connect().close()
        engine.dispose()

    (cart,), logs = await replayed(lambda deps: tool(deps, use), make, strict=True)
    assert (dict(cart.client[0].cookies), logs) == ({}, [])


@pytest.mark.slow
async def test_the_closure_of_a_callback_from_an_installed_package_is_replayed(shop):
    exec("def adding(prices):\n async def add(): prices.append(40)\n return add", vars(shop))

    async def code(prices):
        closed = ClosureVariables(add := shop.adding(prices))
        await as_step("add", None, lambda: closed.watch(add), shared=closed.shared)

    assert await replayed(code, list) == ([40], [])
