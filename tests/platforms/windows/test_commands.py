"""`osp` with Windows' paths, code page and console, and what it says about the features that are missing there."""

import asyncio
import json
import subprocess

import pytest

import osprotocol
from osprotocol.errors import UnsupportedPlatformError
from tests.platforms.windows.desktop import PROGRAMS

TEXT = "Zoë 東京 🚀"
POSTGRES = "postgresql:///runs?host=/no/such/folder"
ADVICE = "is not supported on Windows; run it in WSL, and reach its 'osp serve' from here with the HTTP client"


@pytest.mark.parametrize("target", ["{}\\one.py", "{}\\one.py:one", ".\\one.py"])
def test_a_target_may_have_a_drive_and_backslashes(desktop, target):
    desktop.write("one.py", "from osprotocol import task\n@task\ndef one(): return 1\n")
    assert desktop.osp("run", target.format(desktop.folder)) == "1"


def test_json_survives_the_legacy_code_page(desktop):
    assert json.loads(desktop.osp("run", "flows.py:echo", TEXT, "--json"))["result"] == TEXT


def test_text_that_the_code_page_lacks_is_escaped(desktop):
    assert desktop.osp("run", "flows.py:echo", "a 🚀") == "a \\U0001f680"


def test_a_printed_command_is_quoted_for_powershell(desktop):
    desktop.write("Ann's flows.py", desktop.read("flows.py"))
    done = desktop.run("osp", "run", ".\\Ann's flows.py:echo", "a", "--detach")
    assert "osp worker '.\\Ann''s flows.py:echo'" in done.stderr


def test_a_closed_pipe_ends_a_command_quietly(desktop):
    pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
    with subprocess.Popen([*PROGRAMS["osp"], "doctor"], cwd=desktop.folder, **pipes) as process:
        process.stdout.close()
        assert (process.stderr.read(), process.wait()) == (b"", 141)


def test_a_prompt_takes_any_character_and_backspace(desktop):
    window = desktop.open("osp", "run", "flows.py:ask", is_interactive=True)
    window.type(f"{TEXT}🙁\b à\r", after="Your name?")
    assert window.exit_code() == 0
    run = json.loads(desktop.osp("list", "--json"))
    assert json.loads(desktop.osp("show", run["id"], "--json"))["result"] == f"{TEXT} à"


def test_keys_for_a_question_that_ctrl_c_withdraws_do_not_answer_the_next(desktop):
    window = desktop.open("osp", "run", "flows.py:ask", is_interactive=True)
    window.type("half", after="Your name?")
    window.press_ctrl_c(after="half")
    window.type("c\r", after="ancel")
    window.exit_code()
    assert "cancelled" in desktop.osp("list")


def test_a_second_server_cannot_take_the_port_of_the_first(desktop):
    port = desktop.open("osp", "serve", "--port", "0").expect(r"serving http://\S+:(\d+)")[1]
    assert "already in use" in desktop.run("osp", "serve", "--port", port, code=6).stderr


def test_a_command_runs_a_workflow_on_a_server(desktop):
    url = desktop.open("osp", "serve", "flows.py", "--port", "0").expect(r"serving (http://\S+:\d+)")[1]
    desktop.osp("user", "add", "ann", "--role", "operator", "--role", "approver")
    token = desktop.osp("token", "create", "--user", "ann")
    (desktop.folder / "answers.txt").write_text("Ann\n", encoding="utf-8-sig")  # as PowerShell 5 writes UTF-8
    assert desktop.osp("run", "ask", "--answers", "answers.txt", OSP_URL=url, OSP_TOKEN=token) == "Ann"


def test_connecting_to_postgres_says_what_to_do():
    with pytest.raises(UnsupportedPlatformError, match=f"PostgreSQL {ADVICE}"):
        asyncio.run(osprotocol.connect(POSTGRES).open())


@pytest.mark.parametrize(
    "line", [f"worker flows.py --db {POSTGRES}", f"move runs.db {POSTGRES}", "worker --celery shop:app"]
)
def test_an_unsupported_command_says_what_to_do(desktop, line):
    assert ADVICE in desktop.run("osp", *line.split(), code=6).stderr


def test_a_process_step_fails_its_run_without_a_try(desktop):
    done = desktop.run("osp", "run", "flows.py:heavy", code=1)
    assert f"process=True, as in step crunch, {ADVICE}" in done.stderr
    assert "crunching" not in done.stdout


def test_a_celery_task_is_not_left_in_a_file_that_no_worker_can_serve(desktop):
    code = "import celery; celery.Celery(broker_transport='osprotocol.celery:Transport').send_task('add')"
    assert f"the Celery bridge {ADVICE}" in desktop.run("python", "-c", code, code=1).stderr
    assert not desktop.database.exists()
