"""Data is compared by content and copied for each try. Live objects pass untouched."""

import argparse
import array
import io
import itertools
import sqlite3
import tempfile
import threading
from collections import ChainMap, Counter, OrderedDict, UserDict, UserList, defaultdict, deque, namedtuple
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from types import MappingProxyType, SimpleNamespace
from unittest.mock import MagicMock

import attrs
import numpy as np
import pandas as pd
import polars as pl
import pytest
from pydantic import BaseModel, ConfigDict, PrivateAttr

from osprotocol import Retry, step, testing, workflow
from osprotocol._legacy import digests as old_digests
from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._runtime.stored.fingerprints import Fingerprint
from osprotocol._values.identity.copies import Copier
from osprotocol.errors import RunFailedError

Pair = namedtuple("Pair", "items other")


@attrs.define
class Slotted:
    items: list


@dataclass(frozen=True, slots=True)
class Frozen:
    items: list


class Loose(BaseModel):
    model_config = ConfigDict(extra="allow")
    _notes: list = PrivateAttr(default_factory=list)


class ReadOnly(dict):
    def __setitem__(self, key, value):
        raise TypeError("read-only")


def put(value, index, number):
    value[index] = number


# Each kind: how it is made of a number, how a step changes it, and where the number is.
DATA = {
    "deque": (lambda n: deque([n], maxlen=3), lambda v: v.appendleft(9), lambda v: v[0]),
    "defaultdict": (lambda n: defaultdict(list, a=[n]), lambda v: put(v["a"], 0, 9), lambda v: v["a"][0]),
    "OrderedDict": (lambda n: OrderedDict(a=n), lambda v: put(v, "a", 9), lambda v: v["a"]),
    "Counter": (lambda n: Counter(a=n), lambda v: v.update("a"), lambda v: v["a"]),
    "ChainMap": (lambda n: ChainMap({"a": n}), lambda v: put(v, "a", 9), lambda v: v["a"]),
    "UserDict": (lambda n: UserDict(a=n), lambda v: put(v, "a", 9), lambda v: v["a"]),
    "UserList": (lambda n: UserList([n]), lambda v: put(v, 0, 9), lambda v: v[0]),
    "proxy": (lambda n: MappingProxyType({"a": [n]}), lambda v: put(v["a"], 0, 9), lambda v: v["a"][0]),
    "read-only dict": (lambda n: ReadOnly(a=[n]), lambda v: put(v["a"], 0, 9), lambda v: v["a"][0]),
    "view": (lambda n: {"a": [n]}.values(), lambda v: put(next(iter(v)), 0, 9), lambda v: next(iter(v))[0]),
    "named tuple": (lambda n: Pair([n], 0), lambda v: put(v.items, 0, 9), lambda v: v.items[0]),
    "namespace": (lambda n: SimpleNamespace(a=n), lambda v: setattr(v, "a", 9), lambda v: v.a),
    "argparse": (lambda n: argparse.Namespace(a=n), lambda v: setattr(v, "a", 9), lambda v: v.a),
    "attrs": (lambda n: Slotted([n]), lambda v: put(v.items, 0, 9), lambda v: v.items[0]),
    "frozen": (lambda n: Frozen([n]), lambda v: put(v.items, 0, 9), lambda v: v.items[0]),
    "extra field": (lambda n: Loose(a=[n]), lambda v: put(v.a, 0, 9), lambda v: v.a[0]),
    "bytearray": (lambda n: bytearray([n, 255]), lambda v: put(v, 0, 9), lambda v: v[0]),
    "memoryview": (lambda n: memoryview(bytearray([n])), lambda v: put(v, 0, 9), lambda v: v[0]),
    "array": (lambda n: array.array("i", [n]), lambda v: put(v, 0, 9), lambda v: v[0]),
    "beside a lock": (lambda n: [n, threading.Lock()], lambda v: put(v, 0, 9), lambda v: v[0]),
    "numpy": (lambda n: np.array([n, 7.5]), lambda v: put(v, 0, 9), lambda v: int(v[0])),
    "numpy objects": (lambda n: np.array([[n], None], dtype=object), lambda v: put(v[0], 0, 9), lambda v: v[0][0]),
    "numpy records": (lambda n: np.array([(n,)], [("a", "i4")]), lambda v: put(v["a"], 0, 9), lambda v: int(v["a"][0])),
    "frame": (lambda n: pd.DataFrame({"a": [n], "b": ["x"]}), lambda v: put(v, "a", 9), lambda v: int(v.a[0])),
    "frame of lists": (lambda n: pd.DataFrame({"a": [[n]]}), lambda v: put(v.a[0], 0, 9), lambda v: v.a[0][0]),
    "series": (lambda n: pd.Series([n], dtype="Int64"), lambda v: put(v, 0, 9), lambda v: int(v[0])),
    "series of lists": (lambda n: pd.Series([[n]]), lambda v: put(v[0], 0, 9), lambda v: v[0][0]),
    "polars": (lambda n: pl.DataFrame({"a": [n]}), lambda v: put(v, (0, "a"), 9), lambda v: v["a"][0]),
}
of_each_kind = pytest.mark.parametrize(("make", "change", "read"), DATA.values(), ids=DATA)


