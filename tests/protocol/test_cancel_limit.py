"""A `Cancel` knows whether its limit of ten seconds was set, and otherwise behaves as in the releases up to 0.5.0."""

import copy
import json
import pickle
from dataclasses import asdict, replace
from datetime import timedelta

import pytest

from osprotocol import Cancel, RunOptions
from osprotocol._runtime.calls.describe import Arguments
from osprotocol._values.serialization.codec import Codec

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


def test_the_default_is_a_plain_number():
    assert (Cancel().graceful_timeout_ms, type(Cancel().graceful_timeout_ms)) == (10_000, int)


@pytest.mark.parametrize("view", [lambda cancel: cancel, hash, repr, asdict])
def test_setting_ten_seconds_changes_no_comparison(view):
    assert view(OWN) == view(Cancel())


def test_setting_ten_seconds_changes_no_stored_value_or_digest():
    own, default = RunOptions(cancel=OWN), RunOptions(cancel=Cancel())
    assert json.loads(Codec(Cancel, "result").dump(OWN)[0]) == json.loads(Codec(Cancel, "result").dump(Cancel())[0])
    assert Arguments((own,), {}).digest == Arguments((default,), {}).digest


def test_the_json_of_the_default_is_what_released_servers_accept():
    assert Cancel().to_wire() == RELEASED_JSON


def test_the_json_of_another_limit_is_what_released_servers_accept():
    assert Cancel(graceful_timeout_ms=9_999).to_wire().keys() == RELEASED_JSON.keys()


def test_ten_seconds_from_a_released_client_are_the_default():
    assert not Cancel.from_json(json.dumps(RELEASED_JSON)).has_own_timeout


def test_ten_seconds_in_a_pickle_of_a_release_are_the_default():
    released = Cancel(graceful_timeout_ms=10_000)
    del vars(released)["has_own_timeout"]
    assert not replace(pickle.loads(pickle.dumps(released))).has_own_timeout
