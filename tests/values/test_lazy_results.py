"""The iterators in a step's result are read as a part of the step."""

import threading
from collections import deque
from collections.abc import Iterable
from typing import Annotated

import pytest
from pydantic import AfterValidator, BaseModel

from osprotocol import current_step, step, testing, workflow


class Model(BaseModel):
    rows: Iterable[int]


class Query:
    def __init__(self, rows):
        self.rows = rows

    def __iter__(self):
        return self.rows


SHAPES = {
    "iterable": (Iterable[int], iter, list),
    "optional": (list[int] | None, iter, list),
    "union": (list[int] | set[int], iter, list),
    "deque": (deque[int], iter, list),
    "annotated": (Annotated[list[int], AfterValidator(sorted)], iter, list),
    "lazy object": (list[int], Query, list),
    "in a dict": (dict[str, list[int]], lambda rows: {"a": rows}, lambda result: result["a"]),
    "in a model": (Model, lambda rows: Model(rows=rows), lambda page: list(page.rows)),
}


@pytest.mark.parametrize("is_async", [False, True])
@pytest.mark.parametrize(("kind", "wrap", "unwrap"), SHAPES.values(), ids=SHAPES)
async def test_a_generator_is_read_where_its_step_runs_and_its_error_is_retried(kind, wrap, unwrap, is_async):
    on_loop, loop_thread = [], threading.current_thread()

    def rows():
        on_loop.append(threading.current_thread() is loop_thread)
        yield 1
        if current_step().attempt == 1:
            raise ConnectionError
        yield 2

    def load() -> kind:
        return wrap(rows())

    async def load_async() -> kind:
        return load()

    @workflow(name="lazy_results")
    async def flow(ctx):
        return unwrap(await ctx.step(step(retry=1)(load_async if is_async else load)))

    async with testing.connect():
        assert (await (await flow.start()).result, on_loop) == ([1, 2], [is_async] * 2)
