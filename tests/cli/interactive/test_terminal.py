"""`osp run` in a real terminal: questions, answers from elsewhere, Ctrl-C."""

from pathlib import Path

import pytest

from tests.cli.conftest import Osp
from tests.cli.terminal import InBackground, OnTerminal


@pytest.mark.slow
def test_a_person_is_asked_for_input_approval_and_answers(folder: Path) -> None:
    """Everything is asked in the terminal; what makes no sense is asked again."""
    with OnTerminal(folder, "run", "flow.py:publish") as terminal:
        terminal.expect("topic: ")
        terminal.type("Tokyo\n")
        terminal.expect("draft: draft about Tokyo")
        terminal.expect("Approve?")
        terminal.type("maybe\n")
        terminal.expect("answer y or n, not")
        terminal.expect("Approve?")
        terminal.type("y looks good\n")
        terminal.expect("Answer: ")
        terminal.type("1.0\n")
        terminal.expect("1.0: draft about Tokyo")
        assert terminal.end() == 0


@pytest.mark.slow
def test_what_the_schema_demands_is_asked_field_by_field(folder: Path) -> None:
    """What is given on the command line or has a default is not; what does not fit is asked again."""
    with OnTerminal(folder, "run", "flow.py:order", "item=x") as terminal:
        terminal.expect("count (integer): ")
        terminal.type("many\n")
        terminal.expect("must be an integer")
        terminal.type("3\n")
        terminal.expect('"count": 3')
        assert terminal.end() == 0
    assert "item:" not in terminal.text
    assert "express:" not in terminal.text


@pytest.mark.slow
def test_an_approval_from_elsewhere_takes_the_question_back(folder: Path, osp: Osp) -> None:
    """Two terminals: the second one approves, the first one goes on."""
    with OnTerminal(folder, "run", "flow.py:publish", "Osaka") as terminal:
        terminal.expect("Approve?")
        request = osp("inbox", "--json").json
        assert osp("approve", request["id"]).code == 0
        terminal.expect("Another person answered.")
        terminal.expect("Answer: ")
        terminal.type("2.0\n")
        terminal.expect("2.0: draft about Osaka")
        assert terminal.end() == 0


@pytest.mark.slow
def test_a_quorum_is_told_before_and_after_the_own_vote(folder: Path, osp: Osp) -> None:
    """How many, who, until when, and the command for the next person, which works."""
    with OnTerminal(folder, "run", "flow.py:consent") as terminal:
        terminal.expect("0 of 2 approvals; waiting for 2 people; expires in ")
        terminal.expect("Approve?")
        terminal.type("y\n")
        terminal.expect("1 of 2 approvals; waiting for 1 more person; expires in ")
        request = osp("inbox", "--json").json
        terminal.expect(f"others answer with: osp approve {request['id']} --by NAME")
        assert osp("approve", request["id"], "--by", "somebody else").code == 0
        terminal.expect("approved")
        assert terminal.end() == 0


@pytest.mark.slow
def test_an_approval_is_changed_field_by_field(folder: Path, osp: Osp) -> None:
    """Enter keeps a field; the changed value is shown again before it is approved."""
    with OnTerminal(folder, "run", "flow.py:refund") as terminal:
        terminal.expect("Approve? (y/n, or c to change it first")
        terminal.type("c\n")
        terminal.expect('item ["tea"]: ')
        terminal.type("\n")
        terminal.expect("count [5]: ")
        terminal.type("4\n")
        terminal.expect("express [false]: ")
        terminal.type("\n")
        terminal.expect("count: 4")
        terminal.expect("Approve?")
        terminal.type("y\n")
        terminal.expect("1 of 2 approvals")
        request = osp("inbox", "--json").json
        assert request["payload"] == {"item": "tea", "count": 4, "express": False}
        assert osp("approve", request["id"], "--by", "bob", "--seen", f"2:{request['digest']}").code == 0
        terminal.expect('"count": 4')
        assert terminal.end() == 0


@pytest.mark.slow
def test_named_approvers_are_told(folder: Path, osp: Osp) -> None:
    """By name, those who have not voted."""
    with OnTerminal(folder, "run", "flow.py:agree") as terminal:
        terminal.expect("0 of 2 approvals; waiting for ann, bob")
        terminal.expect("Approve?")
        request = osp("inbox", "--json").json
        for name in ("ann", "bob"):
            assert osp("approve", request["id"], "--by", name).code == 0
        terminal.expect("Another person answered.")
        assert terminal.end() == 0


@pytest.mark.slow
def test_a_question_of_a_cancelled_run_is_taken_back(folder: Path, osp: Osp) -> None:
    """It says that the run was cancelled, not that somebody answered."""
    with OnTerminal(folder, "run", "flow.py:publish", "Osaka") as terminal:
        terminal.expect("Approve?")
        assert osp("cancel", osp("list", "--json").lines[0]["id"]).code == 0
        terminal.expect("The run was cancelled")
        assert terminal.end() == 3
    assert "Another person answered" not in terminal.text


@pytest.mark.slow
def test_a_question_that_expires_is_taken_back(folder: Path) -> None:
    """It says that nobody answered in time."""
    with OnTerminal(folder, "run", "flow.py:hurry") as terminal:
        terminal.expect("Approve?")
        terminal.expect("The approval expired.")
        terminal.expect("expired")
        assert terminal.end() == 0
    assert "Another person answered" not in terminal.text


@pytest.mark.slow
def test_an_empty_line_is_no_text(folder: Path) -> None:
    """It is asked again; two quotes are the empty text."""
    with OnTerminal(folder, "run", "flow.py:order", "count=1") as terminal:
        terminal.expect("item: ")
        terminal.type("\n")
        terminal.expect('"" for an empty text')
        terminal.expect("item: ")
        terminal.type('""\n')
        terminal.expect('"item": ""')
        assert terminal.end() == 0


