"""Schedules from the terminal."""

import contextlib

import apsw
import pytest

from osprotocol.workflow import known_workflows
from tests.cli.conftest import Osp

pytestmark = pytest.mark.slow


def add(osp: Osp, *words: str) -> None:
    said = osp("schedule", "add", "morning", "0 9 * * *", "flow.py:echo", "hi", "--zone", "Europe/Berlin", *words)
    assert said.code == 0, said.err


def test_a_schedule_is_added_shown_and_listed(osp: Osp) -> None:
    """The first one makes the database; the next runs are shown in the schedule's own time zone."""
    add(osp)
    (known,) = osp("schedule", "list", "--json").lines
    assert (known["name"], known["rule"], known["input"]) == ("morning", "0 9 * * *", {"word": "hi"})
    assert len(known["nextTicks"]) == 5
    assert osp("schedule", "list").out.split("\t")[:4] == ["morning", "echo", "0 9 * * *", "Europe/Berlin"]
    shown = osp("schedule", "show", "morning")
    assert shown.out.count(" 09:00:00 CE") == 5
    assert osp("schedule", "show", "morning", "--json").json == known


def test_an_interval_is_written_as_a_duration(osp: Osp) -> None:
    """Every 90m, and shown so."""
    said = osp("schedule", "add", "often", "every 90m", "flow.py:echo", "--json")
    assert said.json["rule"] == "every 5400"
    assert osp("schedule", "list").out.split("\t")[2] == "every 90m"


def test_who_adds_a_schedule_learns_that_no_worker_serves_it(osp: Osp) -> None:
    """Nothing starts until one does."""
    said = osp("schedule", "add", "daily", "@daily", "flow.py:echo")
    assert said.err == "to start and execute its runs, start a worker: osp worker flow.py:echo\n"


def test_a_schedule_is_paused_resumed_and_deleted(osp: Osp) -> None:
    """The audit log says who did it."""
    add(osp)
    assert osp("schedule", "pause", "morning", "--by", "ann").out == "morning paused\n"
    assert osp("schedule", "list").out.split("\t")[4] == "paused"
    assert "by ann" in osp("schedule", "show", "morning").out
    assert osp("schedule", "resume", "morning", "--json").json["pausedAt"] is None
    assert osp("schedule", "delete", "morning").out == "morning deleted\n"
    assert osp("schedule", "list", "--json").lines == []
    actions = [one["action"] for one in osp("audit", "list", "--json").lines]
    assert actions == ["schedule.set", "schedule.pause", "schedule.resume", "schedule.delete"]


def test_past_runs_are_started_once(osp: Osp) -> None:
    """Between two days of the schedule's time zone, each run once."""
    add(osp)
    words = ("schedule", "backfill", "morning", "flow.py", "--from", "2026-12-01", "--to", "2026-12-04")
    ids = osp(*words).out.split()
    assert len(ids) == 3
    assert osp(*words, "--json").json == {"runIds": ids}
    runs = osp("list", "--label", "schedule=morning", "--json").lines
    assert sorted(run["labels"]["scheduled-at"] for run in runs) == [
        f"2026-12-0{day}T08:00:00.000Z" for day in (1, 2, 3)
    ]
    assert ids[0] in osp("schedule", "show", "morning").out


def test_a_trigger_prints_the_run_and_is_audited(osp: Osp) -> None:
    add(osp)
    said = osp("schedule", "trigger", "morning", "flow.py", "--by", "ann")
    assert osp("list", "--label", "schedule=morning", "--json").json["id"] == said.out.strip()
    assert "no running worker" in said.err
    record = osp("audit", "list", "--json").lines[-1]
    assert (record["action"], record["by"], record["runId"]) == ("schedule.trigger", "ann", said.out.strip())


def test_a_trigger_that_would_overlap_names_the_unfinished_run(osp: Osp) -> None:
    add(osp)
    first = osp("schedule", "trigger", "morning", "flow.py", "--json").json["id"]
    said = osp("schedule", "trigger", "morning", "flow.py")
    assert (said.code, said.out) == (5, "")
    assert f"run {first}: cannot trigger schedule morning" in said.err


def test_a_trigger_needs_the_code_of_its_workflow(osp: Osp) -> None:
    add(osp)
    known_workflows().clear()  # as in a process of its own
    said = osp("schedule", "trigger", "morning")
    assert said.code == 2
    assert "osp schedule trigger morning FILE.py:echo" in said.err


def test_past_runs_need_the_code_of_their_workflow(osp: Osp) -> None:
    """Whose options they have; the error says how it is named."""
    add(osp)
    known_workflows().clear()  # as in a process of its own
    said = osp("schedule", "backfill", "morning", "--from", "3d", "--to", "1d")
    assert (said.code, len(said.err.splitlines())) == (2, 1)
    assert "osp schedule backfill morning ... FILE.py:echo" in said.err


@pytest.mark.parametrize(
    ("words", "code", "told"),
    [
        (("add", "x", "0 0 9 * * *", "flow.py:echo"), 2, "six fields"),
        (("add", "x", "0 0 30 2 *", "flow.py:echo"), 2, "Bad day-of-month"),
        (("add", "x", "every soon", "flow.py:echo"), 2, "is not an interval"),
        (("add", "x", "every 0s", "flow.py:echo"), 2, "at least 1"),
        (("add", "x", "@daily", "flow.py:echo", "--zone", "Mars/Olympus"), 2, "not a time zone"),
        (("add", "x", "@daily", "flow.py:echo", "--overlap", "maybe"), 2, "'skip', 'allow' or 'cancel'"),
        (("add", "x", "@daily", "flow.py:publish"), 2, "topic=..."),
        (("add", "x y", "@daily", "flow.py:echo"), 2, "schedule name"),
        (("show", "none"), 4, "'none' does not exist"),
        (("pause", "none"), 4, "'none' does not exist"),
        (("delete", "none"), 4, "'none' does not exist"),
        (("trigger", "none"), 4, "'none' does not exist"),
        (("backfill", "morning", "--from", "3d", "--to", "soon"), 2, "--to"),
    ],
)
def test_what_makes_no_sense_is_refused(osp: Osp, words: tuple[str, ...], code: int, told: str) -> None:
    """One line that says what is wrong, and nothing is stored."""
    add(osp)
    said = osp("schedule", *words)
    assert (said.code, len(said.err.splitlines())) == (code, 1)
    assert told in said.err
    assert [one["name"] for one in osp("schedule", "list", "--json").lines] == ["morning"]


def test_doctor_fails_for_an_overdue_schedule(osp: Osp) -> None:
    add(osp)
    assert osp("doctor").code == 0
    with contextlib.closing(apsw.Connection(".osp/runs.db")) as connection:
        connection.execute("UPDATE schedules SET next_at = 1, zone = 'Mars/Olympus'")
    said = osp("doctor")
    assert said.code != 0
    assert "morning is overdue: no running worker has workflow echo" in said.out
    assert osp("schedule", "list").out.split("\t")[4] == "overdue"
    assert "is overdue" in osp("schedule", "show", "morning").out
