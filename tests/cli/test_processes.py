"""`osp` as several processes: workers, signals, kills, pipes."""

import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from osprotocol.cli.app import _MODULES_BY_COMMAND, load
from tests.cli.conftest import Osp
from tests.cli.terminal import COMMAND, InBackground, environment, osp_process
from tests.freezing import freeze
from tests.patience import PATIENCE_S
from tests.store.stores import open_store


def shown(osp: Osp, run_id: str) -> Any:
    return osp("show", run_id, "--json").json


def wait_until(osp: Osp, run_id: str, wanted: Any) -> Any:
    """Look at another process's run until it is as wanted."""
    end, run = time.monotonic() + PATIENCE_S, None
    while time.monotonic() < end:
        run = shown(osp, run_id)
        if wanted(run):
            return run
        time.sleep(0.01)
    raise AssertionError(run)


def detached(osp: Osp, *words: str) -> str:
    return osp("run", *words, "--detach").out.strip()


def test_a_worker_works_until_it_is_told_to_stop(folder: Path, osp: Osp) -> None:
    """SIGTERM parks what runs and ends it with success."""
    quick, slow = detached(osp, "flow.py:echo"), detached(osp, "flow.py:long")
    with InBackground(folder, "worker", "flow.py") as worker:
        worker.expect("executing runs of")
        assert wait_until(osp, quick, lambda run: run["status"] == "completed")["result"] == "hello"
        wait_until(osp, slow, lambda run: run["progress"]["current"] > 2)
        worker.signal(signal.SIGTERM)
        assert worker.end()[0] == 0
    left = shown(osp, slow)
    assert (left["status"], left["cancelling"]) == ("in-progress", False)


@pytest.mark.slow
def test_a_killed_workers_runs_go_on_elsewhere(folder: Path, osp: Osp) -> None:
    """kill -9, then another worker: no completed step runs again."""
    run_id = detached(osp, "flow.py:long")
    with InBackground(folder, "worker", "flow.py:long") as first:
        before = wait_until(osp, run_id, lambda run: run["progress"]["current"] > 2)["progress"]["current"]
        first.signal(signal.SIGKILL)
        first.end()
    with InBackground(folder, "worker", "flow.py:long"):
        after = wait_until(osp, run_id, lambda run: run["progress"]["current"] > before + 2)
    steps = [step["key"] for step in after["steps"]]
    assert len(steps) == len(set(steps))
    assert {step["attempts"] for step in after["steps"]} == {1}


@pytest.mark.slow
def test_a_killed_run_goes_on_with_the_same_key(folder: Path, osp: Osp) -> None:
    """`osp run --key`, kill -9, the same command again: one run, its answer is enough."""
    words = ("run", "flow.py:publish", "Tokyo", "--key", "tokyo")
    with InBackground(folder, *words) as first:
        first.expect("osp approve")
        first.signal(signal.SIGKILL)
        first.end()
    Path(folder, "answers").write_text("approve\n1.0\n", encoding="utf-8")
    said = osp_process(folder, *words, "--answers", "answers")
    assert (said.returncode, said.stdout) == (0, "1.0: draft about Tokyo\n")
    assert len(osp("list").out.splitlines()) == 1


@pytest.mark.slow
def test_a_run_without_a_terminal_waits_for_an_answer_from_elsewhere(folder: Path, osp: Osp) -> None:
    """It says the command; once that is given, the run goes on."""
    with InBackground(folder, "run", "flow.py:count", "--json") as running:
        line = running.expect("osp respond")
        request = line.partition("osp respond ")[2].split()[0]
        assert osp("respond", request, "5").code == 0
        code, out, _ = running.end()
    assert (code, json.loads(out)["result"]) == (0, 5)


@pytest.mark.slow
def test_an_interrupted_run_without_a_terminal_is_left(folder: Path, osp: Osp) -> None:
    """There is nobody to ask: SIGINT leaves it and says how it goes on."""
    with InBackground(folder, "run", "flow.py:long") as running:
        running.expect("item 1")
        running.signal(signal.SIGINT)
        running.expect("osp worker flow.py:long")
        assert running.end()[0] == 130
    run = osp("list", "--json").json
    assert (run["status"], run["cancelling"]) == ("in-progress", False)


@pytest.mark.slow
def test_a_terminated_run_is_left(folder: Path) -> None:
    """SIGTERM asks nobody."""
    with InBackground(folder, "run", "flow.py:long") as running:
        running.expect("item 1")
        running.signal(signal.SIGTERM)
        assert running.end()[0] == 143


@pytest.mark.slow
def test_a_stopped_worker_is_evicted(folder: Path, osp: Osp) -> None:
    """Its runs go to another one although its process is still there."""
    run_id = detached(osp, "flow.py:long")
    with InBackground(folder, "worker", "flow.py:long") as hanging:
        wait_until(osp, run_id, lambda run: run["progress"]["current"] > 1)
        freeze(hanging.process.pid, folder / ".osp" / "runs.db")
        (worker,) = [one for one in osp("workers", "--json").lines if one["status"] == "alive"]
        assert osp("evict", worker["id"], "--json").json == {"worker": worker["id"], "runs": 1}
        with InBackground(folder, "worker", "flow.py:long"):
            before = shown(osp, run_id)["progress"]["current"]
            wait_until(osp, run_id, lambda run: run["progress"]["current"] > before + 2)
            hanging.signal(signal.SIGKILL)


