"""The events of earlier releases, as the journal's reader gets them."""

import json
import re

import pytest

from osprotocol._legacy.events import upcast
from osprotocol._lifecycle.state import Event
from tests.files import ROOT, own_files


def converted(type, value, current_by_former=None, **fields):
    event = Event(**dict.fromkeys(Event._fields) | {"type": type, "value": value} | fields)
    [today] = upcast([event], current_by_former or {})
    return today


@pytest.mark.parametrize(
    ("type", "old", "added"),
    [
        ("run.claimed", {}, {"format": 1}),
        ("run.claimed", {"format": 7}, {}),
        ("step.failed", {"terminal": True, "code": "step-timed-out"}, {"cutOff": True}),
        ("step.failed", {"terminal": True, "type": "Withdrawn"}, {"cutOff": True}),
        ("step.failed", {"terminal": True, "code": "step-timed-out", "cutOff": False}, {}),
        ("step.failed", {"terminal": True, "type": "ValueError"}, {}),
        ("run.retrying", {"forgotten": ["1"]}, {"offered": [], "keepsAnswers": True}),
        ("run.retrying", {"forgotten": ["1"], "offered": []}, {}),
    ],
)
def test_an_event_gets_only_the_fields_that_its_release_left_out(type, old, added):
    assert json.loads(converted(type, json.dumps(old)).value) == old | added


def test_a_large_value_keeps_its_place_in_a_converted_event():
    end = '"terminal":true,"type":"Withdrawn","own": {"digest":"d","size":1,"preview":1}}'
    assert converted("step.failed", " {" + end).value == ' {"cutOff":true,' + end


def test_running_steps_that_have_only_names_become_calls():
    event = converted("steps.running", '{"steps":[{"key":"2","name":"pay"}]}')
    assert json.loads(event.digest) == [["2", "pay", None, None, None]]


def test_a_former_source_version_becomes_the_current_one():
    event = converted("run.claimed", '{"code":"v1","edition":"v1/old","format":3}', {"v1/old": "v1/new"})
    assert json.loads(event.value) == {"code": "v1", "edition": "v1/new", "format": 3}


def test_the_table_of_rules_names_every_module():
    package = ROOT / "src/osprotocol/_legacy"
    rows = [line for line in (package / "README.md").read_text(encoding="utf-8").splitlines() if line.startswith("|")]
    assert set(re.findall(r"`(\w+\.py)`", "".join(rows))) == {path.name for path in own_files(package, "[a-z]*.py")}
