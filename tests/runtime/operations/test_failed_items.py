"""A failure in a fan-out names its item: in the notes of errors, in the log and in the records."""

import asyncio
import itertools
import logging
from dataclasses import dataclass
from functools import partial
from typing import Annotated

import pytest
from pydantic import BaseModel, Field, PlainSerializer, SecretStr

from osprotocol import Context, Retry, step, task, testing, workflow
from osprotocol._runtime.operations.steps.failed_items import item_repr
from osprotocol.errors import PartialFailureError, RunFailedError, StepFailedError
from tests.processes.waiting import until
from tests.values.sealing import Sealed

FILES = ["a.csv", "bad.csv", "c.csv"]
ITEM = "item [1]: path=bad.csv"
_numbers = itertools.count()


def read(path: str) -> str:
    if "bad" in path:
        raise ValueError("no header")
    return path


def read_for(tenant: str, path: str, *, mode: str) -> str:
    return read(path)


@step(process=True)
def read_in_process(path: str) -> str:
    return read(path)


@task(name="failed_items_task")
def read_as_task(path: str) -> str:
    return read(path)


@workflow(name="failed_items_child")
async def read_as_child(ctx: Context, path: str) -> str:
    return await ctx.step(read, path)


@workflow(name="failed_items_folder")
async def read_folder(ctx: Context, name: str) -> list[str]:
    return await ctx.map(read, FILES)


def as_workflow(code, **options):
    async def run(ctx: Context):
        return await code(ctx)

    return workflow(name=f"failed_items_{next(_numbers)}", **options)(run)


async def failure_of(code):
    """Return the error of a run of the code, and the messages of its log."""
    async with testing.connect():
        run = await as_workflow(code).start()
        with pytest.raises(RunFailedError) as failed:
            await run.result
        return failed.value, [line.message for line in await run.read_logs()]


async def notes_of(code):
    return getattr((await failure_of(code))[0], "__notes__", [])


@pytest.mark.parametrize(
    "callee",
    [
        read,
        partial(read_for, "north", mode="fast"),
        read_as_task,
        read_as_child,
        pytest.param(read_in_process, marks=pytest.mark.slow),
    ],
)
async def test_the_error_and_the_log_of_a_run_name_the_item(callee):
    error, log = await failure_of(lambda ctx: ctx.map(callee, FILES))
    assert error.__notes__ == [ITEM]
    assert log[-1].endswith(f"({ITEM})")


async def test_the_message_of_the_error_is_unchanged():
    error, _ = await failure_of(lambda ctx: ctx.map(read, FILES))
    assert str(error) == f"run {error.run_id} failed: StepFailedError: step 'read' failed: ValueError: no header"


async def test_a_failure_outside_of_a_fan_out_has_no_note():
    assert await notes_of(lambda ctx: ctx.step(read, "bad.csv")) == []
    assert await notes_of(lambda ctx: ctx.first(ctx.step(read, "bad.csv"), ctx.sleep(60))) == []


async def test_each_try_names_the_item():
    retried = step(retry=Retry(attempts=2))(read)
    _, log = await failure_of(lambda ctx: ctx.map(retried, FILES))
    assert log[:3] == [f"step read failed (try {number}): ValueError: no header ({ITEM})" for number in (1, 2, 3)]


async def test_the_log_of_the_worker_names_the_item(caplog):
    retried = step(retry=Retry(attempts=1))(read)
    with caplog.at_level(logging.INFO, "osprotocol"):
        async with testing.connect() as client:
            await as_workflow(lambda ctx: ctx.map(retried, FILES)).start()
            await client.clock.advance(3_600)
            await until(lambda: any("see:" in message for message in caplog.messages))
    assert [ITEM in message for message in caplog.messages if "no header" in message] == [True, True]


async def test_a_step_that_times_out_names_the_item():
    @step(timeout=0.01)
    async def hang(path: str) -> None:
        await asyncio.Event().wait()

    async with testing.connect() as client:
        run = await as_workflow(lambda ctx: ctx.map(hang, ["slow.csv"])).start()
        while not (await run.refresh()).status.is_final:
            await client.clock.advance(1)
        assert run.snapshot.error.details["items"] == ["item [0]: path=slow.csv"]


async def test_a_gather_names_the_branch_and_the_arguments_of_its_failed_step():
    async def handle(ctx, path):
        async with ctx.saga():
            await ctx.step(len, path)
            await ctx.step(read, path)

    assert await notes_of(lambda ctx: ctx.gather(*(handle(ctx, path) for path in FILES))) == [ITEM]


async def test_nested_fan_outs_have_an_index_each():
    notes = await notes_of(lambda ctx: ctx.gather(ctx.map(read, ["a"]), ctx.map(read, ["a"]), ctx.map(read, FILES)))
    assert notes == ["item [2][1]: path=bad.csv"]


async def test_the_item_of_a_child_follows_that_of_its_parent():
    [note] = await notes_of(lambda ctx: ctx.map(read_folder, ["north"]))
    assert note.startswith("item [0]: name=north; child run ")
    assert note.endswith(f"failed at {ITEM}")


async def test_an_item_that_is_no_input_for_the_child_is_named():
    assert await notes_of(lambda ctx: ctx.map(read_as_child, ["a.csv", {"size": 3}])) == ["item [1]: size=3"]


