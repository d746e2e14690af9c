"""The commands that look, answer, steer and tidy, in one process."""

import json
import re
from pathlib import Path

import pytest

from tests.cli.conftest import Osp

pytestmark = pytest.mark.slow


def request_of(osp: Osp, run_id: str) -> str:
    found = osp("inbox", "--json", "--run", run_id).json["id"]
    assert isinstance(found, str)
    return found


def test_where_there_is_no_database_none_is_made(osp: Osp, folder: Path) -> None:
    """Only commands that start runs make one: exit code 4."""
    said = osp("list")
    assert (said.code, len(said.err.splitlines())) == (4, 1)
    assert json.loads(osp("list", "--json").err)["code"] == "no-database"
    assert not (folder / ".osp").exists()


def test_list_is_one_line_a_run(osp: Osp) -> None:
    """Newest first; columns parted by tabs."""
    for word in ("a", "b"):
        osp("run", "flow.py:echo", word, "--label", f"word={word}")
    rows = [line.split("\t") for line in osp("list").out.splitlines()]
    assert [row[1:3] for row in rows] == [["echo", "completed"]] * 2
    assert [run["labels"]["word"] for run in osp("list", "--json").lines] == ["b", "a"]


def test_titles_are_shown(osp: Osp) -> None:
    """In the list, with a run and with its steps. What a failed step was given stands below them."""
    run_id = osp("run", "flow.py:echo", "boom", "--json", "--quiet").json["id"]
    assert osp("list").out.splitlines()[0].split("\t")[-1] == "Echo boom"
    shown = osp("show", run_id).out
    assert re.search(r"^Title: +Echo boom$", shown, re.MULTILINE)
    assert "\tfail_on: say boom\t" in shown
    assert 'Arguments of fail_on:\n{\n  "word": "boom"\n}\n' in shown


def test_list_is_narrowed_by_its_options(osp: Osp, waiting: str) -> None:
    """Status, workflow, label, text, time, number."""
    osp("run", "flow.py:echo", "--label", "env=test")
    for words, workflows in (
        (("--status", "awaiting"), ["publish"]),
        (("--status", "awaiting", "--status", "completed"), ["echo", "publish"]),
        (("--workflow", "echo"), ["echo"]),
        (("--label", "env=test"), ["echo"]),
        (("--text", "draft written"), ["publish"]),
        (("--since", "1h"), ["echo", "publish"]),
        (("--since", "2100-01-01"), []),
        (("--limit", "1"), ["echo"]),
        (("--limit", "1", "--all"), ["echo", "publish"]),
    ):
        assert [run["workflow"] for run in osp("list", "--json", *words).lines] == workflows, words


@pytest.mark.parametrize("words", [("--status", "done"), ("--label", "x"), ("--since", "soon"), ("--limit", "0")])
def test_a_wrong_filter_is_a_usage_error(osp: Osp, waiting: str, words: tuple[str, str]) -> None:
    """Exit code 2, one line."""
    said = osp("list", *words)
    assert (said.code, len(said.err.splitlines())) == (2, 1)


def test_show_tells_all_about_a_run(osp: Osp, waiting: str) -> None:
    """Input, steps and open requests stand beside the run."""
    shown = osp("show", waiting, "--json").json
    assert (shown["id"], shown["input"], shown["status"]) == (waiting, {"topic": "Tokyo"}, "awaiting")
    assert [step["name"] for step in shown["steps"]] == ["write_draft", "approval"]
    assert [request["kind"] for request in shown["requests"]] == ["approval"]
    text = osp("show", waiting).out
    assert "awaiting approval" in text
    assert "draft about Tokyo" in text


