"""A `Cancel` has no limit unless one is set, although earlier releases wrote ten seconds for that."""

import copy
import json
import pickle
from dataclasses import asdict, replace
from datetime import timedelta

import pytest

from osprotocol import Cancel, RunOptions

OWN = Cancel(graceful_timeout_ms=10_000)
RELEASED_JSON = {"reason": None, "graceful": True, "gracefulTimeoutMs": 10_000}
COPIES = {
    "replace": lambda cancel: replace(cancel, reason="sold out"),
    "asdict": lambda cancel: Cancel(**asdict(cancel)),
    "attribute": lambda cancel: Cancel(graceful_timeout_ms=cancel.graceful_timeout_ms),
    "deepcopy": copy.deepcopy,
    "pickle": lambda cancel: replace(pickle.loads(pickle.dumps(cancel))),
    "JSON": lambda cancel: replace(Cancel.from_json(json.dumps(cancel.to_wire()))),
    "JSON of a run": lambda cancel: RunOptions.from_json(json.dumps(RunOptions(cancel=cancel).to_wire())).cancel,
}


@pytest.mark.parametrize(
    "cancel",
    [
        OWN,
        Cancel(graceful_timeout_ms=timedelta(seconds=10)),
        replace(Cancel(), graceful_timeout_ms=10_000),
        RunOptions(cancel={"gracefulTimeoutMs": 10_000}).cancel,
        RunOptions(cancel=OWN.to_wire()).cancel,
        Cancel.from_json('{"gracefulTimeoutMs": 9999}'),
    ],
)
def test_a_limit_that_is_given_is_the_programs_own(cancel):
    assert cancel.has_own_timeout


@pytest.mark.parametrize("cancel", [Cancel(), OWN], ids=["default", "own"])
@pytest.mark.parametrize("how", COPIES)
def test_a_copy_keeps_whether_the_limit_was_set(cancel, how):
    assert COPIES[how](cancel).has_own_timeout is (cancel is OWN)


def test_the_default_is_no_limit():
    assert Cancel().graceful_timeout_ms is None


def test_a_copy_can_drop_the_limit():
    assert replace(OWN, graceful_timeout_ms=None) == Cancel()


def test_the_json_of_the_default_has_no_null_which_released_servers_reject():
    assert Cancel().to_wire() == {"reason": None, "graceful": True}


def test_the_json_of_another_limit_is_what_released_servers_accept():
    assert Cancel(graceful_timeout_ms=9_999).to_wire().keys() == RELEASED_JSON.keys()


def test_ten_seconds_from_a_released_client_are_the_default():
    assert Cancel.from_json(json.dumps(RELEASED_JSON)) == Cancel()


def test_ten_seconds_in_a_pickle_of_a_release_are_the_default():
    released = Cancel(graceful_timeout_ms=10_000)
    del vars(released)["has_own_timeout"]
    assert not replace(pickle.loads(pickle.dumps(released))).has_own_timeout
