"""`testing.verify` cuts a step off after a checkpoint: what it finds then, and what it lets pass."""

import asyncio
import uuid
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from osprotocol import Context, Retry, current_step, step, task, testing, workflow
from osprotocol._runtime.core.pools import running_steps
from osprotocol.testing import verification
from osprotocol.workflow import Workflow, known_workflows

pytestmark = pytest.mark.slow

ITEMS = 5


@pytest.fixture(autouse=True)
def _forget_workflows() -> Iterator[None]:
    known = dict(known_workflows())
    yield
    known_workflows().clear()
    known_workflows().update(known)


class Folder:
    """A table that a step in a process can reach too. Each row is a file."""

    def __init__(self, path: Path) -> None:
        self.path = str(path)

    def rows(self) -> list[str]:
        return [row.read_text() for row in Path(self.path).iterdir()]

    def clear(self) -> None:
        for row in Path(self.path).iterdir():
            row.unlink()

    async def verify(self, flow: Workflow[..., Any], *args: Any, **settings: Any) -> Any:
        return await testing.Verifier(reset=self.clear, probe=self.rows, **settings).verify(flow, self.path, *args)

    async def problem_of(self, flow: Workflow[..., Any], *args: Any) -> str:
        with pytest.raises(AssertionError) as caught:
            await self.verify(flow, *args)
        return str(caught.value)


@pytest.fixture
def folder(tmp_path: Path) -> Folder:
    return Folder(tmp_path)


def upsert(folder: str, item: object) -> None:
    Path(folder, str(item)).write_text(str(item))


def insert(folder: str, item: object) -> None:
    Path(folder, uuid.uuid4().hex).write_text(str(item))


def remaining() -> range:
    return range(current_step().checkpoint or 0, ITEMS)


def correct(folder: str) -> int:
    done, total = current_step().checkpoint or (0, 0)
    for item in range(done, ITEMS):
        upsert(folder, item)
        total += item
        current_step().save_checkpoint((item + 1, total))
    return int(total)


def saves_early(folder: str) -> None:
    for item in remaining():
        current_step().save_checkpoint(item + 1)
        upsert(folder, item)


def skips_one(folder: str) -> None:
    for item in remaining():
        upsert(folder, item)
        current_step().save_checkpoint(item + 2)


def has_local_total(folder: str) -> int:
    total = 0
    for item in remaining():
        upsert(folder, item)
        total += item
        current_step().save_checkpoint(item + 1)
    return total


def inserts(folder: str) -> None:
    for item in remaining():
        insert(folder, item)
        current_step().save_checkpoint(item + 1)


def flow_of(kind: str, function: Callable[[str], Any]) -> Workflow[..., Any]:
    """Return a workflow or a task that executes the function in this way."""
    if kind == "task":
        return task(function)

    async def on_loop(folder: str) -> Any:
        await asyncio.sleep(0)
        return function(folder)

    load = step(name=function.__name__, process=kind == "process")(on_loop if kind == "async" else function)

    @workflow
    async def flow(ctx: Context, folder: str) -> Any:
        return await ctx.step(load, folder)

    return flow


every_kind = pytest.mark.parametrize("kind", ["sync", "async", "process", "task"])


@pytest.fixture
def _few_rounds(monkeypatch: pytest.MonkeyPatch) -> None:
    """Nothing varies in these steps, and each round may start processes."""
    monkeypatch.setattr(verification, "_CONFIRMATION_ROUNDS", 1)


# ------------------------------------------------------------------ what it finds


@every_kind
@pytest.mark.usefixtures("_few_rounds")
async def test_a_save_before_the_work_is_found(folder: Folder, kind: str) -> None:
    problem = await folder.problem_of(flow_of(kind, saves_early))
    assert problem.startswith(f"{__file__}:")
    assert (
        "step saves_early does not continue correctly from its checkpoint: probe() is a list of 5 in a straight run, "
        "but a list of 4, after a crash right after it saved 1. Save a checkpoint after the work"
    ) in problem


@pytest.mark.parametrize("kind", ["sync", "async", "task"])
async def test_an_index_that_is_off_by_one_is_found(folder: Folder, kind: str) -> None:
    assert "it saved 2. It skips items. Check whether" in await folder.problem_of(flow_of(kind, skips_one))


@pytest.mark.parametrize("kind", ["sync", "async", "task"])
async def test_a_total_in_a_local_variable_is_found(folder: Folder, kind: str) -> None:
    problem = await folder.problem_of(flow_of(kind, has_local_total))
    assert "is 10 in a straight run, but 7, after a crash right after it saved 3. A crash loses local" in problem


async def test_a_wrong_result_is_found_without_a_probe(folder: Folder) -> None:
    with pytest.raises(AssertionError, match="keep a running total"):
        await testing.verify(flow_of("sync", has_local_total), folder.path)


async def test_a_buffer_that_is_written_after_the_last_save_is_found(folder: Folder) -> None:
    @task
    def buffers(folder: str) -> None:
        buffered = []
        for item in remaining():
            buffered.append(item)
            current_step().save_checkpoint(item + 1)
        for item in buffered:
            upsert(folder, item)

    assert "committed or flushed" in await folder.problem_of(buffers)


