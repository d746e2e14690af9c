"""A repeated `osp run`: an interrupted run with the same input, and a key whose run has ended."""

import sys

import pytest

from osprotocol import connect
from osprotocol.cli.interactive.interrupted import ask_about_interrupted
from osprotocol.cli.interactive.terminal import Terminal
from osprotocol.cli.session import Session
from osprotocol.cli.target import load_workflow
from osprotocol.workflow import known_workflows
from tests.cli.terminal import InBackground, OnTerminal
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import new_schema

CODE = """
import asyncio
from pathlib import Path
from osprotocol import Cancel, Context, step, workflow

def note(text):
    with open("effects", "a") as file:
        file.write(text + " ")

@step
async def work(name: str) -> None:
    note(name)

@workflow
async def load(ctx: Context, name: str{more}) -> str:
    await ctx.step(work, name)
    ctx.log("worked")
    await ctx.wait_for_message("go")
    return name

@workflow
async def locked(ctx: Context) -> None:
    async with ctx.saga() as saga:
        await ctx.step(work, "lock")
        saga.undo(work, "unlock")
        await ctx.wait_for_message("go")

@workflow(cancel=Cancel(before_cancel=lambda *_: False))
async def stubborn(ctx: Context) -> None:
    await ctx.step(work, "once")
    await ctx.wait_for_message("go")

@workflow
async def outer(ctx: Context) -> str:
    return await ctx.run(load, "a")

@workflow
async def busy(ctx: Context) -> None:
    await ctx.step(work, "busy")
    await ctx.step(asyncio.sleep, 600)
"""
LOAD = ("run", "batch.py:load", "a", "--no-wait")


@pytest.fixture(autouse=True)
def batch(folder):
    (folder / "batch.py").write_text(CODE.format(more=""))


@pytest.fixture
def typed(monkeypatch):
    """The lines that a person in a terminal is going to type. A question beyond them fails the command."""
    lines = []

    async def ask(self, question, *, fresh=False):
        return lines.pop(0)

    monkeypatch.setattr(Session, "interactive", property(lambda session: not session.json))
    monkeypatch.setattr(Terminal, "ask", ask)
    return lines


def effects(folder):
    return (folder / "effects").read_text().split()


def deploy(folder, code):
    (folder / "batch.py").write_text(code)
    del sys.modules["batch"]
    known_workflows().clear()


def statuses(osp):
    return [run["status"] for run in osp("list", "--json").lines]


@pytest.mark.parametrize("line", ["", "y", " Yes ", "continue"])
def test_the_interrupted_run_continues_without_a_second_one(osp, folder, typed, line):
    osp(*LOAD)
    osp("send", "go", "null", "--run", osp("list", "--json").json["id"])
    typed.append(line)
    said = osp(*LOAD)
    assert (said.code, said.out, effects(folder), statuses(osp)) == (0, "a\n", ["a"], ["completed"])


def test_the_old_log_is_not_shown_again(osp, typed):
    osp(*LOAD)
    assert "worked" in osp("logs", osp("list", "--json").json["id"]).out
    typed.append("y")
    assert "worked" not in osp(*LOAD).err


def test_a_new_run_starts_beside_it_on_request(osp, folder, typed):
    osp(*LOAD)
    typed.extend(["what?", "n"])
    assert osp(*LOAD).code == 7
    assert (effects(folder), statuses(osp)) == (["a", "a"], ["awaiting", "awaiting"])


def test_a_restart_begins_after_the_rollback_of_the_old_run(osp, folder, typed):
    osp("run", "batch.py:locked", "--no-wait")
    typed.append("r")
    assert osp("run", "batch.py:locked", "--no-wait").code == 7
    assert (effects(folder), statuses(osp)) == (["lock", "unlock", "lock"], ["awaiting", "cancelled"])


def test_a_vetoed_restart_starts_no_run(osp, folder, typed):
    osp("run", "batch.py:stubborn", "--no-wait")
    osp("send", "go", "null", "--run", osp("list", "--json").json["id"])
    typed.append("r")
    said = osp("run", "batch.py:stubborn")
    assert "no new run was started" in said.err
    assert (effects(folder), statuses(osp)) == (["once"], ["completed"])


def test_nothing_executes_before_the_answer(osp, typed):
    osp(*LOAD)
    osp("send", "go", "null", "--run", osp("list", "--json").json["id"])
    typed.append(None)  # Ctrl-D
    assert osp(*LOAD).code == 130
    assert statuses(osp) == ["in-progress"]


def test_a_parameter_that_has_gained_a_default_is_the_same_input(osp, folder, typed):
    osp(*LOAD)
    deploy(folder, CODE.format(more=", size: int = 10"))
    typed.append("y")
    assert "has the same input" in osp(*LOAD).err


def test_a_retry_that_nobody_has_executed_is_offered(osp, typed):
    osp(*LOAD)
    old = osp("list", "--json").json["id"]
    osp("cancel", old, "--force")
    retry = osp("retry", old).out.strip()
    typed.append("y")
    assert f"Run {retry} has the same input" in osp(*LOAD).err


