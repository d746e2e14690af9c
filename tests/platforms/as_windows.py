"""A program that tries the library with only the names that Python has on Windows, and prints what happened.

Its arguments are the URL of a server and the name of a workflow there that asks for an approval.
"""

import asyncio
import contextlib
import importlib
import io
import json
import os
import select
import shutil
import signal
import socket
import sys
import types

import pytest

# Other libraries take the real system's branches: they cannot load Windows' own modules here.
for name in ("anyio._backends._asyncio", "concurrent.futures.thread", "ctypes", "django.test", "getpass", "httpx2"):
    importlib.import_module(name)
for name in ("httpcore2", "multiprocessing.connection", "pydantic.main", "rich.console", "typer", "uuid", "zoneinfo"):
    importlib.import_module(name)
asyncio.new_event_loop().close()

POSIX_ONLY = {
    os: "chown fchown fork geteuid getpgid getuid killpg pipe2 register_at_fork setsid uname O_CLOEXEC O_NONBLOCK",
    signal: "SIGALRM SIGCHLD SIGHUP SIGKILL SIGPIPE SIGQUIT SIGUSR1 SIG_BLOCK SIG_SETMASK alarm pthread_sigmask",
    select: "POLLIN POLLOUT epoll poll",
    socket: "MSG_DONTWAIT",
}
for module, names in POSIX_ONLY.items():
    for name in names.split():
        vars(module).pop(name, None)
sys.modules.update(dict.fromkeys(("fcntl", "grp", "pty", "pwd", "resource", "termios", "tty")))
sys.modules["msvcrt"] = types.SimpleNamespace(kbhit=lambda: False)
asyncio.SelectorEventLoop.add_reader = asyncio.SelectorEventLoop.add_signal_handler = None
shutil._use_fd_functions = False  # as on Windows: `rmtree` would need O_NONBLOCK
os.environ["USERNAME"] = "ann"
sys.platform = "win32"

import osprotocol  # noqa: E402
from osprotocol.cli import main  # noqa: E402

URL, WORKFLOW = sys.argv[1:]
POSTGRES = "postgresql:///runs?host=/no/such/folder"


@osprotocol.workflow(name=WORKFLOW)
async def asks(ctx: osprotocol.Context) -> str:
    raise AssertionError("only the server executes it")


def outcome(function):
    try:
        return function()
    except Exception as error:  # noqa: BLE001
        return type(error).__name__


def osp(*words):
    with contextlib.redirect_stdout(io.StringIO()) as out, contextlib.redirect_stderr(io.StringIO()) as err:
        try:
            main([*words, "--json"])
        except SystemExit as ended:
            return ended.code, out.getvalue() or json.loads(err.getvalue())["code"]


async def approved(client):
    async with client:
        execution = await asks.start()
        async for event in execution.events():
            if event.type == "request.opened":
                await execution.approve()
        return await execution.result


async def prompted():
    from osprotocol.cli.interactive.terminal import Terminal

    reading, writing = os.pipe()
    os.dup2(reading, 0)
    withdrawn = asyncio.create_task(Terminal().ask("first?"))
    await asyncio.sleep(0)
    withdrawn.cancel()
    await asyncio.wait([withdrawn])
    os.write(writing, "Zoë\r\n".encode())
    return await Terminal().ask("second?")


def in_django():
    import django
    from django.conf import settings

    settings.configure(INSTALLED_APPS=["osprotocol.django"], OSP_URL=URL)
    django.setup()
    return osprotocol.blocking().get(osprotocol.start(asks)).id is not None


def under_pytest():
    with open("test_it.py", "w") as file:
        file.write("def test_plain(): pass\ndef test_fixture(osp): pass\n")
    with contextlib.redirect_stdout(io.StringIO()) as out:
        pytest.main(["-q", "-s", "-p", "pytest_osprotocol", "-p", "no:faulthandler", "--tb=line", "test_it.py"])
    return ("1 passed, 1 error" in out.getvalue() and "UnsupportedPlatformError" in out.getvalue()) or out.getvalue()


def fixture():
    with importlib.import_module("osprotocol.testing.blocking").connect_blocking():
        pass


embedded = {
    "default": lambda: asyncio.run(approved(osprotocol.connect())),
    "file": lambda: asyncio.run(approved(osprotocol.connect(r"C:\Users\ann@corp\runs.db"))),
    "postgres": lambda: asyncio.run(approved(osprotocol.connect(POSTGRES))),
    "testing": lambda: asyncio.run(approved(importlib.import_module("osprotocol.testing").connect())),
    "fixture": fixture,
    "run": lambda: osprotocol.run(asks),
    "start": lambda: osprotocol.start(asks),
}
commands = ("worker flow.py", "serve", "list", "doctor", f"migrate --db {POSTGRES}", f"list --db {POSTGRES}")
facts = {
    "embedded": {name: outcome(function) for name, function in embedded.items()},
    "embedded commands": {line: osp(*line.split()) for line in commands},
    "files": os.listdir(),
    "help": osp("--help")[0],
    "async": asyncio.run(approved(osprotocol.connect(URL))),
    "prompt": asyncio.run(prompted()),
}
os.environ |= {"OSP_URL": URL, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
run_id = osprotocol.start(asks)
facts["blocking"] = osprotocol.blocking().get(run_id).id == run_id
with open("answers.txt", "w", encoding="utf-16", newline="\r\n") as answers:
    answers.write("approve\n")
facts["run"] = json.loads(osp("run", WORKFLOW, "--answers", "answers.txt")[1])["result"]
facts["commands"] = [osp(*words)[0] for words in (["list"], ["show", run_id], ["inbox"], ["cancel", run_id])]
facts["django"] = in_django()
facts["pytest"] = under_pytest()
sys.stdout.write(json.dumps(facts))