def test_show_prints_a_large_value_when_it_is_asked_to(osp: Osp, folder: Path) -> None:
    """Otherwise only its beginning, with its size and the command that prints all."""
    page = "é" * 50_000
    (folder / "page.txt").write_text(page, encoding="utf-8")
    run = osp("run", "flow.py:echo", "@page.txt", "--json").json["id"]
    said = osp("show", run)
    assert len(said.out) < 3_000
    assert f"result: the beginning of 100,002 bytes; 'osp show {run} --value result' prints all of it" in said.err
    assert osp("show", run, "--value", "result").out == f"{page}\n"
    assert page in osp("show", run, "--value", "input", "--json").json.values()
    shown = osp("show", run, "--json").json
    assert (shown["large"]["size"], shown["result"], *shown["input"].values()) == (100_002, page, page)
    assert osp("events", run, "--json").lines[-1]["data"]["result"] == page
    assert osp("show", run, "--value", "7").code == 2


def test_show_tells_in_which_chapter_a_run_is(osp: Osp, folder: Path) -> None:
    """With the input and the steps of that one."""
    code = (
        "from osprotocol import Context, workflow\n\n\n"
        "@workflow\nasync def count(ctx: Context, number: int) -> int:\n    await ctx.step(abs, number)\n"
        "    if number < 3:\n        await ctx.continue_with(number + 1)\n    return number\n"
    )
    (folder / "counting.py").write_text(code, encoding="utf-8")
    run_id = osp("run", "counting.py:count", "1", "--json").json["id"]
    shown = osp("show", run_id, "--json").json
    assert (shown["input"], shown["result"], len(shown["steps"])) == ({"number": 3}, 3, 1)
    assert "Chapter:" in osp("show", run_id).out
    assert "3, began 20" in osp("show", run_id).out


def test_show_tells_all_about_a_request(osp: Osp, waiting: str) -> None:
    """Prompt and payload, by the request's id."""
    said = osp("show", request_of(osp, waiting))
    assert "Publish 'draft about Tokyo'?" in said.out
    assert "Payload:" in said.out


def test_ids_may_be_shortened(osp: Osp, waiting: str) -> None:
    """As long as they are unambiguous; an ambiguous one is a conflict."""
    assert osp("show", waiting[:12], "--json").json["id"] == waiting
    osp("run", "flow.py:echo")
    assert osp("show", waiting[:2]).code == 5


@pytest.mark.parametrize("command", ["show", "logs", "events", "approve", "pause", "cancel", "retry", "fork", "delete"])
def test_a_run_that_is_not_there_is_exit_code_4(osp: Osp, waiting: str, command: str) -> None:
    """One line; with `--json` an object that names the run."""
    said = osp(command, "nowhere")
    assert (said.code, len(said.err.splitlines())) == (4, 1)
    error = json.loads(osp(command, "nowhere", "--json").err)
    assert (error["code"], error["runId"]) == ("run-not-found", "nowhere")


def test_logs_are_the_lines_of_the_run(osp: Osp, waiting: str) -> None:
    """With their fields."""
    (line,) = osp("logs", waiting, "--json").lines
    assert (line["message"], line["fields"]) == ("drafted", {"topic": "Tokyo"})
    assert "drafted topic=Tokyo" in osp("logs", waiting, "--tail", "1").out


def test_logs_follow_until_the_run_has_ended(osp: Osp) -> None:
    """A run that has ended already ends it at once."""
    run_id = osp("run", "flow.py:echo", "--json").json["id"]
    assert osp("logs", run_id, "-f").code == 0


def test_a_traceback_stands_below_its_line(osp: Osp) -> None:
    """Line by line and indented, without the frames of the engine, and as harmless as all that a run wrote."""
    run_id = osp("run", "flow.py:echo", "boom", "--json", "--quiet").json["id"]
    shown = osp("logs", run_id).out
    first, name, *rest = shown.splitlines()
    assert "step fail_on failed (try 1): ValueError: evil" in first
    assert "traceback" not in first
    assert (name, rest[0]) == ("  traceback:", "    Traceback (most recent call last):")
    assert "flow.py" in rest[1]
    assert "/osprotocol/" not in shown
    assert not {"\x1b", "\u202e"} & set(shown)


