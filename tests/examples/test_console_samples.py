"""The sample runs that `make serve` shows: a week of them, from what the checkout holds."""

import asyncio
import os
import shutil
import signal
import subprocess
import sys
import time
from collections import Counter
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from osprotocol import connect
from osprotocol.protocol.snapshot import RunSnapshot
from tests.patience import PATIENCE_S
from tests.releases.catalog import is_in_history

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "console_samples.py"

needs_commits = pytest.mark.skipif(not is_in_history("HEAD~20"), reason="some samples need the git history")


def make(folder: Path, example: Path = EXAMPLE, **environment: str) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        [sys.executable, str(example)],
        env={**os.environ, "CONSOLE_SAMPLES": str(folder), **environment},
        capture_output=True,
        text=True,
        check=True,
        timeout=PATIENCE_S,
    )


def runs_in(folder: Path) -> tuple[RunSnapshot, ...]:
    async def read() -> tuple[RunSnapshot, ...]:
        async with connect(folder / "runs.db", worker=False) as client:
            return tuple([run async for run in client.runs()])

    return asyncio.run(read())


@pytest.fixture(scope="module")
def first_call(tmp_path_factory):
    folder = tmp_path_factory.mktemp("samples")
    return folder, make(folder)


@pytest.fixture
def samples(first_call) -> Path:
    return first_call[0]


@pytest.fixture
def copied(samples: Path, tmp_path: Path) -> Path:
    return shutil.copytree(samples, tmp_path / "samples")


@pytest.fixture
def stale(copied: Path) -> Path:
    days_ago = time.time() - timedelta(days=4).total_seconds()
    os.utime(copied / "finished", (days_ago, days_ago))
    return copied


@pytest.fixture
def served(copied: Path):
    """The samples, with the server of `make serve`."""
    targets = [EXAMPLE, EXAMPLE.with_name("release_notes.py")]
    command = [sys.executable, "-m", "osprotocol", "serve", "--db", copied / "runs.db", "--port", "0", *targets]
    with subprocess.Popen(command, env={**os.environ, "CONSOLE_SAMPLES": str(copied)}) as server:
        yield copied
        server.terminate()


def test_making_the_samples_prints_no_error(first_call):
    assert first_call[1].stderr == ""


@needs_commits
def test_every_kind_of_state_has_a_sample(samples: Path) -> None:
    """A visitor sees runs that wait for approval, for input and for a resume, and runs that ended in each way."""
    runs = runs_in(samples)
    kinds = {waiting.kind for run in runs for waiting in run.waiting_on}
    assert {run.status for run in runs} == {"pending", "in-progress", "awaiting", "completed", "failed", "cancelled"}
    assert kinds == {"approval", "input", "paused"}


def test_the_failed_sample_says_what_to_do(samples: Path) -> None:
    """The invoice that cannot be paid names the wrong account number."""
    (failed,) = [run for run in runs_in(samples) if run.status == "failed"]
    assert failed.error is not None
    assert "Invalid IBAN: ask Sample Software to confirm DE89" in failed.error.message


def test_a_second_call_makes_no_second_set(samples: Path) -> None:
    """The runs of before stay, and only one migration moves."""
    before = Counter(run.workflow for run in runs_in(samples))
    assert "Using the sample runs" in make(samples).stdout
    assert Counter(run.workflow for run in runs_in(samples)) == before


def test_without_commits_the_other_samples_are_made(tmp_path: Path) -> None:
    """In an unpacked archive the samples that need a git history are left out, and said to be; once, as otherwise."""
    for part in ("examples", "docs"):
        shutil.copytree(EXAMPLE.parents[1] / part, tmp_path / "project" / part)
    example = tmp_path / "project" / "examples" / EXAMPLE.name
    first = make(tmp_path / "samples", example, GIT_CEILING_DIRECTORIES=str(tmp_path))
    assert "has no git commits, so there are no samples of move_history" in first.stdout
    before = Counter(run.workflow for run in runs_in(tmp_path / "samples"))
    assert set(before) == {"pay_invoice", "publish_article", "write_receipt"}
    assert "Using the sample runs" in make(tmp_path / "samples", example, GIT_CEILING_DIRECTORIES=str(tmp_path)).stdout
    assert Counter(run.workflow for run in runs_in(tmp_path / "samples")) == before


def test_every_run_is_marked_as_a_sample(samples: Path) -> None:
    assert {run.labels.get("sample") for run in runs_in(samples)} == {"yes"}


def test_runs_ended_on_each_of_the_last_seven_days(samples: Path) -> None:
    now = datetime.now(UTC)
    runs_by_age = Counter((now - run.ended_at).days for run in runs_in(samples) if run.ended_at)
    assert min(runs_by_age[days] for days in range(7)) >= 30


async def test_people_took_minutes_or_hours_to_answer(samples: Path) -> None:
    async with connect(samples / "runs.db", worker=False) as client:
        requests = (await client.requests(open=False)).items
    waits = [request.closed_at - request.opened_at for request in requests]
    assert timedelta(minutes=5) < min(waits) < max(waits) < timedelta(hours=3)


@needs_commits
async def test_one_visitor_can_complete_every_run_with_an_open_request(served: Path) -> None:
    details = {"title": "Concepts", "summary": "Steps and replay.", "publish_on": "2030-01-01", "audience": "staff"}
    details |= {"channels": ["website"], "comments": False, "contact": "ada@example.org"}
    input_by_workflow = {"publish_article": details, "release_notes": "1.0.0"}

    def answer(request):
        if request.kind == "approval":
            return request.approve(by="ada")
        return request.respond(input_by_workflow[request.workflow], by="ada")

    async with connect(served / "runs.db", worker=False) as client, asyncio.timeout(PATIENCE_S):
        executions = [await client.get(request.run_id) for request in (await client.requests()).items]
        for execution in executions:
            await execution.attend(answer)
    assert [execution.status for execution in executions] == ["completed"] * 3


def test_days_later_the_old_week_is_put_aside_for_a_new_one(stale: Path) -> None:
    old_ids = {run.id for run in runs_in(stale)}
    assert "Created a week" in make(stale).stdout
    (archive,) = (stale / "earlier").iterdir()
    assert {run.id for run in runs_in(archive)} == old_ids
    assert old_ids.isdisjoint(run.id for run in runs_in(stale))


async def test_an_old_week_stays_while_a_worker_is_using_it(stale: Path) -> None:
    async with connect(stale / "runs.db"):
        second = await asyncio.to_thread(make, stale)
    assert "Using the sample runs" in second.stdout


@pytest.mark.parametrize("interruption", [signal.SIGINT, signal.SIGKILL])
@needs_commits
def test_an_interrupted_start_is_followed_by_a_whole_week(interruption: int, tmp_path: Path) -> None:
    interrupted_at_a_receipt = f"""
import os, signal, sys, console_samples
def interrupt(event, arguments):
    if event == "open" and str(arguments[0]).endswith("receipt-48220.txt"):
        os.kill(os.getpid(), {interruption:d})
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.addaudithook(interrupt)
console_samples.main()
"""
    environment = {**os.environ, "CONSOLE_SAMPLES": str(tmp_path)}
    command = [sys.executable, "-c", interrupted_at_a_receipt]
    subprocess.run(command, cwd=EXAMPLE.parent, env=environment, timeout=PATIENCE_S, check=False)
    assert 0 < len(runs_in(tmp_path)) < 100
    make(tmp_path)
    assert Counter(run.status for run in runs_in(tmp_path))["awaiting"] == 4
