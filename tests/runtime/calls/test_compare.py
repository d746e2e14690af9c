"""Calls are described and compared without an attempt."""

from contextvars import ContextVar, copy_context
from types import SimpleNamespace

import pytest

from osprotocol._runtime.calls.arguments import Arguments
from osprotocol._runtime.calls.compare import Matcher
from osprotocol._runtime.calls.describe import Caller, DescribedStep
from osprotocol._runtime.calls.identity import MatchResult
from osprotocol._runtime.calls.mismatch import difference_of
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.reader import read_journal
from osprotocol.workflow import step_definition
from tests.runtime.rig import completed, events_of


def pay(account: str, cents: int) -> int:
    return cents


def caller_of(*records, code="old"):
    workflow = SimpleNamespace(function=pay, code=code, _source_version=code, version=None, _is_task=False)
    history, hosting = read_journal(events_of(*records)), ContextVar("hosting", default=None)
    return Caller(workflow, "run", history, ReplayCursor(history), SimpleNamespace(seen=0), copy_context(), hosting)


def payment(caller, position="1", cents=5):
    call = DescribedStep(caller, position, step_definition(pay), Arguments(("ann", cents), {}))
    call.complete()
    return call


DIGEST = payment(caller_of()).digest
PAID = completed("1", "pay", DIGEST)
RETRYING = "step.retrying", "1", "pay", DIGEST, "{}"
OFFERED = "run.retrying", None, None, None, '{"forgotten":[],"offered":["1"]}'
FORGOTTEN = "run.retrying", None, None, None, '{"forgotten":["1"],"offered":[]}'


def test_the_same_call_gets_its_record():
    caller = caller_of(PAID)
    assert Matcher(caller).compare("1", payment(caller)) is caller.history.recorded["1"]


def test_a_conflict_names_the_argument_that_differs():
    call = payment(caller := caller_of(PAID), cents=6)
    difference = difference_of(Matcher(caller).compare("1", call), call, caller, str)
    assert difference.values["arguments"] == {"cents": 6}


@pytest.mark.parametrize(
    ("record", "code", "may"), [(RETRYING, "new", True), (RETRYING, "old", False), (PAID, "new", False)]
)
def test_only_changed_code_may_replace_a_step_and_only_one_without_an_outcome(record, code, may):
    caller = caller_of(record, code=code)
    assert Matcher(caller).compare("1", payment(caller, cents=6)).may_replace == may


@pytest.mark.parametrize(("cents", "match_result"), [(5, MatchResult.SAME), (6, None)])
def test_a_retry_finds_the_same_call_at_another_position(cents, match_result):
    caller = caller_of(PAID, OFFERED)
    found = Matcher(caller).find_reusable(payment(caller, "3", cents))
    assert (found and found.verdict) == match_result


def test_a_failed_step_keeps_its_key_when_it_moves():
    caller = caller_of(RETRYING, FORGOTTEN)
    assert Matcher(caller).take_key(payment(caller, "3"), None, "run")[0] == "run:1"


def test_another_call_in_its_place_gets_another_key():
    caller = caller_of(RETRYING, FORGOTTEN)
    assert Matcher(caller).take_key(payment(caller, cents=6), None, "run")[0].startswith("run:1~")
