import pickle

from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.retry_plan import RetryPlan, plan_retry
from tests.runtime.replay.failed_steps import TERMINAL, failed
from tests.runtime.rig import completed, events_of

CUT_OFF = '{"terminal":true,"cutOff":true}'
REJECTED = "request.completed", "2", "approval", None, '{"approved":false}'


def plan_after(*records, cause="1", is_automatic=False):
    return plan_retry(read_journal(events_of(*records)), [cause], is_automatic=is_automatic)


def test_what_preceded_the_failure_keeps_its_position():
    assert plan_after(completed("1"), failed("2"), cause="2") == RetryPlan(("2",))


def test_a_step_after_the_failure_is_offered():
    assert plan_after(failed("1"), completed("2")) == RetryPlan(("1",), ("2",))


def test_a_sleep_after_the_failure_is_repeated():
    assert plan_after(failed("1"), ("sleep.completed", "2", "sleep", "5", None)) == RetryPlan(("1", "2"))


def test_another_branch_keeps_only_what_it_called_before_the_failure():
    plan = plan_after(failed("1.1.1"), completed("1.2.1"), completed("1.2.2"), cause="1.1.1")
    assert plan == RetryPlan(("1.1.1",), ("1.2.2",))


def test_only_a_manual_retry_repeats_a_terminal_failure():
    plans = [plan_after(failed("1", TERMINAL), is_automatic=flag) for flag in (False, True)]
    assert plans == [RetryPlan(("1",)), RetryPlan()]


def test_only_a_manual_retry_asks_again_after_a_rejection():
    plans = [plan_after(failed("1"), REJECTED, is_automatic=flag) for flag in (False, True)]
    assert plans == [RetryPlan(("1", "2")), RetryPlan(("1",), ("2",))]


def test_a_step_that_was_cut_off_is_named_for_a_person():
    assert [step.position for step in plan_after(failed("1", CUT_OFF)).cut_off] == ["1"]


def test_planning_leaves_the_history_as_it_was():
    history = read_journal(events_of(failed("1", CUT_OFF), REJECTED, completed("3")))
    before = pickle.dumps(history)
    plan_retry(history, ["1"])
    assert pickle.dumps(history) == before