async def test_the_index_of_an_item_of_a_set_is_that_of_its_result():
    paths = {"bad.csv", *map(str, range(20))}
    assert await notes_of(lambda ctx: ctx.map(read, paths)) == [f"item [{list(paths).index('bad.csv')}]: path=bad.csv"]


async def test_an_error_that_wraps_the_failure_names_the_item():
    async def code(ctx):
        try:
            await ctx.map(read, FILES)
        except StepFailedError as error:
            raise RuntimeError("the import failed") from error

    assert await notes_of(code) == [ITEM]


async def test_many_failed_items_give_a_few_notes():
    error, _ = await failure_of(lambda ctx: ctx.map(read, ["bad"] * 50, finish=True))
    named = [f"item [{index}]: path=bad" for index in range(3)]
    assert error.__notes__ == [*named, f"more items failed; see 'osp show {error.run_id}'"]


async def test_a_retry_of_the_run_names_the_item_once():
    async with testing.connect():
        run = await as_workflow(lambda ctx: ctx.map(read, FILES), retry=Retry(attempts=1)).start()
        await run.wait()
        with pytest.raises(RunFailedError) as failed:
            await (await run.retry()).result
    assert failed.value.__notes__ == [ITEM]


class Login(BaseModel):
    user: str
    pin: SecretStr
    code: str = Field(json_schema_extra={"writeOnly": True})
    password: str


def sign_in(login: Login) -> None:
    raise ValueError("refused")


@workflow(name="failed_items_sign_in")
async def sign_in_as_child(ctx: Context, login: Login) -> None:
    raise ValueError("refused")


@pytest.mark.parametrize(
    "callee", [sign_in, sign_in_as_child, task(name="failed_items_login")(sign_in)], ids=["step", "workflow", "task"]
)
async def test_the_excerpt_has_no_secrets(callee):
    login = Login(user="ann", pin="canary", code="canary", password="canary")
    error, log = await failure_of(lambda ctx: ctx.map(callee, [login]))
    assert "user=ann" in error.__notes__[0]
    assert "canary" not in str([error.__notes__, log])


@dataclass(frozen=True)
class FrozenError(Exception):
    reason: str


SHARED = KeyError("shared")
SHARED.add_note("its own")


@step(raises=(KeyError, FrozenError))
def raise_declared(kind: str) -> None:
    raise SHARED if kind == "shared" else FrozenError("frozen")


async def passes_of(code):
    """Return what the code returns in the pass before an approval, and in the replay after it."""
    seen = []

    async def with_replay(ctx):
        seen.append(await code(ctx))
        await ctx.wait_for_approval("Continue?")

    async with testing.connect(always_park=True) as client:
        run = await as_workflow(with_replay).start()
        await client.clock.settle()
        await run.approve()
        await client.clock.settle()
        assert (await run.refresh()).status == "completed"
    assert len(seen) > 1
    return seen[0], seen[-1]


@pytest.mark.parametrize(
    ("callee", "items", "expected"),
    [
        (read, ["bad.csv"], [["item [0]: path=bad.csv"]]),
        (read_as_child, ["bad.csv"], [["item [0]: path=bad.csv"]]),
        (raise_declared, ["shared"] * 2, [["its own", f"item [{index}]: kind=shared"] for index in (0, 1)]),
        (raise_declared, ["frozen"], [["item [0]: kind=frozen"]]),
    ],
)
async def test_collected_errors_have_the_same_notes_on_replay(callee, items, expected):
    async def code(ctx):
        return [error.__notes__ for error in await ctx.map(callee, items, return_exceptions=True)]

    assert await passes_of(code) == (expected, expected)
    assert SHARED.__notes__ == ["its own"]


async def test_a_partial_failure_has_the_notes_of_its_items():
    async def code(ctx):
        with pytest.raises(PartialFailureError) as failed:
            await ctx.map(read, FILES, finish=True)
        return failed.value.__notes__

    assert await passes_of(code) == ([ITEM], [ITEM])


def read_sealed(tenant: str, path: Sealed) -> str:
    return read(path)


@workflow(name="failed_items_sealed")
async def read_sealed_as_child(ctx: Context, tenant: str, path: Sealed) -> str:
    return await ctx.step(read_sealed, tenant, path)


@pytest.mark.parametrize(
    "mapped",
    [read_sealed, task(name="failed_items_sealed_task")(read_sealed), read_sealed_as_child],
    ids=["step", "task", "child"],
)
async def test_a_partial_failure_does_not_reveal_an_encrypted_item(mapped):
    async def code(ctx):
        with pytest.raises(PartialFailureError) as failed:
            await ctx.map(partial(mapped, "acme"), FILES, finish=True)
        return [one.item for one in failed.value.failures]

    assert await passes_of(code) == (["<str>"], ["<str>"])


def test_a_failure_that_a_release_recorded_keeps_the_text_of_its_item():
    without_item = StepFailedError("run", "read_sealed", "ValueError", "no header", 1)
    assert item_repr(partial(read_sealed, "acme"), "bad.csv", without_item) == "'bad.csv'"


def test_an_item_keeps_its_text_if_its_serializer_only_changes_a_notation():
    class Price(BaseModel):
        name: str
        cents: Annotated[int, PlainSerializer(str)]

    assert item_repr(print, Price(name="tea", cents=5), ValueError()) == "Price(name='tea', cents=5)"
