"""`osp` starts quickly, and users' code does not notice how."""

import gc
import os
import subprocess
import sys
import threading

import pytest

from osprotocol._foundation.exit import process_exit
from osprotocol.cli._collector import gc_paused

APP = """
import gc, os, weakref, osprotocol

class Cycle:
    def __init__(self, name):
        self.name, self.me = name, self
    def __del__(self, write=os.write):
        write(1, b"finalized " + self.name + b"\\n")

held = Cycle(b"global")
Cycle(b"garbage")
weakref.finalize(held, os.write, 1, b"finalized weakref\\n")

@osprotocol.task
def work(): ...

print("collector", gc.isenabled(), gc.get_freeze_count() < 1_000)  # Python 3.12 freezes some objects itself
"""


@pytest.mark.slow
@pytest.mark.parametrize(("words", "settings"), [(["workflows", "shop.py"], ""), (["--help"], "shop")])
def test_finalizers_run_at_exit(tmp_path, words, settings):
    """The same ones as in 0.4.0, for a target and for Django's settings."""
    (tmp_path / "shop.py").write_text(APP)
    command = [sys.executable, "-m", "osprotocol", *words]
    said = subprocess.check_output(
        command, cwd=tmp_path, env=os.environ | {"DJANGO_SETTINGS_MODULE": settings}, text=True
    )
    assert {"finalized global", "finalized garbage", "finalized weakref", "collector True True"} <= {*said.splitlines()}


@pytest.mark.slow
@pytest.mark.parametrize(
    ("before", "last_words"),
    [
        (APP, "finalized global"),
        ("import os; file = open(os.dup(1), 'w'); file.write('unflushed')", "unflushed"),
        ("import atexit, gc; atexit.register(lambda: print('frozen', gc.get_freeze_count() > 1_000))", "frozen True"),
    ],
    ids=["cycle", "file", "nothing"],
)
def test_the_help_skips_the_last_collections_only_without_finalizers(before, last_words):
    program = f"{before}\nfrom osprotocol.cli import main; main()"
    assert last_words in subprocess.check_output([sys.executable, "-c", program, "--help"], text=True)


@pytest.mark.slow
def test_the_help_loads_no_runtime_no_engine_and_no_store():
    program = "import sys; from osprotocol.cli.app import load; load(); print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    slow_to_import = ("_runtime.core", "_engine.", "_http.engine", "_store.interface", "protocol._varying")
    assert [name for name in modules if name.removeprefix("osprotocol.").startswith(slow_to_import)] == []


@pytest.mark.parametrize(("is_ours", "threads", "is_paused"), [(True, 1, True), (True, 2, False), (False, 1, False)])
def test_the_collector_pauses_only_for_our_code_and_resumes_after_an_error(monkeypatch, is_ours, threads, is_paused):
    monkeypatch.setattr(process_exit, "is_ours", is_ours)
    monkeypatch.setattr(threading, "active_count", lambda: threads)
    with pytest.raises(ImportError) as raised, gc_paused():
        raise ImportError(not gc.isenabled())
    assert (raised.value.args, gc.isenabled()) == ((is_paused,), True)