def test_events_are_the_whole_history(osp: Osp, waiting: str) -> None:
    """Numbered from 1 without gaps; `--after` leaves out what is known."""
    events = osp("events", waiting, "--json").lines
    assert [event["number"] for event in events] == list(range(1, len(events) + 1))
    assert osp("events", waiting, "--json", "--after", "2").lines == events[2:]
    assert osp("events", waiting, "--json", "--after", str(len(events))).lines == []


def test_events_of_all_runs(osp: Osp, waiting: str) -> None:
    """Without an id, in the order of the database."""
    osp("run", "flow.py:echo")
    events = osp("events", "--json").lines
    assert [event["cursor"] for event in events] == sorted(event["cursor"] for event in events)
    assert len({event["runId"] for event in events}) == 2


def test_the_inbox_holds_what_waits(osp: Osp, waiting: str) -> None:
    """Its columns are parted by tabs; `--kind` and `--closed` narrow it."""
    assert osp("inbox").out.split("\t")[1:3] == ["approval", "publish"]
    assert osp("inbox", "--kind", "input").out == ""
    assert osp("inbox", "--closed").out == ""
    assert osp("inbox", "--kind", "wish").code == 2


def test_the_inbox_of_one_person(osp: Osp) -> None:
    """Only what this person may answer, with the facts that the prompt does not have."""
    osp("run", "flow.py:agree", "--no-wait", "-q")
    assert osp("inbox", "--person", "ann", "--json").json["approvers"] == ["ann", "bob"]
    assert osp("inbox", "--person", "ann").out.split("\t")[3] == "Agree? (Order: A-7)"
    assert osp("inbox", "--person", "eve", "--json").lines == []


def test_an_approval_by_the_id_of_its_run(osp: Osp, waiting: str) -> None:
    """The only open approval is meant."""
    said = osp("approve", waiting, "--reason", "fine", "--by", "ann", "--json")
    assert said.json["status"] == "approved"
    vote = said.json["responses"][0]
    assert (vote["by"], vote["approved"], vote["reason"]) == ("ann", True, "fine")


def test_who_answers_learns_that_nobody_goes_on_with_the_run(osp: Osp, waiting: str) -> None:
    """Nothing happens until a worker comes; the answer is stored all the same."""
    said = osp("approve", waiting, "--by", "ann")
    assert said.out.endswith(" approved\n")
    assert "osp worker" in said.err


def test_a_rejection_by_the_id_of_its_request(osp: Osp, waiting: str) -> None:
    """Shortened, too."""
    assert osp("reject", request_of(osp, waiting)).out.endswith(" rejected\n")


def test_an_answer_is_handed_on(osp: Osp) -> None:
    """The request tells for whom the other person voted."""
    run_id = osp("run", "flow.py:agree", "--no-wait", "-q", "--json").json["id"]
    said = osp("delegate", run_id, "cy", "--reason", "on a train", "--by", "ann")
    assert said.out.endswith(": cy can answer for ann\n")
    assert osp("delegate", run_id, "eve", "--by", "cy").code == 5
    assert "1 of 2" in osp("approve", run_id, "--by", "cy").out
    shown = osp("show", request_of(osp, run_id)).out
    assert "cy approved for ann" in shown
    assert "ann asked cy to answer on a train" in shown


def test_a_vote_that_is_not_the_last_says_so(osp: Osp) -> None:
    """One of two approvals leaves the request open."""
    run_id = osp("run", "flow.py:agree", "--no-wait", "-q", "--json").json["id"]
    assert "1 of 2" in osp("approve", run_id, "--by", "ann").out
    assert osp("approve", run_id, "--by", "eve").code == 5


def test_a_stale_vote_is_refused(osp: Osp, waiting: str) -> None:
    """`--seen` names what was looked at."""
    request = osp("inbox", "--json").json
    assert osp("approve", waiting, "--seen", "9:none").code == 5
    assert osp("approve", waiting, "--seen", f"{request['revision']}:{request['digest']}").code == 0