def digest(*args):
    return Arguments(args, {}).digest


async def result_of(body, *, parks=False, strict=False):
    flow = workflow(name="values.arguments", strict=strict)(as_flow(body))
    async with testing.connect(always_park=parks):
        return await (await flow.start()).result


def as_flow(body):
    async def flow(ctx):
        return await body(ctx)

    return flow


@of_each_kind
def test_equal_data_has_one_digest(make, change, read):
    assert digest(make(1)) == digest(make(1))


@of_each_kind
def test_other_data_has_another_digest(make, change, read):
    assert digest(make(1)) != digest(make(2))


@of_each_kind
def test_a_copy_has_the_class_of_its_original(make, change, read):
    assert type(Copier().copy(make(1))) is type(make(1))


@of_each_kind
@pytest.mark.slow
async def test_what_a_step_changes_stays_in_that_try(make, change, read):
    seen = []

    @step(retry=Retry(1, delay_ms=1))
    def changes(value) -> None:
        seen.append(read(value))
        change(value)
        if len(seen) == 1:
            raise OSError

    async def body(ctx):
        value = make(1)
        await ctx.step(changes, value)
        return read(value)

    assert (await result_of(body), seen) == (1, [1, 1])


@of_each_kind
def test_a_record_of_the_second_release_is_the_same_call(make, change, read):
    assert Arguments((make(1),), {}).differing(Fingerprint(old_digests.arguments_digest((make(1),), {}))) is None


def test_a_copy_keeps_shared_parts_and_cycles():
    shared = []
    value = [shared, shared]
    value.append(value)
    copy = Copier().copy(value)
    assert (copy[0] is copy[1], copy[0] is shared, copy[2] is copy) == (True, False, True)


def test_a_copy_of_a_model_has_its_own_private_attributes():
    model = Loose()
    Copier().copy(model)._notes.append("changed")
    assert model._notes == []


def test_a_value_with_two_cycles_has_a_digest():
    value = []
    value += [value, value]
    assert digest(value) == digest(value)


@pytest.mark.parametrize("make", [threading.Lock, object, MagicMock, itertools.count, io.StringIO])
@pytest.mark.slow
async def test_a_live_object_in_data_reaches_the_step_itself(make):
    live = make()

    async def body(ctx):
        return await ctx.step(lambda given: given["inner"][0] is live, {"inner": deque([live])})

    assert await result_of(body) is True


async def test_a_live_object_of_another_class_is_no_mismatch():
    clients = iter([threading.Lock(), MagicMock()])

    async def body(ctx):
        await ctx.step(lambda client, amount: None, next(clients), 5)
        await ctx.sleep(1)
        return "done"

    assert await result_of(body, parks=True) == "done"


async def test_a_step_gets_the_data_as_it_was_when_it_was_called():
    async def body(ctx):
        shared = [1]

        async def changes():
            shared.append(2)

        await ctx.step(len, "first")
        return (await ctx.gather(ctx.step(len, shared), changes()))[0]

    assert await result_of(body) == 1


ITERATORS = {
    "generator": lambda: (n for n in [1, 2, 3]),
    "zip": lambda: map(sum, zip([1, 2, 3], [0, 0, 0], strict=True)),
    "list": lambda: iter([1, 2, 3]),
    "chain": lambda: itertools.chain([1], [2, 3]),
}
of_each_iterator = pytest.mark.parametrize("make", ITERATORS.values(), ids=ITERATORS)


@of_each_iterator
@pytest.mark.parametrize("parks", [False, True])
async def test_a_step_gets_all_items_of_an_iterator(make, parks):
    async def body(ctx):
        total = await ctx.step(lambda held: sum(held.rows[0]), SimpleNamespace(rows=deque([make()])))
        await ctx.sleep(1)
        return total

    assert await result_of(body, parks=parks) == 6


def flaky(read):
    tries = []

    @step(retry=Retry(1, delay_ms=1))
    def total(rows) -> int:
        tries.append(None)
        if len(tries) == 1:
            read(rows)
            raise OSError("down")
        return sum(map(int, rows))

    return total


@of_each_iterator
@pytest.mark.slow
async def test_a_second_try_does_not_get_a_used_iterator(make):
    async def body(ctx):
        return await ctx.step(flaky(next), make())

    with pytest.raises(RunFailedError, match=r"down \(not tried again, because the last try may have read"):
        await result_of(body)


@pytest.mark.parametrize("kind", ["generator", "zip", "list"])
@pytest.mark.slow
async def test_a_second_try_gets_an_iterator_that_the_first_left_alone(kind):
    async def body(ctx):
        return await ctx.step(flaky(id), ITERATORS[kind]())

    assert await result_of(body) == 6


