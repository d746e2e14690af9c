"""What the documents say of limits is so."""

import inspect
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from osprotocol import (
    ApprovalConfig,
    Budget,
    Client,
    Context,
    RunOptions,
    Timeout,
    current_step,
    step,
    testing,
    workflow,
)
from osprotocol._foundation import ids, limits
from osprotocol._services.services import Services
from osprotocol._services.webhooks.endpoints import check_url
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.reach import Address
from osprotocol.workflow import Workflow
from tests.protocol.limit_samples import BEYOND


@workflow(name="limits-echo")
async def echo(ctx: Context, value: Any = None) -> Any:
    return value


@workflow(name="limits-nest")
async def nest(ctx: Context) -> None:
    await ctx.run(nest)


@workflow(name="limits-ask")
async def ask(ctx: Context, characters: int = 1, times: int = 1) -> None:
    await ctx.gather(*(ctx.wait_for_input("?" * characters) for _ in range(times)))


@workflow(name="limits-branch")
async def branch(ctx: Context, branches: int) -> None:
    await ctx.map(len, [""] * branches)


@workflow(name="limits-save")
async def save(ctx: Context, characters: int) -> None:
    await ctx.step(lambda: current_step().save_checkpoint("x" * characters))


async def execute(client: Client, workflow: Workflow[..., Any], *args: int) -> None:
    """Let a run go beyond a limit; the error that ends it tells of the one that it met."""
    await (await client.start(workflow, *args)).result


@workflow(name="limits-edit")
async def edit(ctx: Context) -> None:
    await ctx.wait_for_approval("?", payload=0, edit=int, required=2)


async def change(client: Client) -> None:
    execution = await client.start(edit)
    assert isinstance(client, testing.VirtualClient)
    await client.clock.settle()
    for number in range(1, 102):
        await execution.approve(value=number)


async def join(client: Client) -> None:
    engine: Any = client._engine
    await Services(engine.database).users.add("ann", ["viewer"], groups=map(str, range(1_001)), by="tests")


async def equip(client: Client) -> None:
    engine: Any = client._engine
    services = Services(engine.database)
    await services.users.add("ann", ["viewer"], by="tests")
    for number in range(11):
        await services.devices.add("ann", "phone", f"https://push.example/{number}", "", "")


async def reach(client: Client) -> None:
    engine: Any = client._engine
    await Services(engine.database).addresses.set("*", 21 * [Address(channel="mail", to="ann@example.org")], by="tests")


async def backfill(client: Client) -> None:
    assert isinstance(client, testing.VirtualClient)
    schedule = await client.schedule("often", "* * * * *", client.create_run(echo))
    now = client.clock.moment
    await schedule.backfill(now - timedelta(minutes=1_001), now)


def nested(depth: int) -> list[Any]:
    return [nested(depth - 1)] if depth else []


WAYS: dict[str, Callable[[Client], object]] = {
    "NAME_CHARACTERS": lambda client: step(name="x" * 129)(nested),
    "ID_CHARACTERS": lambda client: ids.check_id("x" * 129),
    "IDEMPOTENCY_KEY_CHARACTERS": lambda client: echo.with_options(key="x" * 257),
    "VALUE_BYTES": lambda client: echo.create_run("x" * 67_108_865),
    "ITERATOR_BYTES": lambda client: dump_untyped(iter([b"\xff" * 2**20] * 200), "value", "answer"),
    "PAYLOAD_BYTES": lambda client: client.schedule(
        "often", timedelta(seconds=1), client.create_run(echo, "x" * 1_048_577)
    ),
    "TEXT_CHARACTERS": lambda client: execute(client, ask, 16_385),
    "MANY_STARTS": lambda client: client.start_many(echo, [None] * 10_001),
    "BACKFILLED_RUNS": backfill,
    "JSON_DEPTH": lambda client: echo.create_run(nested(65)),
    "LABELS_PER_RUN": lambda client: echo.with_options(labels=dict.fromkeys(map(str, range(65)), "x")),
    "INHERITED_CHARACTERS": lambda client: RunOptions(labels={"x" * 128: ""}, inherited_labels=["x" * 128] * 5),
    "LABEL_VALUE_CHARACTERS": lambda client: echo.with_options(labels={"city": "x" * 257}),
    "CHECKPOINT_BYTES": lambda client: execute(client, save, 65_535),
    "CHILD_DEPTH": lambda client: execute(client, nest),
    "BRANCHES_PER_GATHER": lambda client: execute(client, branch, 10_001),
    "APPROVERS_PER_REQUEST": lambda client: ApprovalConfig(approvers=list(map(str, range(101)))),
    "GROUPS_PER_PERSON": join,
    "DEVICES_PER_PERSON": equip,
    "ADDRESSES_PER_PERSON": reach,
    "OPEN_REQUESTS_PER_RUN": lambda client: execute(client, ask, 1, 3),
    "SPENT_USD": lambda client: Budget(usd=1_000_001),
    "SPENT_TOKENS": lambda client: Budget(tokens=10**12 + 1),
    "CHANGES_PER_REQUEST": change,
    "URL_CHARACTERS": lambda client: check_url("https://" + "x" * 1_993, is_private=False),
    "SEARCH_CHARACTERS": lambda client: client.runs(text="x" * 1_001),
    "PAGE_SIZE": lambda client: client.runs(limit=201),
    "DURATION_MS": lambda client: Timeout(ms=timedelta(days=3_651)),
}


def test_every_limit_says_what_happens_beyond_it() -> None:
    """A new limit gets a line in the samples, and so in the documents; if it has an error, a way to it here."""
    names = [name for name in vars(limits) if name.isupper()]
    assert list(BEYOND) == names
    assert list(WAYS) == [name for name in names if not isinstance(BEYOND[name], str)]


@pytest.mark.parametrize("name", WAYS)
async def test_what_is_beyond_a_limit_meets_its_error(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error that the documents name is raised, or ends the run."""
    if name in ("CHILD_DEPTH", "OPEN_REQUESTS_PER_RUN"):
        monkeypatch.setattr(limits, name, 2)  # to reach it takes seconds

    async def exceed(client: Client) -> None:
        found = WAYS[name](client)
        if inspect.isawaitable(found):
            await found

    beyond = BEYOND[name]
    assert not isinstance(beyond, str)
    async with testing.connect() as client:
        with pytest.raises(OSProtocolError) as caught:
            await exceed(client)
    assert beyond.__name__ in f"{caught.type.__name__}: {caught.value}"
