"""The guide to batch scripts, typed in a terminal from top to bottom."""

import json
import re
import shlex
import signal
import subprocess
import sys

import pytest

from tests.cli.terminal import OnTerminal, osp_process
from tests.docs.blocks import blocks_of
from tests.files import ROOT

pytestmark = pytest.mark.slow

BLOCKS = blocks_of(ROOT / "docs" / "batch-scripts.md")
PROGRAM, WITH_CHECKPOINT, MAIN = (block.code for block in BLOCKS if block.language == "python")
CREATE, RUN, REPAIR, CRON = (block.code for block in BLOCKS if block.language == "sh")
QUESTION, FAILURE, APPROVAL = (block.code for block in BLOCKS if block.language == "text")
SLOW_WORK = "time.sleep(0.2)"
# The step notes each call instead, and waits at one file while the test interrupts the run.
OBSERVED_WORK = """open("calls", "a").write(path + "\\n")
    while "part150" in path and not Path("go").exists(): time.sleep(0.01)"""


@pytest.fixture
def folder(tmp_path):
    assert SLOW_WORK in PROGRAM
    program = PROGRAM.replace(SLOW_WORK, OBSERVED_WORK).replace("import time", "import time, warnings")
    (tmp_path / "totals.py").write_text(f"{program}\nwarnings.simplefilter('ignore', ResourceWarning)\n")
    (tmp_path / "main.py").write_text(MAIN)
    shell(CREATE, tmp_path)
    return tmp_path


def shell(commands, folder):
    subprocess.run(["bash", "-e", "-c", commands], cwd=folder, check=True)


def words(command):
    return shlex.split(command)[1:]


def check_shown(text, block):
    for line in block.splitlines():
        assert re.search(re.escape(line).replace(r"\.\.\.", ".*"), text), f"{line!r} is not in\n{text}"


def repeated_calls(folder):
    calls = (folder / "calls").read_text().split()
    assert len(set(calls)) == 200
    return sorted({path for path in calls if calls.count(path) > 1})


def test_run_interrupt_continue_fail_repair_and_retry(folder):
    with OnTerminal(folder, *words(RUN)) as terminal:
        terminal.expect("199/200")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        terminal.type("l\n")
        terminal.expect("repeat this command")
        terminal.process.kill()  # instead of waiting for the grace period of the held step
    (folder / "go").touch()

    with OnTerminal(folder, *words(RUN)) as terminal:
        terminal.expect("Enter for y")
        terminal.type("\n")
        assert terminal.end() == 1
    check_shown(terminal.text, QUESTION + FAILURE)

    repair, retry = REPAIR.splitlines()
    shell(repair, folder)
    with OnTerminal(folder, *words(retry.replace("RUN", re.search(r"osp retry (\w+)", terminal.text)[1]))) as terminal:
        terminal.expect("Approve?")
        terminal.type("y\n")
        terminal.expect("300.0")
        assert terminal.end() == 0
    assert (folder / "report.txt").read_text() == "300.0\n"
    assert repeated_calls(folder) == ["data/part150.csv", "data/part227.csv"]


def test_a_job_with_a_key_does_its_work_once(folder):
    (folder / "go").touch()
    first, second = (osp_process(folder, *words(CRON)) for _ in range(2))
    assert (first.returncode, second.returncode) == (1, 1)
    assert "had already ended" in second.stderr
    assert repeated_calls(folder) == []


def test_the_python_script_continues_after_ctrl_c_and_takes_its_answer_from_elsewhere(folder):
    (folder / "go").touch()
    shell(REPAIR.splitlines()[0], folder)
    with OnTerminal(folder, "main.py", program=(sys.executable,)) as terminal:
        terminal.expect("osp approve")
        terminal.press_ctrl_c()
        assert terminal.end() == -signal.SIGINT

    with OnTerminal(folder, "main.py", program=(sys.executable,)) as terminal:
        terminal.expect("(or: reject")
        osp_process(folder, *words(re.search(r"osp approve \S+", terminal.text)[0]))
        assert terminal.end() == 0
    check_shown(terminal.text, APPROVAL)
    assert terminal.text.endswith("300.0\n")
    assert repeated_calls(folder) == []


def test_a_retry_can_give_up_on_an_item(folder):
    (folder / "go").touch()
    failed = json.loads(osp_process(folder, *words(RUN), "--json").stdout)["id"]
    program = (folder / "totals.py").read_text().replace("finish=True", "return_exceptions=True")
    skipping = "total = sum(n for n in await ctx.map(add_up, paths, max_concurrency=8, return_exceptions=True)"
    program = re.sub(r"total = sum\(await .*", f"{skipping} if not isinstance(n, Exception))", program)
    (folder / "totals.py").write_text(program)
    with OnTerminal(folder, "retry", failed, "--run", "totals.py") as terminal:
        terminal.expect("Report a total of 298.5?")
    assert repeated_calls(folder) == ["data/part227.csv"]


@pytest.fixture
def large_file(tmp_path):
    """The only file of a script whose step saves checkpoints. It hangs at the line "4" unless "go" exists."""
    waits = """
def parse(line):
    if line == "4\\n" and not Path("go").exists():
        print("at the line 4", flush=True)
        current_step().cancelled.wait()
    return float(line)
"""
    with_checkpoint = WITH_CHECKPOINT.replace("float(line)", "parse(line)") + waits
    program = re.sub(r"@step\ndef add_up.*?\n\n\n", lambda _: with_checkpoint, PROGRAM, flags=re.DOTALL)
    (tmp_path / "totals.py").write_text(program)
    (tmp_path / "data").mkdir()
    return tmp_path / "data" / "large.csv"


def test_a_retry_begins_at_the_line_that_failed(tmp_path, large_file):
    large_file.write_text("1\n2\nn/a\n8\n")
    failed = json.loads(osp_process(tmp_path, *words(RUN), "--json").stdout)["id"]
    large_file.write_text("not read\nnot read\n5\n8\n")
    with OnTerminal(tmp_path, "retry", failed, "--run", "totals.py") as terminal:
        terminal.expect("Report a total of 16.0?")


def test_a_large_file_continues_after_ctrl_c(tmp_path, large_file):
    large_file.write_text("1\n2\n4\n8\n")
    with OnTerminal(tmp_path, *words(RUN)) as terminal:
        terminal.expect("at the line 4")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        terminal.type("l\n")
        terminal.end()
    (tmp_path / "go").touch()
    large_file.write_text("not read\nnot read\n4\n8\n")
    with OnTerminal(tmp_path, *words(RUN)) as terminal:
        terminal.expect("Enter for y")
        terminal.type("\n")
        terminal.expect("Report a total of 15.0?")
