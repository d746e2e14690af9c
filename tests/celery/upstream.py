"""Run Celery's own integration tests with a separate worker: on Celery with Redis, and on the bridge."""

# ruff: noqa: T201

import argparse
import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree

from tests.patience import PATIENCE_S
from tests.postgres.server import Server, find_binaries, free_port, wait_for_port

ROOT = Path(__file__).resolve().parents[2]
SUITE = ROOT / ".celery" / version("celery")
FILES = ("t/integration/test_tasks.py", "t/integration/test_canvas.py")
PLUGINS = ("pytest-rerunfailures==", "pytest-timeout==")
LEAST_SHARE = 0.98
APP = "tests.celery.upstream_app"
WORKERS = {
    "celery": ["celery", "-A", f"{APP}:app", "worker"],
    "bridge": ["osp", "worker", "--celery", f"{APP}:app"],
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("-k", default="", metavar="EXPRESSION", help="selects tests, as in pytest")
    parser.add_argument("--only", choices=WORKERS, help="run one side, and compare with the other's last run")
    parser.add_argument("--postgres", action="store_true", help="the bridge uses PostgreSQL instead of SQLite")
    options = parser.parse_args()
    if shutil.which("redis-server") is None:
        parser.error("redis-server is not on the PATH: install Redis")
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that the servers are stopped
    if not SUITE.exists():
        download()
    passed = {}
    for side in WORKERS:
        whole = SUITE / f"{side}.xml"
        if options.only in (None, side):
            report = SUITE / f"{side}-selected.xml" if options.k else whole
            run(side, options.k, report, on_postgres=options.postgres and side == "bridge")
            passed[side] = outcomes(report)
        elif whole.exists():
            passed[side] = outcomes(whole)
    for side, tests in passed.items():
        print(f"{side}: {sum(tests.values())} of {len(tests)} tests passed")
    if len(passed) == 1:
        return int(not all(passed[options.only].values()))
    expected = [name for name in passed["bridge"] if passed["celery"].get(name)]
    if not expected:
        sys.exit(f"Celery passes none of these tests: see the logs in {SUITE}")
    missed = [name for name in expected if not passed["bridge"][name]]
    share = 1 - len(missed) / len(expected)
    print("".join(f"Only Celery passes {name}\n" for name in missed), end="")
    print(f"The bridge passes {len(expected) - len(missed)} of Celery's {len(expected)}: {share:.1%}")
    return int(share < LEAST_SHARE)


def download() -> None:
    """Keep the tests of the installed version, and the plugins that they need."""
    pip = [sys.executable, "-m", "pip", "-qq", "--disable-pip-version-check"]
    SUITE.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=SUITE.parent) as folder:
        wanted = f"celery=={SUITE.name}"
        subprocess.run([*pip, "download", "--no-deps", "--no-binary", "celery", "-d", folder, wanted], check=True)
        source = Path(folder, f"celery-{SUITE.name}")
        with tarfile.open(f"{source}.tar.gz") as archive:
            archive.extractall(folder, filter="data")
        for installed in ("celery", "celery.egg-info"):
            shutil.rmtree(source / installed)
        pins = (source / "requirements" / "test.txt").read_text(encoding="utf-8").splitlines()
        plugins = [pin for pin in pins if pin.startswith(PLUGINS)]
        subprocess.run([*pip, "install", "--no-deps", "--target", source, *plugins], check=True)
        source.rename(SUITE)


def run(side: str, selection: str, report: Path, *, on_postgres: bool) -> None:
    """Write pytest's report, and the worker's log beside it."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        database = str(folder / "runs.db")
        if on_postgres:
            database = stack.enter_context(Server(find_binaries() or sys.exit("PostgreSQL is not installed"))).url
        port = free_port()
        redis = f"redis://127.0.0.1:{port}/0"
        variables = {name: value for name, value in os.environ.items() if not name.startswith(("CELERY", "OSP_"))}
        variables |= {
            "PYTHONPATH": os.pathsep.join(map(str, (ROOT / "src", ROOT, SUITE))),
            "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1",
            "OSP_URL": database,
            "REDIS_HOST": "127.0.0.1",
            "REDIS_PORT": str(port),
            "TEST_BACKEND": redis,
            "TEST_BROKER": redis if side == "celery" else "",
            "TEST_SETTINGS": json.dumps(
                {} if side == "celery" else {"broker_transport": "osprotocol.celery:Transport"}
            ),
        }
        server = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", ""]
        stack.enter_context(running(server, variables, folder / "redis.log"))
        wait_for_port(port)
        program, *arguments = WORKERS[side]
        log = report.with_suffix(".log")
        print(f"Testing {side}; its worker writes to {log}", flush=True)
        worker = [str(Path(sys.executable).with_name(program)), *arguments, "-c", "4"]
        stack.enter_context(running(worker, variables, log))
        first = f"import {APP} as suite; suite.app.send_task('celery.ping').get({PATIENCE_S})"
        if subprocess.run([sys.executable, "-c", first], cwd=SUITE, env=variables, check=False).returncode:
            sys.exit(f"The worker executes no task: see {log}")
        plugins = [f"-p{name}" for name in ("celery.contrib.pytest", "pytest_rerunfailures", "pytest_timeout", APP)]
        flags = ["-v", "--tb=short", "--disable-warnings", "--timeout=900", "--force-reruns=1", "-k", selection]
        tests = [sys.executable, "-m", "pytest", *plugins, *flags, f"--junit-xml={folder / 'report'}", *FILES]
        if (code := subprocess.run(tests, cwd=SUITE, env=variables, check=False).returncode) not in (0, 1):
            sys.exit(f"pytest ended with code {code}")
        shutil.move(folder / "report", report)


@contextlib.contextmanager
def running(command: list[str], variables: dict[str, str], log: Path) -> Iterator[None]:
    with (
        log.open("wb") as output,
        subprocess.Popen(command, cwd=SUITE, env=variables, stdout=output, stderr=output, process_group=0) as process,
    ):
        try:
            yield
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)


def outcomes(report: Path) -> dict[str, bool]:
    """Whether each test passed at its last try, with all its subtests."""
    return {
        f"{case.attrib['classname'].removeprefix('t.integration.')}::{case.attrib['name']}": not any(
            child.tag in ("failure", "error", "skipped") for child in case
        )
        for case in ElementTree.parse(report).iter("testcase")
    }


if __name__ == "__main__":
    sys.exit(main())
