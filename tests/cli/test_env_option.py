"""``--env-file`` puts variables in place before anything reads them."""

import json
import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from osprotocol.cli.app import env_files_of
from osprotocol.cli.session import Session
from tests.cli.conftest import Osp
from tests.patience import PATIENCE_S

PROGRAM = """
import os
from osprotocol import task

AT_IMPORT = os.environ.get("SHOP_NAME")

@task
def shop_name():
    return AT_IMPORT

@task(process=True)
def in_process():
    return [os.environ.get("SHOP_NAME"), [name for name in os.environ if name.startswith("_OSP_ENV")]]
"""
SETTINGS = """
import os
INSTALLED_APPS = ["osprotocol.django"]
OSP_URL = os.environ.get("OSP_URL", "fallback.db")
NAME = os.environ.get("SHOP_NAME")
"""
READS_SETTINGS = """
from django.conf import settings
from osprotocol import task

@task
def name_in_settings():
    return settings.NAME
"""


@pytest.fixture(autouse=True)
def project(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("OSP_URL", raising=False)
    (folder / ".env").write_text("OSP_URL=named.db\nSHOP_NAME=corner\n")
    (folder / "shop.py").write_text(PROGRAM)


def python(*words: str, stdin: str = "") -> subprocess.CompletedProcess[str]:
    return subprocess.run([sys.executable, *words], input=stdin, capture_output=True, text=True, timeout=PATIENCE_S)


@pytest.mark.parametrize(
    ("line", "files"),
    [
        ("--env-file a list", ["a"]),
        ("--db x --env-file=a --json list", ["a"]),
        ("list --env-file a", ["a"]),
        ("schedule list --env-file=a", ["a"]),
        ("--env-file a run flow.py -q --env-file b word", ["a", "b"]),
        ("run flow.py -- --env-file a", []),
        ("run flow.py --key --env-file a", []),
        ("list -t --env-file=a", []),
        ("--db --env-file list", []),
        ("list --env-file", []),
    ],
)
def test_only_the_option_itself_names_a_file(line: str, files: list[str]) -> None:
    assert env_files_of(line.split()) == files


def test_the_database_and_the_import_of_the_target_have_the_variables(osp: Osp, folder: Path) -> None:
    said = osp("run", "shop.py:shop_name", "-q", "--env-file", ".env")
    assert (said.out, (folder / "named.db").exists(), (folder / ".osp").exists()) == ("corner\n", True, False)


def test_the_options_of_a_worker_have_the_variables(osp: Osp, folder: Path) -> None:
    (folder / ".env").write_text("OSP_CONCURRENCY=none")
    assert "--concurrency is set by OSP_CONCURRENCY" in osp("worker", "shop.py", "--env-file", ".env").err


def test_another_program_gets_its_environment_back(osp: Osp) -> None:
    before = dict(os.environ)
    assert "named.db" in osp("--env-file", ".env", "list").err
    assert dict(os.environ) == before


def test_a_missing_file_is_a_usage_error(osp: Osp) -> None:
    said = osp("list", "--json", "--env-file", "missing")
    assert (said.code, "cannot read missing" in json.loads(said.err)["message"]) == (2, True)


@pytest.mark.parametrize("words", [["list"], ["check", "shop.py"]])
def test_a_missing_default_database_points_to_the_unread_file(osp: Osp, words: list[str]) -> None:
    said = osp(*words)
    assert (said.code, "osp --env-file .env" in said.err) == (4, True)
    assert ".env" not in osp(*words, "--db", "missing.db").err


@pytest.mark.parametrize(
    ("session", "prefix"),
    [
        (Session(), "osp"),
        (Session("my runs.db"), "osp --db 'my runs.db'"),
        (Session(env_files=(".env",)), "osp --env-file .env"),
        (Session("x.db", env_files=(".env",)), "osp --env-file .env --db x.db"),
        (Session(env_files=("/dev/fd/63",)), "osp --db named.db"),
    ],
)
def test_a_hint_leads_to_the_same_database(monkeypatch: pytest.MonkeyPatch, session: Session, prefix: str) -> None:
    monkeypatch.setenv("OSP_URL", "named.db")
    assert session.command_prefix == prefix


@pytest.mark.slow
def test_a_step_process_has_the_variables_of_a_pipe() -> None:
    words = ["run", "shop.py:in_process", "-q", "--env-file", "/dev/stdin"]
    assert json.loads(python("-m", "osprotocol", *words, stdin="SHOP_NAME=piped").stdout) == ["piped", []]


@pytest.mark.slow
def test_a_value_outside_the_locale_stops_the_command(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (folder / ".env").write_text("SHOP_NAME=Café", encoding="utf-8")
    monkeypatch.setenv("LC_ALL", "C")
    command = [sys.executable, "-X", "utf8=0", "-m", "osprotocol", "list", "--env-file", ".env"]
    assert "line 1 of .env has a character" in subprocess.run(command, capture_output=True, text=True).stderr


@pytest.mark.slow
def test_the_child_of_reload_has_the_variables_of_a_pipe() -> None:
    reading, writing = os.pipe()
    os.write(writing, b"OSP_URL=piped.db")
    os.close(writing)
    words = ["worker", "shop.py", "--reload", "--json", "--env-file", f"/dev/fd/{reading}"]
    command = [sys.executable, "-m", "osprotocol", *words]
    with subprocess.Popen(command, pass_fds=[reading], stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as supervisor:
        os.close(reading)
        assert supervisor.stdout is not None
        try:
            line = supervisor.stdout.readline()
        finally:
            supervisor.send_signal(signal.SIGTERM)
    assert Path(json.loads(line)["database"]).name == "piped.db"


@pytest.mark.slow
@pytest.mark.parametrize("program", ["-m osprotocol", "-m django osp --settings shop_settings"])
def test_the_settings_of_django_have_the_variables(folder: Path, program: str) -> None:
    (folder / "shop_settings.py").write_text(SETTINGS)
    (folder / "reads.py").write_text(READS_SETTINGS)
    variables = "DJANGO_SETTINGS_MODULE=shop_settings\nOSP_URL=named.db\nSHOP_NAME=corner"
    done = python(*program.split(), "run", "reads.py", "-q", "--env-file", "/dev/stdin", stdin=variables)
    assert (done.stdout, [path.name for path in folder.glob("*.db")]) == ("corner\n", ["named.db"]), done.stderr


@pytest.mark.slow
@pytest.mark.parametrize(
    "words",
    [
        ["-m", "osprotocol", "run", "shop.py:shop_name"],
        ["-m", "osprotocol", "run", "shop.py:shop_name", "--detach"],
        ["-c", "import osprotocol, shop; osprotocol.run(shop.shop_name)"],
        ["-c", "import shop; shop.shop_name.delay(); shop.shop_name.delay()"],
    ],
)
def test_the_creation_of_the_default_file_points_to_the_unread_file_once(words: list[str]) -> None:
    assert [python(*words).stderr.count("osp --env-file .env") for _ in range(2)] == [1, 0]
