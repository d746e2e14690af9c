"""The tables that say how a try has ended, and why the wait for its function was cancelled."""

from itertools import product

import pytest

from osprotocol._runtime.operations.steps.ending import (
    CancelCause,
    Ending,
    FunctionExit,
    TryObservation,
    cancel_cause_of,
    ending_of,
)

EVERY_OBSERVATION = [TryObservation(*facts) for facts in product((False, True), repeat=len(TryObservation._fields))]

ENDINGS = [
    # A result that the run still wants is kept.
    (FunctionExit.RETURNED, "", Ending.FINISHED),
    (FunctionExit.RETURNED, "has_timed_out has_pending_cancel has_seen_stop", Ending.FINISHED),
    (FunctionExit.RETURNED, "is_worker_stopping", Ending.FINISHED),
    (FunctionExit.RETURNED, "is_cleanup has_pending_cancel", Ending.FINISHED),
    # So is an unwanted result, if the function noticed nothing.
    (FunctionExit.RETURNED, "is_cancelled", Ending.FINISHED),
    (FunctionExit.RETURNED, "is_claim_over", Ending.FINISHED),
    (FunctionExit.RETURNED, "is_stopped", Ending.FINISHED),
    # A function that noticed may have returned early.
    (FunctionExit.RETURNED, "is_cancelled has_pending_cancel", Ending.DISCARDED),
    (FunctionExit.RETURNED, "is_cancelled has_seen_stop", Ending.DISCARDED),
    (FunctionExit.RETURNED, "is_claim_over has_pending_cancel", Ending.DISCARDED),
    (FunctionExit.RETURNED, "is_stopped has_pending_cancel", Ending.DISCARDED),
    (FunctionExit.RETURNED, "is_stopped has_seen_stop", Ending.DISCARDED),
    (FunctionExit.RETURNED, "is_withdrawn", Ending.DISCARDED),
    # A thread can notice only the stop signal.
    (FunctionExit.RETURNED_LATE, "has_timed_out", Ending.FINISHED),
    (FunctionExit.RETURNED_LATE, "is_cancelled has_pending_cancel", Ending.FINISHED),
    (FunctionExit.RETURNED_LATE, "is_withdrawn", Ending.FINISHED),
    (FunctionExit.RETURNED_LATE, "has_timed_out has_seen_stop", Ending.DISCARDED),
    (FunctionExit.RETURNED_LATE, "is_cancelled has_seen_stop", Ending.DISCARDED),
    # Errors of the step itself.
    (FunctionExit.RAISED, "", Ending.FAILED),
    (FunctionExit.RAISED, "is_cleanup", Ending.FAILED),
    (FunctionExit.RAISED, "has_seen_stop has_pending_cancel", Ending.FAILED),
    (FunctionExit.RAISED_TIMEOUT, "", Ending.FAILED),
    (FunctionExit.RAISED_TIMEOUT, "has_timed_out", Ending.CUT_OFF_ALONE),
    (FunctionExit.RAISED_TIMEOUT, "has_timed_out is_worker_stopping", Ending.CUT_OFF_ALONE),
    (FunctionExit.RAISED_TIMEOUT, "is_worker_stopping", Ending.CUT_OFF_ALONE),
    (FunctionExit.RAISED, "has_timed_out", Ending.CUT_OFF_ALONE),
    (FunctionExit.RAISED, "is_withdrawn", Ending.CUT_OFF_ALONE),
    (FunctionExit.CRASHED, "", Ending.CUT_OFF_ALONE),
    # Errors that the run or the worker has caused, from the weakest cause to the strongest.
    (FunctionExit.RAISED, "is_worker_stopping", Ending.WORKER_STOPPING),
    (FunctionExit.CRASHED, "is_worker_stopping", Ending.WORKER_STOPPING),
    (FunctionExit.RAISED, "is_worker_stopping is_withdrawn has_timed_out", Ending.WORKER_STOPPING),
    (FunctionExit.RAISED, "is_stopped", Ending.STOPPED),
    (FunctionExit.RAISED, "is_stopped is_worker_stopping", Ending.STOPPED),
    (FunctionExit.RAISED, "is_claim_over", Ending.CLAIM_OVER),
    (FunctionExit.RAISED, "is_claim_over is_stopped", Ending.CLAIM_OVER),
    (FunctionExit.RAISED, "is_cancelled", Ending.RUN_CANCELLED),
    (FunctionExit.RAISED, "is_cancelled is_claim_over", Ending.RUN_CANCELLED),
    (FunctionExit.RAISED_TIMEOUT, "is_cancelled has_timed_out", Ending.RUN_CANCELLED),
]

CANCEL_CAUSES = [  # from the weakest cause to the strongest
    ("", CancelCause.SELF_CANCELLED),
    ("is_worker_stopping", CancelCause.SELF_CANCELLED),
    ("is_stopped", CancelCause.STOPPED),
    ("is_withdrawn", CancelCause.WITHDRAWN),
    ("is_withdrawn is_stopped", CancelCause.WITHDRAWN),
    ("is_cancelled", CancelCause.RUN_CANCELLED),
    ("is_cleanup", CancelCause.RUN_CANCELLED),
    ("is_cancelled is_withdrawn", CancelCause.RUN_CANCELLED),
    ("has_timed_out", CancelCause.TIMED_OUT),
    ("has_timed_out is_cancelled", CancelCause.TIMED_OUT),
    ("is_claim_over", CancelCause.CLAIM_OVER),
    ("is_claim_over has_timed_out", CancelCause.CLAIM_OVER),
]


def observed(facts):
    return TryObservation(**dict.fromkeys(facts.split(), True))


@pytest.mark.parametrize(("exit", "facts", "ending"), ENDINGS)
def test_the_ending_of_a_try(exit, facts, ending):
    assert ending_of(exit, observed(facts)) is ending


@pytest.mark.parametrize(("facts", "cause"), CANCEL_CAUSES)
def test_the_cause_of_a_cancel(facts, cause):
    assert cancel_cause_of(observed(facts)) is cause


def test_the_tables_have_every_ending_and_cause():
    assert {ending for _, _, ending in ENDINGS} == set(Ending)
    assert {cause for _, cause in CANCEL_CAUSES} == set(CancelCause)


def test_a_result_that_is_still_wanted_is_always_kept():
    """`Try._accept` does not observe such a try."""
    wanted = [observation for observation in EVERY_OBSERVATION if not observation.is_unwanted]
    assert {ending_of(FunctionExit.RETURNED, observation) for observation in wanted} == {Ending.FINISHED}


def test_a_function_that_was_not_called_is_never_cut_off():
    assert {ending_of(FunctionExit.NOT_CALLED, observation) for observation in EVERY_OBSERVATION} == {Ending.FAILED}


@pytest.mark.parametrize("exit", [FunctionExit.RAISED, FunctionExit.RAISED_TIMEOUT, FunctionExit.CRASHED])
def test_an_error_never_has_the_ending_of_a_result(exit):
    endings = {ending_of(exit, observation) for observation in EVERY_OBSERVATION}
    assert not endings & {Ending.FINISHED, Ending.DISCARDED}
