"""Steps with processes in real programs: where the function is defined, and how the worker ends."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.patience import PATIENCE_S
from tests.processes.waiting import until
from tests.runtime.processes.steps import is_alive, pids_in

pytestmark = pytest.mark.slow

_ROOT = Path(__file__).parents[3]
_OSP = str(Path(sys.executable).with_name("osp"))
_DEFINITIONS = """
import dataclasses, logging, osprotocol

logging.basicConfig(level=logging.INFO, format="%(message)s")

@dataclasses.dataclass
class Page:
    number: int

class Torn(Exception):
    pass

@osprotocol.step(process=True, raises=(Torn,))
def turn(page: Page) -> Page:
    logging.getLogger(__name__).info("turning %d", page.number)
    if page.number == 2:
        raise Torn
    return Page(page.number + 1)

@osprotocol.workflow
async def read(ctx: osprotocol.Context) -> str:
    page = await ctx.step(turn, Page(1))
    try:
        await ctx.step(turn, page)
    except Torn:
        return f"torn at {page.number}"
"""
_RUN = "print(osprotocol.run(read))"
_GUARDED = f"{_DEFINITIONS}\nif __name__ == '__main__':\n    {_RUN}\n"
_WORKER = """
import os, pathlib, time, osprotocol
from tests.runtime.processes.steps import hang

def fork() -> None:
    if not os.fork():
        os.read(0, 1)
        os._exit(0)

@osprotocol.step(process=True)
def wait() -> int:
    with open("calls", "a") as calls:
        calls.write("x")
    while not os.path.exists("go"):
        time.sleep(0.01)
    return 1

@osprotocol.workflow
async def waits(ctx: osprotocol.Context) -> int:
    return await ctx.step(wait)

@osprotocol.workflow
async def hangs(ctx: osprotocol.Context) -> None:
    await ctx.step(osprotocol.step(process=True)(os.getpid))
    await ctx.step(fork)
    await ctx.step(hang, pathlib.Path("pids"))
"""


def environment(folder: Path) -> dict[str, str]:
    path = os.pathsep.join([str(_ROOT), *filter(None, [os.environ.get("PYTHONPATH")])])
    return os.environ | {"OSP_URL": str(folder / "runs.db"), "PYTHONPATH": path}


def python(folder: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [sys.executable, *arguments]
    return subprocess.run(
        command, cwd=folder, env=environment(folder), capture_output=True, text=True, timeout=PATIENCE_S, check=False
    )


@pytest.mark.parametrize(
    "command",
    [["book/json.py"], ["-m", "book.json"], [_OSP, "run", "book/json.py"]],
    ids=["script", "module", "file with the name of a loaded module"],
)
def test_the_function_is_found_and_logs_once(tmp_path: Path, command: list[str]) -> None:
    (tmp_path / "book").mkdir()
    (tmp_path / "book/json.py").write_text(_GUARDED)
    done = python(tmp_path, *(["-P"] if len(command) == 1 else []), *command)
    assert "torn at 2" in done.stdout, done.stderr
    assert done.stderr.splitlines().count("turning 1") == 1


def test_a_script_without_a_guard_is_not_run_again(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(f"print('top')\n{_DEFINITIONS}\n{_RUN}")
    done = python(tmp_path, "app.py")
    assert done.stdout == "top\n"
    assert "which would run it again; put the code that starts the program below" in done.stderr


def test_an_import_that_connects_starts_no_run(tmp_path: Path) -> None:
    (tmp_path / "app.py").write_text(f"{_DEFINITIONS}\nif __name__ == '__main__':\n    pass\n{_RUN}")
    done = python(tmp_path, "app.py")
    assert "imports its module, which connects; put the code" in done.stderr
    assert len(python(tmp_path, _OSP, "list", "--json").stdout.split('"workflow"')) == 2


def test_a_function_of_an_interactive_session_is_rejected(tmp_path: Path) -> None:
    assert "defined in a notebook or an interactive session" in python(tmp_path, "-c", _GUARDED).stderr


def start(folder: Path, name: str) -> subprocess.Popen[bytes]:
    (folder / "app.py").write_text(_WORKER)
    command = [sys.executable, _OSP, "run", f"app.py:{name}"]
    return subprocess.Popen(command, cwd=folder, env=environment(folder), stdin=subprocess.PIPE, start_new_session=True)


async def test_kill_9_leaves_no_orphan_although_a_fork_of_the_worker_lives(tmp_path: Path) -> None:
    with start(tmp_path, "hangs") as worker:
        try:
            await until(lambda: (tmp_path / "pids").exists() or worker.poll() is not None)
        finally:
            worker.kill()
        step, child = pids_in(tmp_path / "pids")
        await until(lambda: not is_alive(step) and not is_alive(child))


async def test_ctrl_c_lets_the_step_finish(tmp_path: Path) -> None:
    with start(tmp_path, "waits") as worker:
        try:
            await until(lambda: (tmp_path / "calls").exists() or worker.poll() is not None)
            os.killpg(worker.pid, signal.SIGINT)
        finally:
            (tmp_path / "go").touch()
    query = "import apsw; print(apsw.Connection('runs.db').execute(\"SELECT type FROM journal\").fetchall())"
    assert "step.completed" in python(tmp_path, "-c", query).stdout