@pytest.mark.parametrize("command", ["inbox", "show"])
def test_the_terminal_names_a_change(osp: Osp, command: str) -> None:
    run_id = osp("run", "flow.py:refund", "--no-wait", "--quiet", "--json").json["id"]
    changed = osp("approve", run_id, "--value", "count=4", "--by", "ann", "--json").json
    said = osp("inbox") if command == "inbox" else osp("show", changed["id"])
    assert f"Count: {changed['original']['count']} → 4" in said.out


def test_an_approval_with_changes(osp: Osp) -> None:
    """Fields by name, or the whole value; whoever votes next has to say which version they read."""
    run_id = osp("run", "flow.py:refund", "--no-wait", "--quiet", "--json").json["id"]
    wrong = osp("approve", run_id, "--value", "count=many", "--by", "ann")
    assert (wrong.code, len(wrong.err.splitlines())) == (2, 1)
    assert "$.count: must be an integer" in wrong.err
    changed = osp("approve", run_id, "--value", "count=4", "--value", "express=true", "--by", "ann", "--json").json
    assert changed["payload"] == {"item": "tea", "count": 4, "express": True}
    shown = osp("show", changed["id"]).out
    assert "ann changed and approved" in shown
    assert "Before it was changed:" in shown
    assert osp("approve", run_id, "--by", "bob").code == 5
    assert "--seen" in osp("approve", run_id, "--value", "count=3", "--by", "bob").err
    whole = '{"item": "tea", "count": 4, "express": true}'
    assert osp("approve", run_id, "--value", whole, "--by", "bob").out.endswith(" approved\n")


def test_a_decided_request_is_a_conflict(osp: Osp, waiting: str) -> None:
    """Exit code 5 for another answer to it."""
    request = request_of(osp, waiting)
    osp("approve", request, "--by", "ann")
    assert osp("reject", request, "--by", "bob").code == 5


def test_a_budget_is_raised_with_an_amount(osp: Osp) -> None:
    """And `osp show` tells what was spent, and may be."""
    run_id = osp("run", "flow.py:shop", "--no-wait", "-q", "--json").json["id"]
    assert "$6.00 of $5.00\n" in osp("show", run_id).out
    assert osp("respond", run_id, "much").code == 2
    assert osp("respond", run_id, "2.5").out.endswith(" answered\n")
    assert "$6.00 of $7.50\n" in osp("show", run_id).out


def test_an_input_is_checked(osp: Osp) -> None:
    """What does not fit is refused with exit code 2 and stays open."""
    run_id = osp("run", "flow.py:count", "--no-wait", "-q", "--json").json["id"]
    assert osp("respond", run_id, "many").code == 2
    assert osp("respond", run_id).code == 2
    assert osp("respond", run_id, "3").out.endswith(" answered\n")
    assert osp("respond", run_id, "3").code == 4


def test_pause_and_resume(osp: Osp, waiting: str) -> None:
    """Each once; a second time is a conflict."""
    assert osp("pause", waiting, "--reason", "lunch").out == f"{waiting} paused\n"
    assert "lunch" in osp("show", waiting).out
    assert osp("pause", waiting).code == 5
    assert osp("resume", waiting).code == 0
    assert osp("resume", waiting).code == 5


def test_cancel_without_a_worker(osp: Osp, waiting: str) -> None:
    """The cleanup waits for a worker; `--force` does without."""
    assert osp("cancel", waiting, "--json").json["cancelling"] is True
    assert osp("cancel", waiting, "--force").out == f"{waiting} cancelled\n"
    assert osp("cancel", waiting).code == 5


def test_several_runs_by_id(osp: Osp, waiting: str) -> None:
    """Each is tried; the worst exit code counts."""
    said = osp("pause", "nowhere", waiting)
    assert said.code == 4
    assert said.out == f"{waiting} paused\n"


