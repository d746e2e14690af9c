"""Runs that 62416b8 stored replay as recorded and finish, also those that took a path which is closed now."""

import json
import subprocess
import sys

import pytest

from tests.agents import openai_old_runs
from tests.agents.suite import Call
from tests.agents.suite.provider import Provider
from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

pytestmark = [pytest.mark.agents, pytest.mark.skipif(not is_in_history("62416b8"), reason="git lacks the release")]
WIPED = "{'$type': 1} | last"


def script(prompt):
    calls = json.loads(prompt.system)
    if len(prompt.results) >= len(calls):
        return " | ".join(prompt.results) or "Fine."
    name, arguments, id = calls[len(prompt.results)]
    return Call(name, json.dumps(arguments), id)


@pytest.fixture(scope="module")
def stages(tmp_path_factory):
    folder = tmp_path_factory.mktemp("runs")
    old = shared_checkout("62416b8")
    found = []
    with Provider(script) as provider:
        for checkout, stage in ((old, "begin"), (ROOT, "finish")):
            done = subprocess.run(
                [sys.executable, "-P", openai_old_runs.__file__, stage],
                cwd=folder, env=environment_of(checkout) | provider.environment,
                capture_output=True, text=True, check=False, timeout=PATIENCE_S,
            )  # fmt: skip
            assert done.returncode == 0, done.stderr
            found.append(json.loads(done.stdout))
    return found


@pytest.mark.parametrize(
    ("name", "effects", "asked", "result"),
    [
        ("wildcard", ["pay", "wipe"], [], f"price=3 | {WIPED}"),
        ("wildcard in an agent as a tool", ["pay"], [], "price=3 | last"),
        ("wildcard for an agent as a tool", ["wipe"], [], WIPED),
        ("denied with a repeated id", ["wipe"], ["Allow expert?"], WIPED),
        ("repeated id", ["wipe"], ["Allow expert?"], WIPED),
        ("convertible argument", [], [], "The arguments are not valid"),
        ("guardrail", ["wipe"], [], WIPED),
        ("own configuration", ["wipe"], [], WIPED),
        ("session", ["wipe"], [], WIPED),
    ],
)
def test_an_old_run_finishes_and_repeats_no_tool(stages, name, effects, asked, result):
    begun, finished = (stage[name] for stage in stages)
    assert begun == {"effects": effects, "asked": asked}
    assert (finished["effects"], finished["asked"]) == (["last"], ["Allow last?", "Send it?"])
    assert finished["result"].startswith(result)


def test_a_safeguard_holds_for_the_new_calls_of_an_old_run(stages):
    finished = stages[1]["wildcard after the upgrade"]
    assert (finished["effects"], finished["asked"]) == (["last", "pay"], ["Allow last?", "Allow pay?", "Send it?"])
