"""Queues from the terminal."""

import pytest

from tests.cli.conftest import Osp
from tests.cli.terminal import OnTerminal

pytestmark = pytest.mark.slow

TASKS = """
from osprotocol import task, workflow

@task(queue="video")
def transcode(pk: int) -> str:
    return f"video {pk}"

@task(schedule="@yearly")
def clean_up() -> None: ...

@workflow
async def upload(ctx) -> str:
    return await ctx.run(transcode, 7)
"""


@pytest.fixture(autouse=True)
def _tasks(folder):
    (folder / "shop.py").write_text(TASKS)


@pytest.mark.parametrize(
    ("line", "text"),
    [
        ("worker shop.py --queue default,a/b", "--queue"),
        ("worker shop.py:transcode", "is in queue 'video'; add --queue video"),
        ("run shop.py:transcode 1 --expires soon", "--expires"),
        ("run shop.py:transcode 1 --detach --queue video,big", "a run is in one queue"),
    ],
)
def test_a_wrong_queue_is_an_error_at_start_up(osp: Osp, line: str, text: str) -> None:
    said = osp(*line.split())
    assert (said.code, text in said.err) == (2, True), said.err


def test_osp_run_executes_the_queue_that_it_is_given_and_leaves_no_schedule(osp: Osp) -> None:
    assert "video 1" in osp("run", "shop.py:transcode", "1", "--queue", "video").out
    assert osp("schedule", "list", "--json").lines == []
    assert osp("workers").out.rstrip().split("\t")[-1] == "video"


def test_a_detached_run_and_the_doctor_name_the_queue(osp: Osp) -> None:
    assert "osp worker shop.py:transcode --queue video" in osp("run", "shop.py:transcode", "1", "--detach").err
    assert "no running worker serves queue 'video'" in osp("doctor").out


def test_osp_run_says_that_a_child_waits_for_a_queue_until_its_worker_comes(folder) -> None:
    with OnTerminal(folder, "run", "shop.py:upload") as following:
        following.expect("no running worker serves queue 'video'")
        with OnTerminal(folder, "worker", "shop.py", "--queue", "video") as worker:
            worker.expect("executing runs of transcode; database /")
            following.expect("video 7")


def test_a_detached_run_waits_for_the_queue_that_it_was_given(osp: Osp) -> None:
    started = osp("run", "shop.py:transcode", "1", "--detach", "--queue", "big", "--expires", "1h")
    assert "osp worker shop.py:transcode --queue big" in started.err
    assert "no running worker serves queue 'big'" in osp("doctor").out


def test_osp_run_executes_its_run_in_an_undeclared_queue(osp: Osp) -> None:
    assert "video 1" in osp("run", "shop.py:transcode", "1", "--queue", "big").out


def test_a_retry_shows_in_every_command_and_its_delay_can_be_skipped(osp: Osp, folder) -> None:
    code = "import osprotocol as o\n@o.task(retry=o.Retry(1, delay_ms=3_600_000))\ndef sync(): raise OSError('down')"
    (folder / "crm.py").write_text(code)
    run = osp("run", "crm.py:sync", "--detach").out.strip()
    with OnTerminal(folder, "worker", "crm.py") as worker:
        worker.expect("failed: OSError: down; next try at")
        for words in (["queues"], ["doctor"], ["list"], ["show", run]):
            said = osp(*words)
            assert ("OSError: down" in said.out + said.err, "next try" in (said.out + said.err).lower()) == (True, True)
        assert osp("retry", "--now", "-w", "sync").out == f"{run} tries again now\n"
        worker.expect("of workflow 'sync' failed")
