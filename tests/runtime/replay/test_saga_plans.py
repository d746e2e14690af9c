"""What a retry plans for sagas, and what is left of them afterward."""

import json
import pickle

import pytest

from osprotocol._runtime.replay.marker_index import MarkerIndex
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.retry_plan import RetryPlan, plan_after_interruption, plan_retry
from osprotocol._runtime.replay.undone_calls import Repetition, UndoneCalls
from osprotocol._runtime.stored.markers import DiscardedSaga, UndoneCall
from osprotocol.errors import CorruptDatabaseError
from tests.runtime.replay.failed_steps import TERMINAL, failed
from tests.runtime.rig import completed, events_of

CANCELLING = "run.cancelling", None, None, None, "{}"


def event(type, position=None, name="saga", **fields):
    return type, position, name, None, json.dumps(fields)


def begun(at, branch=1):
    undo = event("saga.undo-registered", f"{at}.{branch}.1", "refund", saga=at)
    return [event("saga.started", at, branch=branch), undo, completed(f"{at}.{branch}.2")]


def rollback(at, cause="error", branch=1):
    prefix = f"{at}.{branch + 1}"
    first = event("saga.rolling-back", f"{prefix}.1", cause=cause, undos=["refund"])
    return [first, completed(f"{prefix}.2", "refund"), event("saga.rolled-back", f"{prefix}.3", skipped=[])]


def undone(at, *details, branch=1):
    return [*begun(at, branch), failed(f"{at}.{branch}.3", *details), *rollback(at, branch=branch)]


def done(at):
    return [*begun(at), event("saga.completed", f"{at}.1.3")]


def late(position):
    return event("attempt.late-result", name="ship", key=position, result=1, finished=True)


def history_of(records):
    return read_journal(events_of(*records))


def positions(records):
    return {record[1] for record in records}


def retried(records, *causes):
    plan = plan_retry(history_of(records), causes, is_automatic=True)
    return [*records, event("run.retrying", forgotten=plan.forgotten, offered=plan.offered)]


def kept(records, *causes):
    return set(history_of(retried(records, *causes)).recorded)


@pytest.mark.parametrize("causes", [["2"], ["2.1.3"], ["2.1.3", "2"]])
def test_a_saga_that_ended_the_attempt_is_discarded_whole(causes):
    assert kept([completed("1"), *undone("2")], *causes) == {"1"}


def test_nothing_of_it_is_reusable_even_if_it_comes_late():
    assert not history_of([*retried([*undone("1"), late("1.1.3")], "1"), late("1.1.3")]).has_leftovers


def test_a_later_retry_by_hand_finds_no_late_result_of_it():
    assert not history_of([*retried([*undone("1"), late("1.1.4")], "1"), late("1.1.3")]).late


def test_what_followed_it_is_offered():
    assert plan_retry(history_of([*undone("1"), completed("2")]), ["1"]).offered == ("2",)


@pytest.mark.parametrize("causes", [["2"], []])
def test_a_handled_rollback_is_kept_whole(causes):
    assert kept([*undone("1"), failed("2")], *causes) >= positions(undone("1"))


def test_a_late_result_of_a_handled_rollback_is_never_reused():
    history = history_of([*undone("1"), late("1.1.4")])
    history.set_aside_unfinished()
    assert not history.has_leftovers


def test_a_collected_rollback_is_discarded():
    assert kept([*undone("1.1.1"), *done("1.2.1")]) == positions(done("1.2.1"))


@pytest.mark.parametrize("saga", [undone, done])
def test_a_saga_beside_the_failure_is_kept_with_what_led_to_it(saga):
    beside = [completed("1.2.1"), completed("1.2.2"), *saga("1.2.3")]
    assert kept([failed("1.1.1"), *beside, completed("1.2.4")], "1.1.1") == positions(beside)


def test_a_rollback_behind_the_failure_is_discarded():
    assert not history_of(retried([failed("1"), *undone("2")], "1")).reusable


def test_a_saga_that_the_failure_has_stopped_is_discarded():
    assert kept([*begun("1.2.1"), failed("1.1.1"), *rollback("1.2.1", "stop")], "1.1.1") == set()


def test_the_loser_of_a_race_is_kept():
    race = [*begun("1.2.1"), completed("1.1.1"), *rollback("1.2.1", "stop")]
    assert kept(race) == positions(race)


def test_a_race_beside_the_failure_is_kept_with_its_winner():
    race = [*begun("1.2.1.1.1"), completed("1.2.1.2.1"), completed("1.2.1.2.2"), *rollback("1.2.1.1.1", "stop")]
    assert kept([failed("1.1.1"), *race, completed("1.2.2")], "1.1.1") == positions(race)


