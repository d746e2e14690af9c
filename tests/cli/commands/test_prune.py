"""`osp prune` and `--keep`."""

import signal
import time

import pytest

from tests.cli.terminal import InBackground, OnTerminal
from tests.patience import PATIENCE_S


def left(osp):
    return [run["labels"].get("customer") for run in osp("list", "--json").lines]


def test_only_the_runs_of_a_label_and_workflow_are_deleted(osp):
    for customer in ("acme", "other"):
        osp("run", "flow.py:echo", "--label", f"customer={customer}")
    assert osp("prune", "--older-than", "0s", "--workflow", "publish").out == "0 runs deleted\n"
    assert osp("prune", "--older-than", "0s", "-w", "echo", "-l", "customer=acme").out == "1 run deleted\n"
    assert left(osp) == ["other"]


@pytest.mark.parametrize("words", [("--workflow", ""), ("--label", "")])
def test_an_empty_filter_deletes_nothing(osp, words):
    osp("run", "flow.py:echo")
    osp("prune", "--older-than", "0s", *words)
    assert len(left(osp)) == 1


def test_two_values_of_one_label_are_rejected(osp):
    osp("run", "flow.py:echo", "--label", "customer=other")
    said = osp("prune", "--older-than", "0s", "-l", "customer=acme", "-l", "customer=other")
    assert (said.code, "prune once for each" in said.err, left(osp)) == (2, True, ["other"])


def test_in_a_script_a_bare_number_is_seconds_and_says_so(osp):
    osp("run", "flow.py:echo")
    said = osp("prune", "--older-than", "0")
    assert (said.out, "means 0 seconds" in said.err) == ("1 run deleted\n", True)


def test_one_second_is_singular(osp):
    osp("run", "flow.py:echo")
    assert "means 1 second;" in osp("prune", "--older-than", "1").err


@pytest.mark.parametrize("age", ["30d", "20200105", "2020-01-05"])
def test_a_duration_with_a_unit_or_a_date_needs_no_notice(osp, age):
    osp("run", "flow.py:echo")
    said = osp("prune", "--older-than", age)
    assert (said.out, said.err) == ("0 runs deleted\n", "")


@pytest.mark.slow
@pytest.mark.parametrize(("answer", "code", "runs"), [("\n", 2, 1), ("y\n", 0, 0)])
def test_in_a_terminal_a_bare_number_asks_first(osp, folder, answer, code, runs):
    osp("run", "flow.py:echo")
    with OnTerminal(folder, "prune", "--older-than", "0") as terminal:
        terminal.expect("[y/N]")
        terminal.type(answer)
        assert (terminal.end(), len(left(osp))) == (code, runs)


@pytest.mark.parametrize(("keep", "advice"), [("90", "has no unit"), ("0d", "leave the option out")])
def test_keep_rejects_what_would_delete_by_mistake(osp, keep, advice):
    said = osp("serve", "--keep", keep)
    assert (said.code, advice in said.err) == (2, True)


@pytest.mark.slow
@pytest.mark.parametrize("words", [("serve", "--port", "0"), ("worker", "flow.py")])
def test_keep_deletes_old_runs(osp, folder, words):
    osp("run", "flow.py:echo")
    with InBackground(folder, *words, "--keep", "1ms") as process:
        process.expect("Ctrl-C")
        end = time.monotonic() + PATIENCE_S
        while left(osp) and time.monotonic() < end:
            time.sleep(0.01)
        process.signal(signal.SIGTERM)
        assert (process.end()[0], left(osp)) == (0, [])