@pytest.mark.slow
def test_a_reader_that_goes_away_is_no_error(folder: Path, osp: Osp) -> None:
    """`osp ... | head -1` says nothing on standard error."""
    for number in range(3):
        detached(osp, "flow.py:echo", f"{number}")
    pipe = subprocess.Popen(
        [*COMMAND, "events", "-f"], cwd=folder, env=environment(), stdout=subprocess.PIPE, stderr=subprocess.PIPE
    )
    assert pipe.stdout is not None
    assert pipe.stderr is not None
    pipe.stdout.readline()
    pipe.stdout.close()
    detached(osp, "flow.py:echo", "one more")
    said = pipe.stderr.read()
    pipe.stderr.close()
    assert (pipe.wait(PATIENCE_S), said) == (141, b"")


@pytest.mark.slow
def test_events_follow_what_other_processes_do(folder: Path, osp: Osp) -> None:
    """`events -f` of a run ends when it is final."""
    run_id = detached(osp, "flow.py:echo")
    with InBackground(folder, "events", run_id, "-f", "--json") as following, InBackground(folder, "worker", "flow.py"):
        code, out, _ = following.end()
    assert code == 0
    assert json.loads(out.splitlines()[-1])["type"] == "run.completed"


@pytest.mark.slow
def test_logs_follow_what_other_processes_do(folder: Path, osp: Osp) -> None:
    """`logs -f` shows what is logged after it was started."""
    run_id = detached(osp, "flow.py:publish", "Tokyo")
    with InBackground(folder, "logs", run_id, "-f") as following:
        assert osp("run", "flow.py:echo", "--no-wait").code == 0
        with InBackground(folder, "worker", "flow.py"):
            wait_until(osp, run_id, lambda run: run["status"] == "awaiting")
            osp("cancel", run_id, "--force")
            code, out, _ = following.end()
    assert code == 0
    assert "drafted topic=Tokyo" in out


@pytest.mark.slow
def test_logs_follow_shows_what_a_step_sends(folder: Path, osp: Osp) -> None:
    """As it comes from another process, and without control characters."""
    run_id = detached(osp, "flow.py:greet", "go-on")
    with InBackground(folder, "worker", "flow.py"), InBackground(folder, "logs", run_id, "-f") as following:
        assert following.process.stdout is not None
        assert following.process.stdout.read(15) == "[speak] Hello, "
        (folder / "go-on").touch()
        assert following.end()[:2] == (0, "\\x1bworld\n")


@pytest.mark.slow
def test_watch_in_a_pipe_is_a_line_for_each_change(folder: Path, osp: Osp) -> None:
    """As JSON, the run."""
    detached(osp, "flow.py:echo")
    with InBackground(folder, "watch", "--json") as watching:
        assert watching.process.stdout is not None
        assert json.loads(watching.process.stdout.readline())["status"] == "pending"
        with InBackground(folder, "worker", "flow.py"):
            following = json.loads(watching.process.stdout.readline())
        watching.signal(signal.SIGINT)
        assert watching.end()[0] == 0
    assert following["status"] in ("in-progress", "completed")


@pytest.mark.slow
def test_importing_the_terminal_imports_nothing_heavy() -> None:
    """`import osprotocol.cli` needs neither Typer nor Rich nor SQLite, and the commands load without Rich."""
    code = (
        "import sys, osprotocol.cli; assert not {'typer', 'rich', 'apsw'} & set(sys.modules);"
        "from osprotocol.cli.app import load; app = load();"
        "assert not {'rich.console', 'rich.live', 'apsw'} & set(sys.modules), sys.modules"
    )
    said = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert (said.returncode, said.stderr) == (0, "")


@pytest.mark.slow
def test_following_ends_with_ctrl_c(folder: Path, osp: Osp) -> None:
    """Exit code 130, nothing on standard error."""
    run_id = detached(osp, "flow.py:echo")
    with InBackground(folder, "events", run_id, "-f", "--json") as following:
        assert following.process.stdout is not None
        assert json.loads(following.process.stdout.readline())["type"] == "run.started"
        following.signal(signal.SIGINT)
        code, _, err = following.end()
    assert (code, err) == (130, "")


def test_an_argument_that_is_no_text_is_a_usage_error(osp: Osp) -> None:
    """Bytes that are not UTF-8 never reach the database."""
    said = osp("run", "flow.py:echo", os.fsdecode(b"\xff"))
    assert (said.code, len(said.err.splitlines())) == (2, 1)


@pytest.mark.slow
def test_a_closed_standard_error_leaves_standard_output_clean(folder: Path) -> None:
    """What is for people does not get among the data."""
    words = ["sh", "-c", 'exec "$@" 2>&-', "sh", *COMMAND, "run", "flow.py:echo"]
    said = subprocess.run(
        words, cwd=folder, env=environment(), stdout=subprocess.PIPE, text=True, timeout=PATIENCE_S, check=False
    )
    assert (said.returncode, said.stdout) == (0, "hello\n")


