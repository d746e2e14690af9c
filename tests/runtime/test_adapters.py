"""The interface of the agents' adapters, without any framework."""

import ast
import inspect
import re
from collections.abc import Callable
from typing import Any

from osprotocol import Context, current_step, testing, workflow
from osprotocol._definition.callables import origin_of
from osprotocol._runtime import adapters
from osprotocol._runtime.adapters import NextCall, call_as_step, current_host, storage_in_code, workflow_run


async def in_two_passes(name: str, look: Callable[[], Any], body: Callable[[], Any] = str) -> tuple[Any, Any, Any]:
    """Return what hosted code sees before a step, at first and on replay, and the result of that step."""
    seen = []

    async def tool() -> Any:
        return body()

    async def agent() -> Any:
        seen.append(look())
        return await call_as_step("tool", "call-1", tool, codec=None, shared=None, content=None)

    @workflow(name=f"adapter-{name}")
    async def flow(ctx: Context) -> Any:
        result = await ctx.host(agent())
        await ctx.sleep(3600)
        return result

    async with testing.connect(always_park=True):
        result = await (await flow.start()).result
    return seen[0], seen[-1], result


def test_outside_a_run_there_is_nothing_to_use() -> None:
    assert workflow_run() is current_host() is storage_in_code("call", "pay", {}) is None


async def test_a_replay_finds_the_step_that_it_would_call_next() -> None:
    def look() -> Any:
        found = current_host().find(NextCall.of_step("tool", "call-1"))
        return found and (found.idempotency_key, found.has_arguments("call-1"), found.has_arguments("call-2"))

    first, replayed, key = await in_two_passes("finds", look, lambda: current_step().idempotency_key)
    assert (first, replayed) == (None, (key, True, False))


async def test_equal_calls_each_get_their_own_fields_back() -> None:
    def look() -> Any:
        storages = [storage_in_code("call", "pay", {}) for _ in range(2)]
        loaded = [storage.load() for storage in storages]
        for number, storage in enumerate(storages):
            storage.save(b'{"number":%d}' % number, is_awaited=False)
        return loaded

    first, replayed, _ = await in_two_passes("stores", look)
    assert (first, replayed) == ([{}, {}], [{"number": 0}, {"number": 1}])


async def test_the_function_of_a_step_has_the_origin_that_releases_have_stored() -> None:
    *_, origin = await in_two_passes("origin", str, lambda: list(origin_of(current_step().call[0])))
    assert origin == ["_hosted.as_step.<locals>.run", "osprotocol.agents"]


def test_no_operation_returns_a_part_of_the_runtime() -> None:
    tree = ast.parse(inspect.getsource(adapters))
    imports = [node for node in tree.body if isinstance(node, ast.ImportFrom) and "._runtime." in node.module]
    internal = {alias.name for node in imports for alias in node.names} - {"CallbackVariables"}  # plain data
    for node in ast.walk(tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and not node.name.startswith("_"):
            assert internal.isdisjoint(re.findall(r"\w+", ast.unparse(node.returns))), node.name