@pytest.mark.parametrize("kind", ["text", "bytes", "file"])
@pytest.mark.slow
async def test_a_second_try_reads_a_stream_from_where_the_first_began(kind, tmp_path):
    (tmp_path / "rows").write_text("100\n1\n2\n3\n")
    with (tmp_path / "rows").open() as file:
        stream = {"text": io.StringIO("100\n1\n2\n3\n"), "bytes": io.BytesIO(b"100\n1\n2\n3\n"), "file": file}[kind]
        stream.readline()

        async def body(ctx):
            return await ctx.step(flaky(next), stream)

        assert await result_of(body) == 6


async def in_batches(ctx):
    rows = iter([1, 2, 30, 40])
    first = await ctx.step(sum, itertools.islice(rows, 2))
    await ctx.sleep(1)
    return [first, await ctx.step(sum, itertools.islice(rows, 2))]


@pytest.mark.slow
async def test_two_steps_share_an_iterator_in_memory_with_a_warning():
    async with testing.connect():
        run = await workflow(name="values.arguments")(as_flow(in_batches)).start()
        result = await run.result
        warnings = [line.message for line in await run.read_logs() if line.level == "warning"]
    assert (result, ["is an iterator that step sum has read" in text for text in warnings]) == ([3, 70], [True])


@pytest.mark.slow
async def test_a_strict_workflow_may_not_share_an_iterator():
    with pytest.raises(RunFailedError, match="is an iterator that step sum has read"):
        await result_of(in_batches, strict=True)


@pytest.mark.slow
async def test_a_replay_does_not_give_a_step_the_items_that_another_has_read():
    async with testing.connect(always_park=True) as client:
        run = await workflow(name="values.arguments")(as_flow(in_batches)).start()
        await client.clock.advance(2)
        assert "gets an iterator that step sum has read" in (await run.refresh()).requests[0].prompt


class Rows:
    def __init__(self, rows):
        self.rows = rows

    def take(self):
        return next(self.rows)

    def fail(self):
        next(self.rows)
        raise OSError("down")


HOLDERS = {
    "object": lambda rows: Rows(rows).fail,
    "closure": lambda rows: lambda: Rows(rows).fail(),
    "partial": lambda rows: partial(lambda held: Rows(held).fail(), rows),
}


@pytest.mark.parametrize("hold", HOLDERS.values(), ids=HOLDERS)
@pytest.mark.slow
async def test_a_second_try_does_not_get_a_used_iterator_from_its_function(hold):
    async def body(ctx):
        await ctx.step(step(retry=Retry(1, delay_ms=1))(hold(iter([1, 2]))))

    with pytest.raises(RunFailedError, match="not tried again"):
        await result_of(body)


async def test_a_second_try_continues_an_iterator_from_outside_the_run():
    answers = iter([0, 2])

    async def body(ctx):
        return await ctx.step(step(retry=Retry(1, delay_ms=1))(lambda: 6 // next(answers)))

    assert await result_of(body) == 3


@pytest.mark.slow
async def test_a_second_try_reads_a_temporary_file_again():
    with tempfile.TemporaryFile() as file:
        file.write(b"1\n2\n3\n")
        file.seek(0)

        async def body(ctx):
            return await ctx.step(flaky(next), file)

        assert await result_of(body) == 6


@pytest.mark.slow
async def test_a_replay_does_not_give_a_method_the_items_that_another_has_read():
    async def flow(ctx):
        rows = Rows(iter([1, 2]))
        await ctx.step(rows.take)
        await ctx.sleep(1)
        await ctx.step(rows.take)

    async with testing.connect(always_park=True) as client:
        run = await workflow(name="values.arguments.rows")(flow).start()
        await client.clock.advance(2)
        assert "gets an iterator that step take has read" in (await run.refresh()).requests[0].prompt


CHANGES = {
    "StringIO": lambda: (lambda stream: stream.write("x"), io.StringIO()),
    "list": lambda: ([].append, 1),
    "Counter": lambda: ((lambda counts: lambda: counts.update("a"))(Counter()),),
}


@pytest.mark.parametrize("kind", CHANGES)
@pytest.mark.slow
async def test_a_change_that_a_replay_would_not_make_is_a_warning(kind):
    async def flow(ctx):
        await ctx.step(*CHANGES[kind]())

    async with testing.connect():
        run = await workflow(name="values.arguments.changes")(flow).start()
        await run.result
        assert [f"has changed a {kind} of its workflow" in line.message for line in await run.read_logs()] == [True]


async def test_a_cursor_is_read_in_the_thread_of_its_step():
    def rows():
        with closing(sqlite3.connect(":memory:")) as connection:
            yield from connection.execute("select 1, 'a'")

    def load() -> list[tuple[int, str]]:
        cursor = rows()
        return itertools.chain([next(cursor)], cursor)

    async def body(ctx):
        return await ctx.step(load) == [(1, "a")]

    assert await result_of(body) is True
