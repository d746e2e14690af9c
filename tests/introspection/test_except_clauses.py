"""A stopped branch runs its cleanup, however its `except` clause is spelled and however osprotocol is installed."""

import asyncio
import compileall
import concurrent.futures
import shutil
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

import osprotocol
from osprotocol import Context, testing
from osprotocol._introspection.cleanup import has_cleanup
from osprotocol._lifecycle import decide
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._runtime.core import groups
from osprotocol.errors import StepFailedError
from tests.patience import PATIENCE_S
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import done, forget, gate, held, note, outage, start

__all__ = ["forget", "held"]

ABORTED = (StepFailedError, asyncio.CancelledError)
FAILURES = (StepFailedError, ValueError)
ANYTHING = BaseException
Stopped = asyncio.CancelledError
settings = SimpleNamespace(errors=SimpleNamespace(aborted=ABORTED))
evaluated = []


class Hotel:
    __slots__ = ("in_slot",)
    in_class = ABORTED

    def __init__(self):
        self.in_slot = ABORTED

    @property
    def computed(self):
        evaluated.append("property")
        return ABORTED

    def __getattr__(self, name):
        evaluated.append("__getattr__")
        return ABORTED


class Lazy:
    CancelledError = property(lambda self: asyncio.CancelledError)


lazy = Lazy()


def loser_with(clause):
    """Return a branch that books a room, and releases it in a handler with this clause."""
    source = f"""
def outer(in_cell):
    async def loser(ctx, in_local=ABORTED, other=ValueError, hotel=Hotel()):
        try:
            await ctx.step(held, "book")
        except {clause}:
            await ctx.step(note, "release")
            raise
        done.append("booked")
    return loser
"""
    exec(source, globals(), defined := {})
    return defined["outer"](ABORTED)


async def lose(client, loser, then=lambda ctx: ctx.sleep(0)):
    async def code(ctx):
        await ctx.first(loser(ctx), ctx.sleep(1))
        await then(ctx)

    run = await start(client, code)
    await client.clock.advance(1)
    gate("book").set()
    await client.clock.settle()
    return await run.refresh()


CATCHING = [
    "ABORTED",
    "Stopped",
    "ANYTHING",
    "(KeyError, Stopped)",
    "settings.errors.aborted",
    "Hotel.in_class",
    "hotel.in_class",
    "hotel.in_slot",
    "in_local",
    "in_cell",
    "(*FAILURES, Stopped)",
    "FAILURES + (Stopped,)",
    "KeyError:\n            pass\n        except ABORTED",
]


@pytest.mark.parametrize("clause", CATCHING)
@connected
async def test_a_clause_that_holds_the_cancel_gets_it(client, clause):
    run = await lose(client, loser_with(clause))
    assert (run.status, done) == ("completed", ["book", "release"])


@pytest.mark.parametrize("clause", ["FAILURES", "(other, other)", "(*FAILURES,)", "concurrent.futures.CancelledError"])
@connected
async def test_a_clause_that_does_not_hold_it_leaves_the_branch_its_result(client, clause):
    assert concurrent.futures.CancelledError is not asyncio.CancelledError
    await lose(client, loser_with(clause))
    assert done == ["book", "booked"]


@pytest.mark.parametrize(
    ("clause", "last"),
    [
        ("hotel.computed", "booked"),
        ("hotel.missing", "booked"),
        ("undefined", "booked"),
        ("tuple(ABORTED)", "booked"),
        ("lazy.CancelledError", "release"),
    ],
)
@connected
async def test_a_clause_that_only_code_could_resolve_counts_by_its_spelling(client, clause, last):
    evaluated.clear()
    await lose(client, loser_with(clause))
    assert (done, evaluated) == (["book", last], [])


def test_a_run_does_not_stay_warm_inside_an_alias_of_base_exception():
    class Pause:
        def __await__(self):
            yield

    async def code():
        try:
            await Pause()
        except ANYTHING:
            done.append("cleanup")
            raise

    suspended = code()
    suspended.send(None)
    assert has_cleanup(suspended, Context)
    suspended.close()


async def wait_and_ship(ctx):
    await ctx.wait_for_message("go")
    await ctx.step(note, "ship")


@pytest.mark.parametrize(
    ("clause", "last"), [("ABORTED", "booked"), ("(*ABORTED,)", "booked"), ("concurrent.futures.CancelledError", None)]
)
@connected
async def test_a_stop_that_an_earlier_release_recorded_replays_by_spelling(client, monkeypatch, clause, last):
    with monkeypatch.context() as earlier:
        earlier.setattr(groups, "_effect_at", lambda attempt, position, marker, guess: guess())
        earlier.setattr(groups.stops, "was_stopped_by_spelling", lambda journal, position: True)
        earlier.setattr(decide, "NEWEST_FORMAT", SAGAS)
        run = await lose(client, loser_with(clause), wait_and_ship)
        await client.crash()
    done.clear()
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.send("go")
        assert await again.wait() == "completed"
    assert set(done) == {last, "ship"} - {None}


@pytest.mark.parametrize("clause", ["ABORTED", "concurrent.futures.CancelledError"])
@connected
async def test_a_retry_replays_a_resolved_stop_as_it_happened(client, clause):
    outage.add("ship")
    run = await lose(client, loser_with(clause), lambda ctx: ctx.step(note, "ship"))
    of_code = [what for what in done if what == "booked"]
    outage.clear()
    done.clear()
    assert await (await run.retry()).wait() == "completed"
    assert done == [*of_code, "ship"]


MOVED_PROGRAM = """
import asyncio
from osprotocol import Context, step, testing, workflow

other_has_won = asyncio.Event()

@step
async def book() -> None:
    await other_has_won.wait()

@step
async def release() -> None:
    print("released")
    raise ValueError("no such room")

async def hotel(ctx: Context) -> None:
    try:
        await ctx.step(book)
    except asyncio.CancelledError:
        await ctx.step(release)
        raise

async def other(ctx: Context) -> None:
    await ctx.sleep(1)
    other_has_won.set()

@workflow
async def trip(ctx: Context) -> None:
    await ctx.first(hotel(ctx), other(ctx))

async def main() -> None:
    async with testing.connect(autojump=False) as client:
        run = await trip.start()
        await client.clock.settle()
        await client.clock.advance(1)
        await run.wait()
        print(*[event.data["traceback"] async for event in run.events() if event.type == "step.failed"])

asyncio.run(main())
"""


@pytest.mark.slow
def test_bytecode_that_was_compiled_elsewhere_runs_the_cleanup_and_hides_our_frames(tmp_path):
    build, installed = tmp_path / "build", tmp_path / "installed"
    shutil.copytree(Path(osprotocol.__file__).parent, build / "osprotocol", ignore=shutil.ignore_patterns("*.pyc"))
    compileall.compile_dir(build, quiet=2, legacy=True)
    for source in list(build.rglob("*.py")):
        source.unlink()
    build.rename(installed)
    (installed / "trip.py").write_text(MOVED_PROGRAM)
    output = subprocess.check_output([sys.executable, "trip.py"], cwd=installed, text=True, timeout=PATIENCE_S)
    assert output.startswith("released")
    assert "in release" in output
    assert str(build) not in output