def test_several_runs_by_filter(osp: Osp, waiting: str) -> None:
    """A result for each; ids and a filter together are refused, neither as well."""
    osp("run", "flow.py:count", "--no-wait", "-q")
    results = osp("cancel", "--status", "awaiting", "--force", "--json").lines
    assert [(one["ok"], one["status"]) for one in results] == [(True, "cancelled")] * 2
    assert osp("cancel", waiting, "--status", "awaiting").code == 2
    assert osp("cancel").code == 2


def test_a_failed_run_is_retried_as_a_new_one(osp: Osp) -> None:
    """Its id is printed; it names its origin."""
    failed = osp("run", "flow.py:echo", "boom", "--json").json["id"]
    new = osp("retry", failed).out.strip()
    assert osp("show", new, "--json").json["origin"]["runId"] == failed


def test_a_run_is_retried_a_second_time_only_on_purpose(osp: Osp) -> None:
    """The refusal names the run that continues it, and so does the run itself."""
    failed = osp("run", "flow.py:echo", "boom", "--json").json["id"]
    new = osp("retry", failed).out.strip()
    refused = osp("retry", failed)
    assert refused.code == 5
    assert new in refused.err
    assert new in osp("show", failed).out
    assert osp("retry", failed, "--again").code == 0


@pytest.mark.parametrize("words", [["cancel"], ["pause"], ["approve"], ["respond", "retry"], ["retry", "--now"]])
def test_an_action_on_a_retried_run_names_the_retry(osp: Osp, words: list[str]) -> None:
    failed = osp("run", "flow.py:echo", "boom", "--json").json["id"]
    new = osp("retry", failed).out.strip()
    assert new in osp(words[0], failed, *words[1:]).err


def test_all_that_failed_is_retried(osp: Osp) -> None:
    """Once: what another run continues is left out, unless that is asked for."""
    failed = [osp("run", "flow.py:echo", "boom", "--json").json["id"] for _ in range(2)]
    osp("run", "flow.py:echo", "fine")
    told = osp("retry", "--workflow", "echo").out.splitlines()
    assert [line.split(" retried as run ")[0] for line in told] == failed
    assert osp("retry", "--workflow", "echo").err == "no matching runs\n"
    assert {one["runId"] for one in osp("retry", "--workflow", "echo", "--again", "--json").lines} == set(failed)
    assert osp("retry", *failed).code == 5
    assert osp("retry").code == 2


def test_what_failed_for_one_reason_is_retried(osp: Osp) -> None:
    """`osp failures` names the reasons, and the command that retries the runs of the first one."""
    failed = [osp("run", "flow.py:echo", "boom", "--json").json["id"] for _ in range(2)]
    osp("run", "flow.py:warn")
    told = osp("failures", "--workflow", "echo")
    failure, runs, _, name, error = told.out.strip().split("\t")
    assert (runs, name, "evil" in error) == ("2", "echo", True)
    assert [one["runs"] for one in osp("failures", "--json").lines] == [2, 1]
    assert [one["id"] for one in osp("list", "--failure", failure, "--json").lines] == failed[::-1]
    command = told.err.strip().partition(": osp ")[2].split()
    assert command == ["retry", "--failure", failure, "--ended-since", "24h"]
    assert len(osp(*command).out.splitlines()) == 2
    assert osp("failures", "--workflow", "echo").out == ""
    assert osp("list", "--ended-since", "soon").code == 2


def test_the_command_that_failures_suggests_retries_only_the_runs_with_the_label(osp):
    for team in ("red", "blue"):
        osp("run", "flow.py:echo", "boom", "--label", f"team={team}")
    command = osp("failures", "--label", "team=red").err.strip().partition(": osp ")[2].split()
    osp(*command)
    assert [osp("failures", "--label", f"team={team}").out != "" for team in ("red", "blue")] == [False, True]