def test_an_inner_saga_goes_with_the_outer_one():
    assert kept([*begun("1"), *done("1.1.3"), *undone("1.1.4"), *rollback("1")], "1.1.4") == set()


@pytest.mark.parametrize("causes", [["1.1.1.1.3", "1.1.1", "1.2.1"], []])
def test_no_automatic_retry_repeats_a_saga_for_a_terminal_failure(causes):
    records = [*begun("1.2.1"), *undone("1.1.1", TERMINAL), *rollback("1.2.1", "stop")]
    assert plan_retry(history_of(records), causes, is_automatic=True) == RetryPlan()


def test_a_completed_saga_is_not_reopened_before_one_of_its_undos():
    undo = event("saga.undo-registered", "1.1.4", "recall", saga="1")
    records = [*begun("1"), failed("1.1.3.1.1"), undo, event("saga.completed", "1.1.5")]
    assert kept(records) == positions(records)


def test_each_retry_has_a_higher_branch_at_any_position():
    history = history_of(retried([*retried(undone("1"), "1"), *undone("1", branch=3)], "1"))
    assert [history.saga_branch_at(position) for position in ("1", "2")] == [5, 5]


def test_an_offered_saga_keeps_its_branch():
    history = history_of(retried([*undone("1"), *done("2")], "1"))
    assert [history.saga_branch_at(position) for position in ("1", "2")] == [3, 1]


@pytest.mark.parametrize("at", ["2", "3"])
def test_an_offered_saga_that_rolls_back_leaves_nothing_to_reuse(at):
    first = retried([failed("1"), *done("2")], "1")
    history = history_of(retried([*first, completed("1", "ship"), *begun(at)[:2], *rollback(at)], at))
    assert (len(history.reusable), history.saga_branch_at(at)) == (0, 3)


def test_a_discarded_saga_spares_the_work_of_a_gather_that_had_its_position():
    first = retried([failed("1"), completed("2.1.1", "mail")], "1")
    history = history_of(retried([*first, completed("1", "ship"), *undone("2")], "2"))
    assert [record.name for record in history.reusable] == ["mail"]


def test_the_keys_of_a_discarded_saga_are_spent():
    history = history_of(retried(undone("1"), "1"))
    assert list(filter(history.is_key_used, ["1", "1.1.9.1.1", "1.2.2", "1.3.2", "11.1.1"])) == ["1.1.9.1.1", "1.2.2"]


@pytest.mark.parametrize(
    ("records", "is_discarded"),
    [
        ([*begun("1"), *rollback("1", "timeout")], True),
        ([*undone("1")[:-1], CANCELLING, undone("1")[-1]], True),
        ([*undone("1"), CANCELLING], False),
    ],
)
def test_an_interruption_discards_the_rollbacks_that_it_has_caused_or_overtaken(records, is_discarded):
    assert ("1" in plan_after_interruption(history_of(records)).forgotten) is is_discarded


def test_planning_leaves_a_history_with_sagas_as_it_was():
    history = history_of([*undone("1"), *done("2")])
    before = pickle.dumps(history)
    plan_retry(history, ["1"])
    assert pickle.dumps(history) == before


def test_only_a_saga_without_an_end_is_open():
    journals = [], done("1"), undone("1"), undone("1")[:-1]
    assert [history_of(records).has_open_saga for records in journals] == [False, False, False, True]


def test_an_end_without_a_beginning_is_damage():
    with pytest.raises(CorruptDatabaseError, match="belongs to no saga"):
        history_of([*done("1"), *rollback("2")]).saga_blocks()


@pytest.fixture
def payments():
    markers = MarkerIndex()
    markers.add("1.1.1", DiscardedSaga(1).name, None)
    markers.add("1.1.1.1.2", UndoneCall.name, UndoneCall.Facts("step", "pay", "old", nested=False).text)
    return UndoneCalls(markers, "step", "pay", is_at_most_once=True)


@pytest.mark.parametrize(("position", "arguments"), [("1.1.1.3.2", "new"), ("2", "old")])
def test_a_call_in_the_place_of_an_undone_one_or_with_its_arguments_settles_it(payments, position, arguments):
    assert payments.take(position, [arguments]) is not None
    assert payments.take("3", ["old"]) is None


def test_until_then_each_call_of_its_name_is_suspected(payments):
    assert [payments.take(position, ["new"]) for position in ("1.1.1.3.1", "2")] == [Repetition("1.1.1.1.2")] * 2


def test_a_call_with_other_arguments_beside_the_saga_is_not_suspected(payments):
    assert payments.take("1.2.1.3.2", ["new"]) is None