@pytest.mark.slow
def test_an_unexpected_error_is_one_line(folder: Path) -> None:
    """No traceback, unless the variable asks for it."""
    code = (
        "import osprotocol.cli.commands.workers as w, osprotocol.cli as c\n"
        "def broken(*_): raise RuntimeError('two\\nlines')\n"
        "w.load_workflows = broken\nc.main(['workflows', 'x'])"
    )
    words = [sys.executable, "-c", code]
    said = subprocess.run(words, cwd=folder, env=environment(), capture_output=True, text=True, check=False)
    assert (said.returncode, len(said.stderr.splitlines())) == (6, 1)
    traced = {**environment(), "OSP_TRACEBACK": "1"}
    said = subprocess.run(words, cwd=folder, env=traced, capture_output=True, text=True, check=False)
    assert "Traceback" in said.stderr


def test_an_error_of_the_system_without_a_file_is_named_by_its_type(osp: Osp, monkeypatch: pytest.MonkeyPatch) -> None:
    """Such as that of a lifespan whose server is down."""

    def refuse(*_: object) -> None:
        raise ConnectionRefusedError(111, "Connection refused")

    monkeypatch.setattr("osprotocol.cli.commands.workers.load_workflows", refuse)
    assert "osp: ConnectionRefusedError: Connection refused" in osp("workflows", "x").err


def test_help_is_there_for_every_command(osp: Osp) -> None:
    """`osp` alone shows it too, with exit code 2."""
    assert osp("--help").code == 0
    assert osp().code == 2
    assert "Usage: osp run" in osp("run", "--help").out
    assert osp("--version").out.startswith("osprotocol ")


@pytest.mark.slow
def test_ctrl_c_while_it_imports_leaves_no_traceback(folder: Path) -> None:
    """Exit code 130 and not a word."""
    code = (
        "import sys\n"
        "class CtrlC:\n"
        "    def find_spec(self, name, *_):\n"
        "        if name == 'osprotocol.cli.app': raise KeyboardInterrupt\n"
        "sys.meta_path.insert(0, CtrlC())\n"
        "from osprotocol.cli import main\n"
        "main(['list'])\n"
    )
    done = subprocess.run(
        [sys.executable, "-c", code], cwd=folder, env=environment(), capture_output=True, text=True, check=False
    )
    assert (done.returncode, done.stdout, done.stderr) == (130, "", "")


def test_a_run_tells_what_else_it_goes_on_with(osp: Osp) -> None:
    """Older unfinished runs of the file, which it takes over as the only worker."""
    older = detached(osp, "flow.py:long")
    done = osp("run", "flow.py:echo")
    assert done.code == 0
    assert "also continuing 1 unfinished run of this file" in done.err
    assert "also continuing" not in osp("run", "flow.py:echo", "--quiet").err
    assert shown(osp, older)["status"] == "in-progress"


@pytest.mark.slow
def test_a_worker_tells_on_its_terminal_what_failed(folder: Path, osp: Osp) -> None:
    """At once, with the command that shows more, and without any configuration of logging."""
    with InBackground(folder, "worker", "flow.py") as worker:
        worker.expect("executing runs of")
        run_id = detached(osp, "flow.py:echo", "boom")
        worker.expect(f"run {run_id} of workflow 'echo' failed: ")
        worker.signal(signal.SIGTERM)
        worker.end()


@pytest.mark.slow
def test_a_command_tells_of_its_run_once(folder: Path) -> None:
    """The run's log is shown with it, so warnings and the failure are not written a second time beside it."""
    said = osp_process(folder, "run", "flow.py:warn").stderr
    assert said.count("look out") == 1
    assert said.count("no such ending") == 4  # the log line, twice in its traceback, and the command's last line


@pytest.mark.slow
def test_a_command_imports_neither_other_commands_nor_what_executes_steps(tmp_path: Path) -> None:
    code = "import sys; from osprotocol.cli import main\ntry: main()\nfinally: print(*sys.modules)"
    open_store(tmp_path / "runs.db").close()
    command = [sys.executable, "-c", code, "--db", str(tmp_path / "runs.db"), "--json", "list"]
    said = subprocess.run(command, capture_output=True, text=True, check=True)
    loaded = {name.removeprefix("osprotocol.") for name in said.stdout.split()}
    commands = {f"cli.commands.{name}" for name in ("runs", "accounts", "serve")}
    assert loaded & {*commands, "_http.engine", "_runtime.operations.steps.execute"} == {"cli.commands.runs"}


def test_each_command_is_loaded_from_the_module_that_defines_it() -> None:
    def modules_of(group: Any) -> tuple[str, ...]:
        return tuple(dict.fromkeys(one.callback.__module__.rpartition(".")[2] for one in group.registered_commands))

    app: Any = load()
    defined = {one.name: (one.callback.__module__.rpartition(".")[2],) for one in app.registered_commands}
    defined |= {one.name: modules_of(one.typer_instance) for one in app.registered_groups}
    assert defined == _MODULES_BY_COMMAND
