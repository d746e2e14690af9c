"""An idempotency key follows the same rules in all four ways to start a run."""

from typing import Any

import psycopg
import pytest

from osprotocol import Context, connect
from osprotocol.errors import IdempotencyConflictError
from osprotocol.workflow import Workflow, register
from tests.postgres.harness import new_schema
from tests.postgres.server import Server


@pytest.fixture
def url(server: Server) -> str:
    schema = new_schema()
    return f"{server.url}?schema={schema}"


def deployed(has_new_default: bool) -> Workflow[..., None]:
    async def before(ctx: Context, amounts: dict[str, int]) -> None: ...

    async def after(ctx: Context, amounts: dict[str, int], currency: str = "EUR") -> None: ...

    after.__qualname__ = before.__qualname__
    return register(Workflow(after if has_new_default else before, name="key-rules"))


async def started(client: Any, url: str, way: str, flow: Workflow[..., None], amounts: dict[str, int]) -> str:
    """The id of the run, or ``conflict``."""

    async def starter(ctx: Context) -> str:
        try:
            return await ctx.start(flow, amounts)
        except IdempotencyConflictError:
            return "conflict"

    try:
        if way == "ctx.start":
            return await (await client.start(register(Workflow(starter, name="key-rules.starter")))).result
        if way == "start_many":
            return (await client.start_many(flow, [amounts]))[0]
        if way == "start":
            return (await client.start(flow, amounts)).id
        with psycopg.connect(url.partition("?")[0]) as connection:
            return (await client.start(flow.with_options(connection=connection), amounts)).id
    except IdempotencyConflictError:
        return "conflict"


RULES = {
    "the same input": ("k", {"a": 1, "b": 2}, False, "the first run"),
    "an equal input with other JSON": ("k", {"b": 2, "a": 1}, False, "the first run"),
    "another input": ("k", {"a": 2}, False, "conflict"),
    "another key": ("other", {"a": 1, "b": 2}, False, "a new run"),
    "a new default": ("k", {"a": 1, "b": 2}, True, "the first run"),
}


@pytest.mark.parametrize("way", ["start", "start_many", "ctx.start", "transaction"])
async def test_a_repeated_start_follows_the_rules_of_keys(url: str, way: str) -> None:
    found = {}
    async with connect(url) as client:
        first = await started(client, url, way, deployed(False).with_options(key="k"), {"a": 1, "b": 2})
        for rule, (key, amounts, has_new_default, _) in RULES.items():
            again = await started(client, url, way, deployed(has_new_default).with_options(key=key), amounts)
            found[rule] = {first: "the first run", "conflict": "conflict"}.get(again, "a new run")
    assert found == {rule: outcome for rule, (*_, outcome) in RULES.items()}
