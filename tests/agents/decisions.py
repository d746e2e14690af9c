"""A model that calls two tools, its provider, and the question and effects of a run that waits for a decision."""

import json
from contextlib import aclosing
from pathlib import Path

import pytest

from tests.agents import decisions_program as program
from tests.agents.decisions_program import Code
from tests.agents.suite import call, in_turn
from tests.agents.suite.provider import Provider
from tests.agents.suite.scripts import Failure

LAST = "Close?"


class Model:
    """Calls both tools, at once unless it is told otherwise. Once it has their results, it may fail."""

    is_down = False
    told = None

    def __call__(self, prompt):
        prefix, text = "mcp__shop__" * ("clerk" in prompt.system), " ".join(prompt.users)
        calls = [call(f"{prefix}look_up", order=7), call(f"{prefix}refund", amount=300)]
        if len(prompt.results) < len(calls) and "Say:" not in text:
            return in_turn(*(calls if "In turn." in text else [calls]))(prompt)
        self.told = json.dumps(prompt.body)
        return Failure(400) if self.is_down else "Bye."


@pytest.fixture(scope="module")
def provider():
    with Provider() as provider, pytest.MonkeyPatch.context() as patch:
        for name, value in provider.environment.items():
            patch.setenv(name, value)
        yield provider


@pytest.fixture
def model(provider, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(program, "code", Code())
    provider.script = Model()
    return provider.script


def ledger():
    return [tuple(json.loads(line)) for line in Path("ledger").read_text().splitlines()]


async def question_of(execution):
    """The request with which the run has left memory; None if it has ended."""
    opened = set()
    async with aclosing(execution.events()) as events:
        async for event in events:
            if event.type == "request.opened":
                opened.add(event.data["requestId"])
            if event.type == "run.parked" or event.name == "attention":
                for request in (await execution.refresh()).requests:
                    if request.id in opened:
                        return request
    await execution.refresh()
    return None