@pytest.mark.parametrize(
    "earlier",
    [("batch.py:load", "b", "--no-wait"), ("batch.py:outer", "--no-wait"), ("batch.py:load", "a", "-d", "--at", "1h")],
    ids=["another input", "a child run", "a run that has not begun"],
)
def test_other_unfinished_runs_cause_no_question(osp, typed, earlier):
    osp("run", *earlier)
    said = osp(*LOAD)
    assert (said.code, "interrupted" in said.err) == (7, False)


async def begin_busy():
    """Return the workflow of a run that executes a step."""
    busy = load_workflow("batch.py:busy")
    execution = await busy.start()
    await anext(event async for event in execution.events() if event.type == "step.completed")
    return busy, execution


async def test_a_run_that_its_first_process_executes_causes_no_question(typed):
    async with connect(grace=0):
        busy, _ = await begin_busy()
        assert await ask_about_interrupted(Session(), busy, ((), {})) is None


async def test_a_run_that_a_worker_has_picked_up_is_offered(typed):
    async with connect(grace=0):
        busy, execution = await begin_busy()
        last_event = execution.snapshot.event
    async with connect(grace=0) as client:
        events = (await client.get(execution.id)).events(after=last_event)
        await anext(event async for event in events if event.type == "run.claimed")
        typed.append("y")
        assert (await ask_about_interrupted(Session(), busy, ((), {}))).run_id == execution.id


@pytest.mark.postgres
def test_a_killed_run_on_postgres_is_offered_before_its_worker_counts_as_dead(osp, folder, typed, server):  # noqa: F811
    run = ("run", "batch.py:busy", "--db", f"{server.url}?schema={new_schema()}")
    with InBackground(folder, *run) as first:
        first.expect("[sleep] running")
    typed.append(None)
    said = osp(*run)
    assert (said.code, "has the same input" in said.err) == (130, True)


def test_a_restart_after_an_edit_offers_to_skip_the_cleanup(osp, folder, typed):
    osp(*LOAD)
    deploy(folder, CODE.format(more="").replace("def work(", "def other(").replace("(work,", "(other,"))
    typed.extend(["r", "y"])
    assert osp(*LOAD).code == 7
    assert (effects(folder), statuses(osp)) == (["a", "a"], ["awaiting", "cancelled"])


@pytest.mark.slow
def test_a_paused_run_says_how_to_resume_it(osp, folder):
    osp(*LOAD)
    run_id = osp("list", "--json").json["id"]
    osp("pause", run_id)
    with OnTerminal(folder, "run", "batch.py:load", "a") as terminal:
        terminal.expect("Enter for y")
        terminal.type("\n")
        terminal.expect(f"resume it with: osp resume {run_id}")


@pytest.mark.parametrize(
    "option",
    [("-q",), ("--json",), ("--detach",), ("--answers", "answers.txt"), ("--key", "monday")],
    ids=lambda option: option[0],
)
def test_these_options_start_a_new_run_without_asking(osp, folder, typed, option):
    (folder / "answers.txt").write_text("approve\n")
    osp(*LOAD)
    osp(*LOAD, *option)
    assert len(statuses(osp)) == 2


def test_each_starts_a_new_run_without_asking(osp, folder, typed):
    (folder / "inputs").write_text('{"name": "a"}\n')
    osp(*LOAD)
    osp("run", "batch.py:load", "--each", "inputs")
    assert len(statuses(osp)) == 2


def test_without_a_terminal_a_new_run_starts(osp):
    osp(*LOAD)
    assert osp(*LOAD).code == 7
    assert len(statuses(osp)) == 2


def test_a_key_says_when_its_run_had_ended_and_repeats_its_result(osp):
    first, second = (osp("run", "flow.py:echo", "--key", "monday") for _ in range(2))
    run = osp("list", "--json").json
    assert (second.code, second.out) == (0, first.out)
    assert "already ended" not in first.err
    assert f"run {run['id']}, which had already ended (completed)" in second.err
    assert f"at {run['endedAt']}" in second.err
    assert "use another key" in second.err


@pytest.mark.parametrize("options", [(), ("-q",), ("--detach",)], ids=str)
def test_a_key_whose_run_has_failed_names_the_retry_instead_of_the_old_log(osp, options):
    osp("run", "flow.py:echo", "boom", "--key", "monday")
    said = osp("run", "flow.py:echo", "boom", "--key", "monday", *options)
    assert f"osp retry {osp('list', '--json').json['id']} --run flow.py:echo\n" in said.err
    assert "Traceback" not in said.err
    assert said.code == (0 if "--detach" in options else 1)


@pytest.mark.parametrize("option", ["-q", "--json"])
def test_a_quiet_job_with_a_key_stays_quiet(osp, option):
    first, second = (osp("run", "flow.py:echo", "--key", "monday", option) for _ in range(2))
    assert second == first
    assert second.err == ""
