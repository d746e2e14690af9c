"""Ctrl-C, `--reload`, and workers that are killed."""

import asyncio
import random
import re
from collections import Counter

import pytest

from osprotocol import Workflow, connect


async def _chain(ctx, name: str, length: int) -> int:
    raise AssertionError("only the workers execute it")


chain = Workflow(_chain, name="chain")


def start(desktop, *arguments):
    return desktop.osp("run", *arguments, "--detach")


async def outcome_of(desktop, run_id):
    """Return the result, and how often the run was recovered from a crash."""
    async with connect(desktop.database, worker=False) as client:
        run = await client.get(run_id)
        return await run.result, [event.type async for event in run.events()].count("run.recovered")


@pytest.mark.parametrize("command", [["worker"], ["serve", "--port", "0"], ["worker", "--reload"]], ids=" ".join)
async def test_ctrl_c_lets_a_running_step_finish(desktop, command):
    run_id = start(desktop, "flows.py:held")
    worker = desktop.open("osp", *command, "flows.py", "--grace", "1h")
    worker.expect("waiting for the test")
    worker.press_ctrl_c()
    worker.expect("stopping")
    desktop.write("go", "")
    assert worker.exit_code() == 0
    assert "Traceback" not in worker.output
    async with connect(desktop.database, worker=False) as client:
        assert [step.result for step in await (await client.get(run_id)).steps()] == ["first"]


def test_a_second_ctrl_c_stops_at_once(desktop):
    start(desktop, "flows.py:held")
    worker = desktop.open("osp", "worker", "flows.py", "--grace", "1h")
    worker.expect("waiting for the test")
    worker.press_ctrl_c()
    worker.expect("stopping")
    worker.press_ctrl_c()
    assert worker.exit_code() == 130


async def test_a_step_whose_program_gets_the_ctrl_c_too_is_left_to_the_next_worker(desktop):
    run_id = start(desktop, "flows.py:held", "in_program=true")
    worker = desktop.open("osp", "worker", "flows.py", "--grace", "1h")
    worker.expect("waiting for the test")
    worker.press_ctrl_c()
    assert worker.exit_code() == 0
    desktop.write("go", "")
    desktop.open("osp", "worker", "flows.py")
    assert await outcome_of(desktop, run_id) == (["first", "first"], 0)


def test_ctrl_c_interrupts_a_blocking_call(desktop):
    script = desktop.open("python", "-uc", "import flows; run = flows.echo.delay('a'); print('started'); run.result()")
    script.expect("started")
    script.press_ctrl_c()
    script.expect(r"KeyboardInterrupt.*\[exit code")


async def test_a_reload_lets_a_step_and_its_program_finish_and_continues_with_the_new_code(desktop):
    run_id = start(desktop, "flows.py:held", "in_program=true")
    worker = desktop.open("osp", "worker", desktop.folder / "flows.py", "--reload", "--grace", "1h")
    worker.expect("waiting for the test")
    desktop.write("flows.py", desktop.read("flows.py").replace('"first"', '"second"'))
    worker.expect("stopping")
    desktop.write("go", "")
    assert await outcome_of(desktop, run_id) == (["first", "second"], 0)


async def test_a_running_worker_takes_over_only_once_the_other_is_killed(desktop):
    run_id = start(desktop, "flows.py:held")
    first = desktop.open("osp", "worker", "flows.py")
    first.expect("waiting for the test")
    second = desktop.open("osp", "worker", "flows.py")
    second.expect("Ctrl-C")
    assert len(desktop.osp("workers").splitlines()) == 2
    assert "waiting for the test" not in second.output
    first.kill()
    desktop.write("go", "")
    assert await outcome_of(desktop, run_id) == (["first", "first"], 1)


async def test_killed_workers_lose_no_step_and_repeat_only_those_in_flight(desktop):
    rounds, runs, length, chance = 10, 4, 60, random.Random(1)
    workers, results = [desktop.open("osp", "worker", "flows.py")], []
    workers[0].expect("Ctrl-C")
    async with connect(desktop.database, worker=False) as client:
        for round_number in range(rounds):
            names = [f"r{round_number}-{number}" for number in range(runs)]
            started = [await client.create_run(chain, name, length).start() for name in names]
            workers[-1].expect(rf"effect r{round_number}-\d+/{chance.randrange(length // 3)} ")
            workers[-1].kill()
            desktop.write("go", "")
            workers.append(desktop.open("osp", "worker", "flows.py"))
            workers[-1].expect("Ctrl-C")
            results += await asyncio.gather(*(run.result for run in started))
            (desktop.folder / "go").unlink()
    workers[-1].kill()
    calls = Counter(re.findall(r"effect (\S+)/(\d+) (\S+)\n", "".join(worker.output for worker in workers)))
    repeats_by_run = Counter(name for name, *_ in (calls - Counter(set(calls))).elements())
    assert results == [sum(range(length))] * rounds * runs
    assert len(calls) == rounds * runs * length, "each step ran, and always with the same key"
    assert set(repeats_by_run.values()) <= {1}
    assert "quick_check found no problems" in desktop.osp("doctor")


BUSY_WAKEUP_SOCKET = """
import asyncio, contextlib, signal
from osprotocol.cli.interrupt import Interrupts

async def main():
    with Interrupts(may_ask=True) as interrupts:
        with contextlib.suppress(BlockingIOError):
            while True:
                asyncio.get_running_loop()._csock.send(bytes(65536))
        signal.raise_signal(signal.SIGINT)
        await interrupts.signal_received.wait()

asyncio.run(main())
"""


def test_a_ctrl_c_prints_no_traceback_if_the_loop_is_already_being_woken(desktop):
    assert desktop.run("python", "-c", BUSY_WAKEUP_SOCKET).stderr == ""
