"""`Site`: the application of `shop.py` with its workers, on Celery's own worker or on the bridge.

Celery keeps state for its whole process, so pytest's process never imports it: `sender.py` sends for the tests.
"""

import contextlib
import json
import os
import pickle
import select
import shutil
import signal
import subprocess
import sys
import textwrap
import time
from functools import cached_property
from pathlib import Path
from types import SimpleNamespace

import pytest

from osprotocol import connect
from tests import patience
from tests.postgres.server import free_port, wait_for_port

HERE = Path(__file__).parent
_CONFIGURING = ("OSP_", "CELERY_", "DJANGO_")
_VARIABLES = {"C_FORCE_ROOT": "1", "CELERY_WORKER_LOGLEVEL": "INFO"}
PATIENCE_S = float(os.environ.get("SCENARIO_PATIENCE_S", patience.PATIENCE_S))


class SenderError(Exception):
    """The sender's code raised. The text is its traceback."""


class Process:
    """A command in a process group of its own, with its output in a file."""

    def __init__(self, command, log, **options):
        self._log = log
        self.must_live = False
        self.main_pid = None  # of a worker: the process that Celery calls MainProcess
        with log.open("wb") as output:
            streams = {"stdin": subprocess.DEVNULL, "stdout": output, "stderr": output}
            self.popen = subprocess.Popen(command, cwd=log.parent, start_new_session=True, **streams | options)
        self.pid = self.popen.pid

    @property
    def log(self):
        return self._log.read_text(encoding="utf-8", errors="replace")

    def signal(self, number=signal.SIGTERM):
        """Signal the command, and not its children."""
        self.must_live = False
        self.popen.send_signal(number)

    def wait(self):
        """Return the exit code."""
        return self.popen.wait(PATIENCE_S)

    def stop(self):
        self.signal()
        return self.wait()

    def kill(self):
        """Kill it with its children, as the loss of a machine would."""
        self.must_live = False
        if self.popen.returncode is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)
        self.wait()


