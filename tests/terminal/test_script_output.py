"""What `osprotocol.run()` prints, in real processes."""

import re
import shlex
import signal
import subprocess
import sys

import pytest

from tests.cli.terminal import InBackground, OnTerminal, environment, osp_process
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.slow

SCRIPT = """
import asyncio, contextlib, logging, os, signal, subprocess, sys
from pathlib import Path
import osprotocol
from osprotocol import Context, step, workflow

@step
async def wait_for_file(name: str) -> None:
    print("waiting", file=sys.stderr, flush=True)
    while not Path(name).exists():
        await asyncio.sleep(0.01)

@step
def note(text: str) -> None:
    with open("effects", "a") as file:
        file.write(text)

@step
def ask_name() -> str:
    return input("Name? ")

@step
def call_program() -> None:
    if not Path("go").exists():
        subprocess.run(["sh", "-c", "echo waiting >&2; exec sleep 600"], check=True)

@workflow
async def asks(ctx: Context) -> bool:
    return (await ctx.wait_for_approval("Drop 30 outliers?")).approved

@workflow
async def middle(ctx: Context) -> bool:
    return await ctx.run(asks)

@workflow
async def grandchild_asks(ctx: Context) -> bool:
    return await ctx.run(middle)

@workflow
async def asks_while_working(ctx: Context) -> bool:
    return (await ctx.gather(ctx.run(asks), ctx.step(wait_for_file, "go")))[0]

@workflow
async def asks_often(ctx: Context) -> None:
    await ctx.gather(*(ctx.wait_for_input(f"Number {n}?", int) for n in range(15)))

@workflow
async def listens(ctx: Context) -> int:
    return await ctx.wait_for_message("paid", int, key="A7")

@workflow
async def works(ctx: Context) -> str:
    await ctx.step(note, "once")
    ctx.report_progress(1, 2)
    await ctx.step(call_program)
    return "done"

@workflow
async def prompts(ctx: Context) -> str:
    await ctx.step(wait_for_file, "go")
    ctx.report_progress(1, 2)
    return await ctx.step(ask_name)

@step
def parse() -> None:
    raise ValueError("corrupt")

@workflow
async def fails(ctx: Context) -> None:
    await ctx.step(parse)

@workflow
async def quick(ctx: Context) -> str:
    return "done"

if __name__ == "__main__":
    if "log" in sys.argv:
        logging.basicConfig(filename="log")
    if "url" in sys.argv:
        os.environ["OSP_URL"] = "other.db"
    if "catch" in sys.argv:
        with contextlib.suppress(KeyboardInterrupt):
            osprotocol.run(works)
        Path("go").touch()
        assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
    print(osprotocol.run(globals()[sys.argv[1]].with_options(key="monday" if "key" in sys.argv else None)))
"""
PYTHON = (sys.executable, "script.py")


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT)
    return tmp_path


def finished(folder, *words):
    return subprocess.run(
        [*PYTHON, *words],
        cwd=folder,
        env=environment(),
        capture_output=True,
        text=True,
        timeout=PATIENCE_S,
        check=False,
    )


def words_in(hint):
    """Return the arguments of the command in a hint."""
    return shlex.split(re.search(r"with: osp (.*)$", hint, re.MULTILINE)[1])


@pytest.mark.parametrize("words", ["asks", "grandchild_asks", "asks_while_working", "asks log", "asks url"])
def test_the_command_beside_a_question_answers_it(folder, words):
    with InBackground(folder, *words.split(), program=PYTHON) as script:
        assert osp_process(folder, *words_in(script.expect("'Drop 30 outliers?'"))).returncode == 0
        (folder / "go").touch()
        code, out, err = script.end()
    assert (code, out, "outliers" in err) == (0, "True\n", False)


def test_many_questions_are_counted(folder):
    with InBackground(folder, "asks_often", program=PYTHON) as script:
        assert "osp inbox" in script.expect("has 5 more waits")


