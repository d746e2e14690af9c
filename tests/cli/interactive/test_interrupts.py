"""What a run does while `osp run` asks about Ctrl-C, and while a debugger has its terminal."""

import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.conftest import Osp
from tests.cli.terminal import OnTerminal
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.slow

CODE = """
import asyncio, pathlib, sys, time
from osprotocol import workflow

def wait_for_test():
    print("step waits")
    while not pathlib.Path("go").exists():
        time.sleep(0.01)

async def note(text):
    with open("notes", "a") as file:
        print(text, file=file)

@workflow
async def child(ctx):
    try:
        await ctx.step(wait_for_test)
        asyncio.get_running_loop().call_later(0.3, print, "mail is overdue")
        await ctx.step(note, "mail")
    finally:
        await ctx.step(note, "child")

@workflow
async def tidy(ctx):
    await ctx.step(note, "parent")

@workflow
async def parent(ctx):
    try:
        await ctx.run(child)
    finally:
        await ctx.run(tidy)

def in_thread():
    breakpoint()
    return 1

async def on_loop():
    breakpoint()
    return 1

@workflow
async def debugged(ctx, where: str):
    await ctx.step(wait_for_test)
    await ctx.step(globals()[where])
    await ctx.sleep(3600)
"""


@pytest.fixture
def asked(folder: Path) -> Iterator[OnTerminal]:
    """The question is open, and a child run has come to its next step."""
    (folder / "mails.py").write_text(CODE)
    with OnTerminal(folder, "run", "mails.py:parent", "--key", "k") as terminal:
        terminal.expect("step waits")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        (folder / "go").touch()
        terminal.expect("mail is overdue")
        yield terminal


def test_a_cancel_runs_only_the_cleanups(asked: OnTerminal, folder: Path) -> None:
    asked.type("c\n")
    assert asked.end() == 3
    assert sorted((folder / "notes").read_text().split()) == ["child", "parent"]


@pytest.mark.parametrize("how", ["l\n", "\x04", "hang up", signal.SIGHUP, signal.SIGKILL])
def test_a_run_that_is_left_needs_no_resume(asked: OnTerminal, folder: Path, how: str | signal.Signals) -> None:
    if how == "hang up":
        with Path(os.devnull).open() as nothing:
            os.dup2(nothing.fileno(), asked._ours)
    elif isinstance(how, str):
        asked.type(how)
    else:
        asked.process.send_signal(how)
    asked.process.wait(PATIENCE_S)
    assert not (folder / "notes").exists()
    with OnTerminal(folder, "run", "mails.py:parent", "--key", "k") as again:
        assert again.end() == 0
    assert (folder / "notes").read_text().split() == ["mail", "child", "parent"]


def parent_id(osp: Osp) -> str:
    return str(osp("list", "--workflow", "parent", "--json").lines[0]["id"])


def test_a_pause_from_elsewhere_stays(asked: OnTerminal, osp: Osp) -> None:
    osp("pause", parent_id(osp))
    asked.type("l\n")
    assert asked.end() == 130
    assert "paused" in osp("show", parent_id(osp)).out


def test_a_cancel_from_elsewhere_ends_the_question(asked: OnTerminal, osp: Osp, folder: Path) -> None:
    osp("cancel", parent_id(osp))
    assert asked.end() == 3
    assert sorted((folder / "notes").read_text().split()) == ["child", "parent"]


@pytest.mark.parametrize("where", ["in_thread", "on_loop"])
def test_the_bar_keeps_off_a_debuggers_prompt_and_returns(folder: Path, where: str) -> None:
    (folder / "mails.py").write_text(CODE)
    with OnTerminal(folder, "run", "mails.py:debugged", where) as terminal:
        terminal.expect("━")
        (folder / "go").touch()
        terminal.expect("(Pdb) ")
        terminal.type("p time.sleep(0.5) or 6 * 7000\n")
        terminal.expect("42000")
        assert "━" not in terminal.text.partition("(Pdb) ")[2]
        terminal.type("c\n")
        terminal.expect("━")


def test_an_unknown_answer_is_asked_again(asked):
    asked.type("y\n")
    asked.expect("Type c to cancel")
    asked.type("c\n")
    assert asked.end() == 3


def test_the_question_waits_until_the_debugger_continues(folder):
    (folder / "mails.py").write_text(CODE)
    (folder / "go").touch()
    with OnTerminal(folder, "run", "mails.py:debugged", "in_thread") as terminal:
        terminal.expect("(Pdb) ")
        terminal.press_ctrl_c()
        terminal.type("p time.sleep(0.5) or 6 * 7000\n")
        terminal.expect("42000")
        assert "(c/l" not in terminal.text
        terminal.type("c\n")
        terminal.expect("(c/l")
