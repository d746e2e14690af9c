"""Runs the programs of this folder, on any database."""

import json
import os
import signal
import socket
import subprocess
import sys
from contextlib import closing
from http.client import HTTPConnection
from pathlib import Path

from tests.patience import PATIENCE_S

ROOT = Path(__file__).parents[2]
_GREENLETS, _AT_EXIT = "greenlets 24 cancelled", "at exit True"
OUTPUT_BY_MODE = {
    "never": [*[_AT_EXIT] * 3, "children [0, 0, 0]", "all stored True", "late True", _AT_EXIT],
    "first": [_GREENLETS, _GREENLETS, _AT_EXIT, "child 0", _AT_EXIT],
    "preloaded": [_GREENLETS, _AT_EXIT, "child 0", _AT_EXIT],
}


def python(*arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
    environment = os.environ | variables
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=PATIENCE_S)


def check_program(mode: str, url: str) -> None:
    done = python("-W", "ignore:This process:DeprecationWarning", "-m", "tests.blocking.program", mode, OSP_URL=url)
    assert (done.stdout.splitlines(), done.stderr, done.returncode) == (OUTPUT_BY_MODE[mode], "", 0), done


def check_uwsgi(url: str, *options: str) -> None:
    """No thread of ours is left when uWSGI forks. Its workers start runs, and stay connected."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = [sys.executable, "-c", "import pyuwsgi; pyuwsgi.run()", "--processes=2", "--need-app", *options]
        command += ["--http-socket", f"fd://{listener.fileno()}", "--module", "tests.blocking.uwsgi_app"]
        address, variables = listener.getsockname(), os.environ | {"OSP_URL": url}
        server = subprocess.Popen(
            command, cwd=ROOT, env=variables, stdin=subprocess.DEVNULL, pass_fds=[listener.fileno()], process_group=0
        )
    try:
        for _ in range(4):
            with closing(HTTPConnection(*address, timeout=PATIENCE_S)) as connection:
                connection.request("POST", "/")
                assert json.load(connection.getresponse()) == [1, "pending", "pending", True]
    finally:
        os.killpg(server.pid, signal.SIGKILL)
        server.wait()


def check_django_suite(folder: Path, postgres: str = "") -> None:
    """Run `shop/suite.py` with pytest-django, as a project would."""
    done = python(
        *("-m", "pytest", "-q", "-c", os.devnull, "--rootdir", str(folder), "--noconftest", "-W", "error"),
        *("-p", "pytest_django.plugin", "-p", "pytest_osprotocol", "--ds", "tests.blocking.shop.settings"),
        "tests/blocking/shop/suite.py",
        PYTEST_DISABLE_PLUGIN_AUTOLOAD="1",
        SHOP_FOLDER=str(folder),
        SHOP_POSTGRES=postgres,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    assert "Error when trying to teardown" not in done.stdout + done.stderr
    assert not (folder / "real.db").exists()