def test_the_command_beside_an_awaited_message_sends_it(folder):
    with InBackground(folder, "listens", program=PYTHON) as script:
        osp_process(folder, *words_in(script.expect("message 'paid'").replace("VALUE", "7")))
        assert script.end()[:2] == (0, "7\n")


def test_a_pause_is_announced(folder):
    with InBackground(folder, "listens", program=PYTHON) as script:
        run_id = script.expect("message 'paid'").split()[1]
        osp_process(folder, "pause", run_id)
        assert words_in(script.expect("is paused")) == ["resume", run_id]


def test_a_job_that_waits_for_nobody_prints_nothing(folder):
    for _ in range(2):
        done = finished(folder, "quick", "key")
        assert (done.stdout, done.stderr) == ("done\n", "")


def test_a_key_says_that_its_failure_is_an_old_one(folder):
    first, second = (finished(folder, "fails", "key") for _ in range(2))
    assert "already ended" not in first.stderr
    assert "already ended (failed)" in second.stderr
    assert words_in(second.stderr)[2:] == ["--run", "script.py:fails"]
    assert "RunFailedError" in second.stderr


def test_a_hint_finds_a_task_beside_a_script_in_another_folder(tmp_path):
    (tmp_path / "jobs").mkdir()
    (tmp_path / "jobs" / "work.py").write_text(
        "import osprotocol\n@osprotocol.task\ndef load(): return open('x').read()"
    )
    (tmp_path / "jobs" / "main.py").write_text("import osprotocol, work\nosprotocol.run(work.load)")
    with OnTerminal(tmp_path, "jobs/main.py", program=(sys.executable,)) as terminal:
        terminal.end()
    (tmp_path / "x").write_text("repaired")
    assert osp_process(tmp_path, *words_in(terminal.text)).stdout == "repaired\n"


def interrupted(folder, *words):
    """Press Ctrl-C when the bar shows the progress; return what the terminal shows."""
    with OnTerminal(folder, "works", *words, program=PYTHON) as terminal:
        terminal.expect("waiting")
        terminal.expect("1/2")
        terminal.press_ctrl_c()
        assert terminal.end() == -signal.SIGINT
    (folder / "go").touch()
    return terminal.text


def test_the_command_that_ctrl_c_prints_continues_the_run(folder):
    text = interrupted(folder)
    assert text.rstrip().endswith("KeyboardInterrupt")
    assert "CancelledError" not in text
    run_id = re.search(r"run (\w+) is in-progress", text)[1]
    with InBackground(folder, *words_in(text)):
        assert "run.completed" in osp_process(folder, "events", run_id, "--follow").stdout
    assert (folder / "effects").read_text() == "once"


def test_a_script_with_a_key_continues_when_it_is_run_again(folder):
    assert "when you repeat this script" in interrupted(folder, "key")
    assert finished(folder, "works", "key").stdout == "done\n"
    assert (folder / "effects").read_text() == "once"


def test_in_a_terminal_the_traceback_ends_with_the_retry(folder):
    with OnTerminal(folder, "fails", program=PYTHON) as terminal:
        assert terminal.end() == 1
    assert words_in(terminal.text.splitlines()[-2])[2:] == ["--run", "script.py:fails"]


def test_a_script_that_catches_ctrl_c_still_sees_later_failures(folder):
    with OnTerminal(folder, "fails", "catch", program=PYTHON) as terminal:
        terminal.expect("waiting")
        terminal.press_ctrl_c()
        assert terminal.end() == 1
    assert "RunFailedError" in terminal.text


def test_a_step_still_prompts_in_a_terminal(folder):
    with OnTerminal(folder, "prompts", program=PYTHON) as terminal:
        terminal.expect("━")
        (folder / "go").touch()
        terminal.expect("Name? ")
        terminal.type("Ann\n")
        assert terminal.end() == 0
    assert terminal.text.endswith("Name? Ann\nAnn\n")