class Site:
    """A folder with the application, and a Redis server of its own for the results.

    Args:
        folder: an empty one.
        url: the bridge's database. With None, Celery's own worker runs, and Redis is the broker too.
        code: is appended to the application's module.
        environment: further variables for all processes.
        settings: Celery's, as literals.
    """

    def __init__(self, folder, url, *, code="", environment=None, **settings):
        self.folder, self.url = folder, url
        self.worker = None
        self._processes, self._notes, self._read, self._held = [], [], 0, []
        inherited = {name: value for name, value in os.environ.items() if not name.startswith(_CONFIGURING)}
        self.environment = inherited | _VARIABLES | ({"OSP_URL": url} if url else {}) | (environment or {})
        port = free_port()
        self.redis_url = f"redis://127.0.0.1:{port}"
        broker = {"broker_transport": "osprotocol.celery:Transport"} if url else {"broker_url": f"{self.redis_url}/0"}
        settings = broker | {"result_backend": f"{self.redis_url}/1"} | settings
        source = (HERE / "shop.py").read_text(encoding="utf-8")
        (folder / "shop.py").write_text(f"{source}\n{textwrap.dedent(code)}", encoding="utf-8")
        (folder / "shop_settings.py").write_text(f"SETTINGS = {settings!r}", encoding="utf-8")
        shutil.copy(HERE / "django_settings.py", folder)
        (folder / "notes").touch()
        self._spawn("redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "")
        wait_for_port(port)
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        self._sender = self._spawn(sys.executable, "-P", HERE / "sender.py", **pipes).popen

    def close(self):
        for process in reversed(self._processes):
            process.kill()
        self._sender.stdout.close()
        with contextlib.suppress(BrokenPipeError):
            self._sender.stdin.close()

    @cached_property
    def version(self):
        """Celery's, such as ``(5, 4)``, for a scenario in which its own worker differs between versions."""
        return self.evaluate("import celery; celery.VERSION[:2]")

    def client(self):
        """An osprotocol client of the bridge's database, for `async with`."""
        return connect(self.url, worker=False)

    # Processes

    def _spawn(self, *command, **options):
        log = self.folder / f"{len(self._processes)}.log"
        self._processes.append(Process(command, log, env=self.environment, **options))
        return self._processes[-1]

    def osp(self, *arguments):
        return self._spawn(sys.executable, "-P", "-m", "osprotocol", *arguments)

    def celery(self, *arguments):
        return self._spawn(sys.executable, "-P", "-m", "celery", "-A", "shop:app", *arguments)

    def launch(self, *options, concurrency=2, queues=(), recycle=None):
        """Start a worker without waiting for it, for example one that will refuse to start."""
        options = [*options, "-c", str(concurrency)]
        if self.url:
            options += [f"--queue={queue}" for queue in queues] + ([f"--recycle={recycle}"] if recycle else [])
            return self.osp("worker", "--celery", "shop:app", *options)
        options += [f"--queues={','.join(queues)}"] if queues else []
        options += [f"--max-tasks-per-child={recycle}"] if recycle else []
        name = f"worker{len(self._processes)}@%h"
        return self.celery("worker", "-n", name, "--without-mingle", "--without-gossip", *options)

    def start(self, *options, **named):
        """Start a worker as `launch` does, and wait until it is ready. It becomes `self.worker`."""
        self.worker = self.launch(*options, **named)
        self.worker.must_live = True
        self.worker.main_pid = self.noted("worker_ready", group=self.worker.pid).pid
        if self.url:
            self.logged("press Ctrl-C to stop")
        return self.worker

    def start_beat(self):
        """The bridge needs none."""
        if not self.url:
            self.celery("beat").must_live = True

    # Sending

    def evaluate(self, code, **names):
        """Execute code in the sender, among the names of `shop.py` and these. Returns its last expression."""
        pickle.dump((textwrap.dedent(code), names), self._sender.stdin)
        self._sender.stdin.flush()
        if not select.select([self._sender.stdout], [], [], PATIENCE_S)[0]:
            self._sender.kill()
            self._fail(f"the sender hangs in {code}")
        error, value = pickle.load(self._sender.stdout)
        if error:
            raise SenderError(error)
        return value

    def send(self, task, *args, **options):
        """Call `apply_async` of a task or a canvas, and return the result's ID."""
        return self.evaluate(f"({task}).apply_async(args, **options).id", args=args, options=options)

    def hold(self, task="hold", **options):
        """Send a task that runs until `release`, and wait until it has begun."""
        self._held.append(id := self.send(task, **options))
        self.noted("holding", id)
        return id

    def release(self, *ids):
        """Let these held tasks end, or all."""
        for id in ids or self._held:
            (self.folder / f"release-{id}").touch()

    def ping(self, workers=1):
        return self.evaluate("app.control.ping(timeout=timeout, limit=limit)", timeout=PATIENCE_S / 2, limit=workers)

    # Observing

    def stored(self, id):
        """What the result backend has now: `state`, `value`, `error` (the name of its class) and `traceback`."""
        return SimpleNamespace(**self.evaluate("stored(id)", id=id))

    def outcome(self, id):
        """Wait for the task's end, and return what is stored."""
        ended = ("SUCCESS", "FAILURE", "REVOKED")
        return self.until(lambda: (stored := self.stored(id)).state in ended and stored, f"the end of {id}")

    def result(self, id):
        outcome = self.outcome(id)
        assert outcome.state == "SUCCESS", outcome
        return outcome.value

    def call(self, task, *args, **options):
        return self.result(self.send(task, *args, **options))

    def notes(self, kind=None, id=None, **facts):
        """What tasks, hooks and signal handlers have noted so far, in all processes."""
        with (self.folder / "notes").open("rb") as file:
            file.seek(self._read)
            lines = [line for line in file.read().splitlines(keepends=True) if line.endswith(b"\n")]
        self._read += sum(map(len, lines))
        self._notes += map(json.loads, lines)
        wanted = {name: value for name, value in {"kind": kind, "id": id, **facts}.items() if value is not None}
        return [SimpleNamespace(**note) for note in self._notes if wanted.items() <= note.items()]

    def noted(self, kind, id=None, *, times=1, **facts):
        """Wait for so many notes, and return the last of them."""
        return self.until(lambda: self.notes(kind, id, **facts)[times - 1 :], f"{times} × {kind} {id} {facts}")[0]

    def tries(self, id):
        return len(self.notes("task_prerun", id))

    def logged(self, text):
        """Wait for a line of the worker's log, and return it."""
        return self.until(lambda: [line for line in self.worker.log.splitlines() if text in line], repr(text))[0]

    @property
    def is_broken(self):
        return any(process.must_live and process.popen.poll() is not None for process in self._processes)

    def until(self, condition, what="a condition"):
        """Wait until it returns something true, and return that."""
        deadline = time.monotonic() + PATIENCE_S
        while not (value := condition()):
            if self.is_broken:
                self._fail(f"a worker ended while the test waited for {what}")
            if time.monotonic() > deadline:
                self._fail(f"waited in vain for {what}")
            time.sleep(0.02)
        return value

    def _fail(self, reason):
        logs = [f"--- {process.popen.args[2:]}\n{process.log[-3000:]}" for process in self._processes[1:]]
        pytest.fail("\n".join([f"{reason}, in {self.folder}", *logs]))
