"""A graph's interrupt in the terminal: its choices, and words of refusal."""

import shutil

import pytest

from tests.cli.terminal import OnTerminal
from tests.people import interrupts


@pytest.fixture(autouse=True)
def graph(folder):
    shutil.copy(interrupts.__file__, folder / "graph.py")


@pytest.fixture
def request_id(osp):
    said = osp("run", "graph.py:pay", "--no-wait")
    found = osp("inbox", "--json").json["id"]
    assert f"osp approve {found}  (True; for False: reject {found}; or: respond {found} VALUE)" in said.err
    return found


def test_reject_says_what_the_graph_gets(osp, request_id):
    assert "interrupt() returns False" in osp("reject", request_id).err


def test_approve_takes_no_value(osp, request_id):
    assert f"use: osp respond {request_id} VALUE" in osp("approve", request_id, "--value", "5").err


def test_a_script_sends_its_refusal_as_text_with_a_note(osp, request_id):
    assert "'no' was sent as text" in osp("respond", request_id, "no").err


@pytest.mark.parametrize(("line", "result"), [("no", "got 'no'"), ('{"approve": "no"}', "got False")])
def test_a_file_of_answers_votes_only_with_approve(osp, folder, line, result):
    (folder / "answers").write_text(line)
    assert result in osp("run", "graph.py:pay", "--answers", "answers").out


@pytest.mark.slow
@pytest.mark.parametrize(
    "dialog", [[("Answer: ", ""), ("Answer: ", "no"), ("Which", ""), ("Which", "r")], [("Answer: ", "False")]]
)
def test_a_person_rejects_at_the_prompt_and_enter_chooses_nothing(folder, dialog):
    with OnTerminal(folder, "run", "graph.py:pay") as terminal:
        terminal.expect("True to approve, False to reject")
        for question, typed in dialog:
            terminal.expect(question)
            terminal.type(f"{typed}\n")
        terminal.expect("got False")
        assert terminal.end() == 0


@pytest.mark.slow
def test_a_refusal_on_the_command_line_may_be_meant_as_text(osp, folder, request_id):
    with OnTerminal(folder, "respond", request_id, "no") as terminal:
        terminal.expect("Which do you mean?")
        terminal.type("t\n")
        assert terminal.end() == 0
    assert osp("show", request_id, "--json").json["answer"] == "no"