async def test_an_iterator_that_loses_the_items_before_its_checkpoint_is_found(folder: Folder) -> None:
    def generate() -> Iterator[int]:
        for item in remaining():
            yield item
            current_step().save_checkpoint(item + 1)

    def load(folder: str) -> list[int]:
        return generate()

    assert "a list of 5 in a straight run, but a list of 4" in await folder.problem_of(flow_of("sync", load))


@pytest.mark.parametrize("kind", ["sync", "async", "task"])
async def test_an_item_that_is_not_idempotent_gets_advice_that_fits_checkpoints(folder: Folder, kind: str) -> None:
    finding, advice = (await folder.problem_of(flow_of(kind, inserts))).splitlines()
    assert "step inserts is not safe to repeat" in finding
    assert "Make each item idempotent" in advice


async def test_an_early_save_is_reported_together_with_an_item_that_is_not_idempotent(folder: Folder) -> None:
    @task
    def both(folder: str) -> None:
        for item in remaining():
            current_step().save_checkpoint(item + 1)
            insert(folder, item)

    problem = await folder.problem_of(both)
    assert "is not safe to repeat" in problem
    assert "does not continue correctly" in problem


async def test_an_early_save_is_found_in_a_child_run_of_a_map(folder: Folder) -> None:
    child = task(saves_early)

    @workflow
    async def flow(ctx: Context, folder: str) -> None:
        await ctx.map(child, [folder])

    assert "step saves_early does not continue correctly" in await folder.problem_of(flow)


# -------------------------------------------------------------- what it lets pass


@every_kind
async def test_a_correct_import_passes(folder: Folder, kind: str) -> None:
    assert await folder.verify(flow_of(kind, correct)) == 10


async def test_an_import_that_repeats_its_last_idempotent_item_passes(folder: Folder) -> None:
    @task
    def overlaps(folder: str) -> None:
        for item in remaining():
            upsert(folder, item)
            current_step().save_checkpoint(item)

    await folder.verify(overlaps)


@pytest.mark.parametrize("kind", ["sync", "async"])
async def test_the_dead_process_neither_retries_nor_cleans_up(folder: Folder, kind: str) -> None:
    async def on_loop(folder: str) -> int:
        return correct(folder)

    load = step(retry=Retry(1, delay_ms=0))(correct if kind == "sync" else on_loop)

    @workflow
    async def flow(ctx: Context, folder: str) -> int:
        try:
            await ctx.step(load, folder)
            return await ctx.step(load.with_options(name="once", retry=0), folder)
        except Exception:
            await ctx.step(upsert, folder, "failed")
            raise

    assert await folder.verify(flow) == 10


async def test_an_import_that_fails_halfway_and_is_retried_passes(folder: Folder) -> None:
    @task(retry=1)
    def flaky(folder: str) -> None:
        for item in remaining():
            if (item, current_step().attempt) == (2, 1):
                raise ConnectionError
            upsert(folder, item)
            current_step().save_checkpoint(item + 1)

    await folder.verify(flaky)


async def test_a_step_beside_the_import_is_not_blamed_on_its_checkpoint(folder: Folder) -> None:
    async def load(folder: str) -> None:
        await asyncio.sleep(0)
        correct(folder)

    async def beside(folder: str) -> None:
        insert(folder, "beside")
        for _ in range(50):  # it ends after the cut
            await asyncio.sleep(0)

    @workflow
    async def flow(ctx: Context, folder: str) -> None:
        await ctx.gather(ctx.step(load, folder), ctx.step(beside, folder))

    finding, advice = (await folder.problem_of(flow)).splitlines()
    assert "step beside is not safe to repeat" in finding
    assert "at_most_once" in advice


# ------------------------------------------------------------------------ its cost


async def continued_from(calls: list[int], **settings: Any) -> Counter[int]:
    """Verify a map of calls with so many items each, and count the checkpoints from which they continue."""
    checkpoints: list[int] = []

    async def count_to(end: int) -> None:
        start = current_step().checkpoint or 0
        checkpoints.append(start)
        for item in range(start, end):
            current_step().save_checkpoint(item + 1)
            await asyncio.sleep(0)

    @workflow
    async def flow(ctx: Context) -> None:
        await ctx.map(count_to, calls)

    await testing.Verifier(**settings).verify(flow)
    return Counter(filter(None, checkpoints))


async def test_a_step_is_cut_off_three_times_however_many_calls_and_items_it_has() -> None:
    assert await continued_from([3, 10_000, 7]) == {1: 1, 5_000: 1, 10_000: 1}


async def test_max_crashes_limits_the_cuts() -> None:
    assert await continued_from([9], max_crashes=0) == {}


async def test_what_a_crash_repeats_does_not_depend_on_the_workers_timer(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(running_steps, "_CHECK_INTERVAL_S", 0)
    assert await continued_from([9]) == {1: 1, 5: 1, 9: 1}
