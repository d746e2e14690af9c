"""Which of the last release's scenarios and examples the gate runs."""

from collections import Counter

from tests.gate.rotation import SLICES
from tests.releases.last_scenarios.manual import Example
from tests.releases.last_scenarios.selection import Trial, is_in_slice

FILE = "tests/conformance/scenarios/late.py"


def turns_of(trial, exceptions=None, changed=()):
    return sum(is_in_slice(trial, number, exceptions or {}, changed) for number in range(SLICES))


def test_each_trial_runs_once_in_a_round():
    assert Counter(turns_of(Trial(f"scenario_{number}", "http", FILE)) for number in range(50)) == {1: 50}


def test_an_exception_runs_in_every_slice():
    assert turns_of(Trial("pays", "http", FILE), exceptions={"pays": "It paid twice."}) == SLICES


def test_the_scenarios_of_a_changed_file_run_in_every_slice():
    assert turns_of(Trial("pays", "parking", FILE), changed=[FILE]) == SLICES


def turns_of_example(text, *, is_cheap=False, exceptions=(), changed=()):
    example = Example("README.md", 7, text, print, is_cheap)
    return sum(example.is_in_slice(number, exceptions, changed) for number in range(SLICES))


def test_an_example_that_todays_page_still_has_runs_once_in_a_round():
    assert turns_of_example("# osprotocol", changed=["README.md"]) == 1


def test_an_example_that_a_change_removes_from_its_page_runs_in_every_slice():
    assert (turns_of_example("no such text"), turns_of_example("no such text", changed=["README.md"])) == (1, SLICES)


def test_a_cheap_example_runs_in_every_slice():
    assert turns_of_example("# osprotocol", is_cheap=True) == SLICES


def test_an_example_with_an_exception_runs_in_every_slice():
    assert turns_of_example("# osprotocol", exceptions=["README.md:7"]) == SLICES
