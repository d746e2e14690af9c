"""The app's settings, what it imports, and `manage.py osp`."""

import json
import signal
import subprocess
import sys

import pytest

from tests.django.store import WITHOUT_APP, environment, facts_of, python
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.slow

MANAGE, OSP = ("-m", "django", "osp"), ("-c", "from osprotocol.cli import main; main()")
TASKS = "tests.django.store.tasks"


@pytest.fixture(scope="module")
def facts(tmp_path_factory):
    return facts_of("commands", tmp_path_factory.mktemp("store"))


def announced(folder, *arguments, **settings):
    """Start a worker, stop it, and return what it announced."""
    command, variables = [sys.executable, *arguments, "--json"], environment(folder, **settings)
    with subprocess.Popen(command, cwd=folder, env=variables, stdout=subprocess.PIPE) as worker:
        try:
            line = worker.stdout.readline()
        finally:
            worker.send_signal(signal.SIGTERM)
        assert worker.wait(PATIENCE_S) == 0
    return json.loads(line)["workflows"]


def test_run_takes_the_name_of_a_workflow(facts):
    assert facts["run"] == [0, "Hello Ann\n"]


def test_run_takes_the_path_of_a_django_task(facts):
    assert facts["run task"] == [0, "3\n"]


def test_the_file_of_an_app_is_not_imported_twice(facts):
    assert facts["run file"] == [0, "Hello Bo\n"]


def test_a_misspelled_name_gets_a_suggestion(facts):
    assert facts["misspelled"] == [4, "osp: there is no workflow or module 'gret'; did you mean greet?\n"]


def test_workflows_and_check_need_no_target(facts):
    assert {"greet", f"{TASKS}.add"} <= set(facts["workflows"])
    assert facts["check"][0] == 0


def test_the_url_may_be_an_object_of_sqlalchemy(facts):
    assert not facts["checks"]["object"]
    assert facts["url object"] == "postgresql+asyncpg://app:secret@127.0.0.1/runs"


def test_an_overridden_url_applies_and_is_restored(facts):
    assert facts["override"] == ["other.db", "runs.db"]


@pytest.mark.parametrize(
    ("case", "text"),
    [
        ("OSP_ULR", "osprotocol has no setting OSP_ULR; did you mean OSP_URL?"),
        ("OSPROTOCOL_URL", "did you mean OSP_URL?"),
        ("OSP_WORKERS", "it has OSP_URL, OSP_TOKEN, OSP_THREADS"),
        ("scheme", "OSP_URL is not valid"),
        ("type", "OSP_URL must be a URL or a path, not int"),
        ("same file", "OSP_URL is the file of the database 'default'"),
        ("token", "a database needs no token"),
        ("threads", "must be an integer of 1 or more, not '4'"),
        ("relative", "depends on the working directory"),
    ],
)
def test_a_wrong_setting_fails_a_system_check(facts, case, text):
    (problem,) = facts["checks"][case]
    assert text in problem


def test_right_settings_pass_the_system_checks(facts):
    assert facts["checks"]["right"] == []


def test_a_wrong_setting_stops_a_web_server(tmp_path):
    done = python(tmp_path, "-c", "import django; django.setup()", OSP_URL=None, OPS_URL="runs.db")
    assert "ImproperlyConfigured: osprotocol has no setting OPS_URL; did you mean OSP_URL?" in done.stderr


def test_a_wrong_setting_stops_a_command_without_a_traceback(tmp_path):
    done = python(tmp_path, *MANAGE, "list", OSP_THREADS=0)
    assert (done.returncode, "osprotocol.E003" in done.stderr, "Traceback" in done.stderr) == (2, True, False)


def test_an_import_error_in_an_app_is_not_swallowed(tmp_path):
    (tmp_path / "faulty").mkdir()
    (tmp_path / "faulty" / "__init__.py").touch()
    (tmp_path / "faulty" / "tasks.py").write_text("import not_installed\n")
    done = python(tmp_path, *OSP, "worker", INSTALLED_APPS=["osprotocol.django", "faulty"])
    assert (done.returncode, "No module named 'not_installed'" in done.stderr) == (2, True)


def test_manage_exits_with_the_code_of_osp_and_plain_osp_uses_the_same_database(tmp_path):
    failed = python(tmp_path, *MANAGE, "run", "broken", "--settings", "tests.django.store.settings")
    listed = python(tmp_path, *OSP, "list", "--json")
    assert (failed.returncode, json.loads(listed.stdout)["status"]) == (1, "failed")
    assert not (tmp_path / ".osp").exists()


def test_a_worker_needs_no_target(tmp_path):
    workflows = announced(tmp_path, *MANAGE, "worker")
    assert {"greet", "broken", f"{TASKS}.add", f"{TASKS}.elsewhere"} <= set(workflows)
    assert f"{TASKS}.send" not in workflows


def test_a_server_needs_no_target(tmp_path):
    assert {f"{TASKS}.send", f"{TASKS}.add:mail"} <= set(
        announced(tmp_path, *MANAGE, "serve", "--port=0", "--queue=mail")
    )


@pytest.mark.parametrize("settings", [{}, WITHOUT_APP], ids=["with the app", "without"])
def test_plain_osp_sets_django_up_and_executes_only_its_target(tmp_path, settings):
    assert announced(tmp_path, *OSP, "worker", "tests.django.store.workflows", **settings) == ["broken", "greet"]


def test_plain_osp_without_settings_says_what_to_do(tmp_path):
    variables = environment(tmp_path) | {"DJANGO_SETTINGS_MODULE": ""}
    command = [sys.executable, *OSP, "worker", "tests.django.store.workflows"]
    done = subprocess.run(command, cwd=tmp_path, env=variables, capture_output=True, text=True, timeout=PATIENCE_S)
    assert (done.returncode, "Django is not set up; set DJANGO_SETTINGS_MODULE" in done.stderr) == (2, True)


def test_concurrent_tasks_on_sqlite_get_a_warning(facts):
    assert facts["sqlite"] == [["osprotocol.W002"], []]