def test_a_fork_keeps_what_came_before(osp: Osp, waiting: str) -> None:
    """`--after` names a completed step; what is none is a usage error."""
    new = osp("fork", waiting, "--after", "write_draft", "--json").json
    assert new["origin"] == {"kind": "fork", "runId": waiting, "afterStep": "write_draft"}
    assert osp("fork", waiting, "--after", "nothing").code == 2


def test_delete_removes_runs_that_have_ended(osp: Osp, waiting: str) -> None:
    """One that has not is a conflict."""
    done = osp("run", "flow.py:echo", "--json").json["id"]
    assert osp("delete", done).code == 0
    assert osp("show", done).code == 4
    assert osp("delete", waiting).code == 5


def test_prune_removes_what_ended_long_ago(osp: Osp, waiting: str) -> None:
    """And leaves what has not ended."""
    osp("run", "flow.py:echo")
    assert osp("prune", "--older-than", "1h", "--json").json == {"runs": 0}
    assert osp("prune", "--older-than", "0s", "--json").json == {"runs": 1}
    assert osp("list", "--json").json["id"] == waiting


def test_a_backup_is_a_database(osp: Osp, waiting: str, folder: Path) -> None:
    """A file that is there is never overwritten."""
    assert osp("backup", "copy.db").code == 0
    assert osp("list", "--db", "copy.db", "--json").json["id"] == waiting
    assert osp("backup", "copy.db").code == 5


def test_what_a_restored_backup_holds_back_is_continued_at_once(osp: Osp, waiting: str) -> None:
    """Nothing else is: neither paused runs nor other questions."""
    assert osp("approve", waiting).code == 0
    assert osp("backup", "copy.db").code == 0
    assert osp("run", "flow.py:order", '{"item": "tea", "count": 1}', "--db", "copy.db").code == 0
    (held,) = osp("inbox", "--kind", "attention", "--db", "copy.db", "--json").lines
    assert (held["runId"], held["payload"]["reason"]) == (waiting, "restored")
    assert osp("resume", waiting, "--restored", "--db", "copy.db").code == 2
    assert osp("resume", "--restored", "--db", "copy.db").out == f"{waiting} resumed\n"
    assert osp("inbox", "--db", "copy.db", "--json").lines == []
    assert osp("resume", "--restored", "--db", "copy.db").out == ""


@pytest.mark.parametrize("command", ["show", "approve"])
def test_a_run_in_a_restored_backup_warns_of_its_open_request(osp, waiting, command):
    osp("backup", "copy.db")
    said = osp(command, waiting, "--db", "copy.db")
    assert (said.code, "restored backup" in said.out + said.err) == (0, True)


def test_workflows_need_no_database(osp: Osp, folder: Path) -> None:
    """Names, and the schemas with `--json`."""
    infos = {info["name"]: info for info in osp("workflows", "flow.py", "--json").lines}
    assert infos["order"]["inputSchema"]["required"] == ["order"]
    assert "Publish a text about a topic." in osp("workflows", "flow.py:publish").out
    assert not (folder / ".osp").exists()


def test_workers_that_were_here_are_listed(osp: Osp, waiting: str) -> None:
    """One that stopped is not alive, so it cannot be evicted."""
    (worker,) = osp("workers", "--json").lines
    assert (worker["status"], "publish" in worker["workflows"]) == ("stopped", True)
    assert osp("evict", worker["id"]).code == 4


def test_watch_in_a_pipe_refuses_a_wrong_status(osp: Osp, waiting: str) -> None:
    """Before it begins to watch."""
    assert osp("watch", "--status", "done").code == 2


def test_two_places_are_refused(osp: Osp) -> None:
    """--db and --url are one option: none of two is ignored."""
    said = osp("list", "--url", "http://127.0.0.1:1", "--db", "runs.db")
    assert (said.code, said.out) == (2, "")
    assert "--db and --url are the same option" in said.err
    assert osp("--db", "none.db", "list").code == 4
