"""What `osp show` prints of checkpoints."""

import asyncio

import pytest

from osprotocol import Context, connect, current_step, workflow
from osprotocol.cli import output
from osprotocol.cli.commands import runs
from tests.processes.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture
def show(osp, folder):
    """Shows a run whose steps have saved these values and failed."""

    def shown(values, *options):
        async def load(number: int) -> None:
            current_step().save_checkpoint(values[number])
            raise OSError("down")

        @workflow(name="loading")
        async def loading(ctx: Context) -> None:
            await ctx.gather(*(ctx.step(load, number) for number in range(len(values))), return_exceptions=True)
            raise OSError("incomplete")

        async def fail():
            async with connect(folder / "saved.db"):
                execution = await loading.start()
                await until(lambda: execution.status.is_final)
                return execution.id

        return osp("show", asyncio.run(fail()), "--db", "saved.db", *options)

    return shown


@pytest.fixture
def terminal(monkeypatch):
    for module in (output, runs):
        monkeypatch.setattr(module, "is_stdout_terminal", lambda: True)


def lines_of(said):
    return [line for line in said.out.splitlines() if line.startswith("Checkpoint of")]


def test_a_checkpoint_is_one_line_of_redacted_json(show):
    [line] = lines_of(show([{"after": 7, "api_key": "hunter2"}]))
    assert line.endswith('load (key 1.1.1): {"after": 7, "api_key": "[redacted]"}')


def test_json_has_the_checkpoint_in_its_step(show):
    assert [step["checkpoint"] for step in show([0, None], "--json").json["steps"]] == [0, None]


def test_escape_sequences_stay_text(show):
    [line] = lines_of(show(["\x1b[2J\nStatus: completed\u202e"]))
    assert line.endswith(r'"\u001b[2J\nStatus: completed\u202e"')


@pytest.mark.usefixtures("terminal")
def test_large_checkpoints_do_not_flood_a_terminal(show):
    said = show(["x" * 60_000] * 20)
    assert len(lines_of(said)) == 5
    assert sum(map(len, lines_of(said))) < 2_000
    assert "--all' prints them" in said.out


@pytest.mark.usefixtures("terminal")
def test_all_prints_the_whole_checkpoint(show):
    assert "x" * 60_000 in show(["x" * 60_000], "--all").out