@pytest.mark.slow
def test_leaving_a_paused_run_names_resume(folder: Path, osp: Osp) -> None:
    """A worker alone would not go on with it."""
    with OnTerminal(folder, "run", "flow.py:long") as terminal:
        terminal.expect("item 1")
        run_id = osp("list", "--json").lines[0]["id"]
        assert osp("pause", run_id).code == 0
        terminal.expect("awaiting paused")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        terminal.type("l\n")
        terminal.expect(f"it continues with: osp resume {run_id}  and then: osp worker flow.py:long")
        assert terminal.end() == 130


@pytest.mark.slow
def test_ctrl_c_cancels_if_the_person_says_so(folder: Path, osp: Osp) -> None:
    """It asks once; the run ends cancelled: exit code 3."""
    with OnTerminal(folder, "run", "flow.py:long") as terminal:
        terminal.expect("item 1")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        terminal.type("c\n")
        terminal.expect("was cancelled")
        assert terminal.end() == 3
    assert [run["status"] for run in osp("list", "--json").lines] == ["cancelled"]


@pytest.mark.slow
def test_ctrl_c_leaves_the_run_otherwise(folder: Path, osp: Osp) -> None:
    """Exit code 130; a worker goes on with it where it stood."""
    with OnTerminal(folder, "run", "flow.py:long") as terminal:
        terminal.expect("item 1")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        terminal.type("\n")
        terminal.expect("osp worker flow.py:long")
        assert terminal.end() == 130
    (run,) = osp("list", "--json").lines
    assert (run["status"], run["cancelling"], run["progress"]["current"] >= 2) == ("in-progress", False, True)


@pytest.mark.parametrize("command", ["run", "worker"])
@pytest.mark.slow
def test_ctrl_c_fails_no_step_whose_program_it_ends(command: str, folder: Path, osp: Osp) -> None:
    """The step is executed again when a worker continues the run."""
    if command == "worker":
        assert osp("run", "flow.py:export", "marker", "--detach").code == 0
    words = ("run", "flow.py:export", "marker") if command == "run" else ("worker", "flow.py")
    with OnTerminal(folder, *words) as terminal:
        terminal.expect("sleeps")
        terminal.press_ctrl_c()
        if command == "run":
            terminal.expect("(c/l")
            terminal.type("l\n")
        assert terminal.end() == (130 if command == "run" else 0)
    (folder / "marker").touch()
    (run,) = osp("list", "--json").lines
    assert run["status"] == "in-progress"
    with InBackground(folder, "worker", "flow.py"):
        assert osp("logs", run["id"], "--follow").code == 0
    assert osp("show", run["id"], "--json").json["result"] == "slept"


@pytest.mark.slow
def test_a_second_ctrl_c_stops_at_once(folder: Path, osp: Osp) -> None:
    """Nothing is lost: what was committed is there, and nothing is cancelled."""
    with OnTerminal(folder, "run", "flow.py:long") as terminal:
        terminal.expect("item 1")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        terminal.press_ctrl_c()
        terminal.expect("stopped immediately")
        assert terminal.end() == 130
    (run,) = osp("list", "--json").lines
    assert (run["status"], run["cancelling"], run["progress"]["current"] >= 2) == ("in-progress", False, True)


@pytest.mark.slow
def test_ctrl_c_at_a_question_is_asked_about_too(folder: Path, osp: Osp) -> None:
    """The open approval stays open."""
    with OnTerminal(folder, "run", "flow.py:publish", "Kyoto") as terminal:
        terminal.expect("Approve?")
        terminal.press_ctrl_c()
        terminal.expect("(c/l")
        terminal.type("l\n")
        assert terminal.end() == 130
    assert osp("inbox", "--json").json["status"] == "open"


@pytest.mark.slow
def test_the_end_of_input_leaves_the_question_open(folder: Path) -> None:
    """Ctrl-D answers nothing; the command then says how to answer from elsewhere."""
    with OnTerminal(folder, "run", "flow.py:count", "--no-wait") as terminal:
        terminal.expect("Answer (integer): ")
        terminal.type("\x04")
        terminal.expect("osp respond")
        assert terminal.end() == 7


@pytest.mark.slow
def test_a_list_in_a_terminal_is_a_table(folder: Path, osp: Osp) -> None:
    """With titles."""
    osp("run", "flow.py:echo")
    with OnTerminal(folder, "list") as terminal:
        terminal.expect("WORKFLOW")
        terminal.expect("echo")
        assert terminal.end() == 0


@pytest.mark.slow
def test_watch_shows_bars_until_ctrl_c(folder: Path, osp: Osp) -> None:
    """And ends with success, its cursor given back."""
    osp("run", "flow.py:publish", "Tokyo", "--no-wait")
    with OnTerminal(folder, "watch") as terminal:
        terminal.expect("awaiting approval")
        terminal.expect("1/3")
        terminal.press_ctrl_c()
        assert terminal.end() == 0
    assert terminal.seen.rstrip().endswith("\x1b[?25h")


@pytest.mark.slow
def test_respond_asks_for_the_value(folder: Path, osp: Osp) -> None:
    """By the schema of the request."""
    osp("run", "flow.py:count", "--no-wait")
    run_id = osp("list", "--json").lines[0]["id"]
    with OnTerminal(folder, "respond", run_id) as terminal:
        terminal.expect("Answer (integer): ")
        terminal.type("4\n")
        terminal.expect("answered")
        assert terminal.end() == 0
