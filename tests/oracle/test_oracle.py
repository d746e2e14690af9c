"""The oracle itself: it tells values apart, and allows an engine only what the guarantee allows."""

import ast
from collections import Counter
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from pydantic import TypeAdapter

from tests.oracle import specimens
from tests.oracle.behaviour import describe, spoil
from tests.oracle.cases import Case, Program
from tests.oracle.driver import Effect, Ending, History
from tests.oracle.programs import FOCUSES
from tests.oracle.reference import Expected, expected_of
from tests.oracle.search import Departure, Oracle, Trial, search
from tests.oracle.values import ARRAYS, GROUPS
from tests.oracle.verdict import difference

pytestmark = pytest.mark.slow

KINDS = [kind for group in GROUPS for kind in group]
EXPECTED = Expected(["7"], Counter(["step1()", "step2()"]), [["step1()", "step2()"]])
FIRST, SECOND = Effect("step1()", "run:1", 0, False), Effect("step2()", "run:2", 0, False)
COMPLETED = Ending("completed", "7")
ASKED = Ending("attention", "Is this the same call of 'step2'?")
REJECTED = Ending("failed", "WorkflowDefinitionError: result of step 'step2': use codec=")

RANDOM = """
import os

async def note(value):
    effect('note', value)

@workflow
async def main(ctx, at, given):
    await ctx.step(note, os.urandom(8))
"""
PAYROLL = """
async def pay(name):
    effect('pay', name, down=['bob'])

@workflow
async def main(ctx, at, given):
    await ctx.map(pay, ['ann', 'bob', 'ann'], finish=True)
    return (await ctx.first(ctx.sleep(5), ctx.wait_for_message('note', int, key=message('paid', 3, '7'))))[1]
"""


def value_of(code: str) -> Any:
    return eval(code, dict(vars(specimens)))


def generated(focus: str, number: int = 0) -> list[Trial]:
    trials: list[Trial] = []
    search(trials.append, focus, 10, number=number)
    return trials


def test_no_two_variants_of_a_kind_have_the_same_description() -> None:
    descriptions = {kind: {describe(value_of(code)) for code in kind.variants} for kind in KINDS}
    assert [kind for kind in KINDS if len(descriptions[kind]) < len(kind.variants)] == []


def test_a_description_does_not_depend_on_the_address_of_a_value() -> None:
    pairs = [(value_of(code), value_of(code)) for kind in KINDS for code in kind.variants]
    assert [one for one, other in pairs if describe(one) != describe(other)] == []


@pytest.mark.parametrize(
    "code", ["[[1]]", "(0, Box({1}))", "Crate(1)", "Change()", *(one.variants[0] for one in ARRAYS[-4:])]
)
def test_a_change_in_place_shows_in_the_description(code: str) -> None:
    value = value_of(code)
    spoil(value)
    assert describe(value) != describe(value_of(code))


def test_the_reference_imports_only_errors_from_osprotocol() -> None:
    names = ("reference", "world", "behaviour", "specimens", "cases")
    trees = [ast.parse(Path(__file__).with_name(f"{name}.py").read_text(encoding="utf-8")) for name in names]
    imports = [node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Import | ast.ImportFrom)]
    assert {line.split()[1] for line in map(ast.unparse, imports) if "osprotocol" in line} == {"osprotocol.errors"}


def test_the_reference_does_once_what_a_run_and_its_retry_both_do() -> None:
    effects = Counter({"pay('ann') for host": 2, "pay('bob') for host": 1})
    assert expected_of(Case(Program(PAYROLL))) == Expected(["7"], effects, is_retried=True)


@pytest.mark.parametrize("focus", FOCUSES)
def test_generated_programs_run_as_plain_python(focus: str) -> None:
    assert all(expected_of(Case(trial.program)).effects for trial in generated(focus))


def test_the_seed_decides_which_programs_are_generated() -> None:
    assert generated("races") == generated("races") != generated("races", 1)


def test_a_program_is_plain_data() -> None:
    adapter, trials = TypeAdapter(list[Trial]), generated("values")
    assert adapter.validate_json(adapter.dump_json(trials)) == trials


def test_a_departure_shows_the_program_and_the_difference() -> None:
    with pytest.raises(Departure, match=r"(?s)os\.urandom.*an effect of note differs"):
        Oracle().check(Case(Program(RANDOM)))


def test_a_search_reports_a_smaller_program_than_the_first_that_failed() -> None:
    failed: list[str] = []

    def check(trial: Trial) -> None:
        if "ctx.gather" in trial.program.source:
            failed.append(trial.program.source)
            raise Departure(trial.program.source)

    with pytest.raises(Departure, match=r"ctx\.gather") as caught:
        search(check, "anything", 100, shrinks=60)
    assert len(str(caught.value)) < len(failed[0])


def test_a_search_reports_an_error_that_is_no_departure() -> None:
    def check(trial: Trial) -> None:
        raise TimeoutError("the run hangs")

    with pytest.raises(Departure, match="TimeoutError: the run hangs"):
        search(check, "anything", 10, shrinks=5)


ALLOWED = {
    "the same": (Program(), History(ledger=[FIRST, SECOND], endings=[COMPLETED])),
    "a step again after a kill": (
        Program(),
        History(ledger=[FIRST, SECOND, replace(SECOND, worker=1)], killed=[0], endings=[COMPLETED]),
    ),
    "attention in doubt": (Program(doubtful=["step2"]), History(ledger=[FIRST], is_retried=True, endings=[ASKED])),
    "a type rejected in time": (Program(unsupported=["step2"]), History(ledger=[FIRST], endings=[REJECTED])),
    "a value rejected": (Program(rejectable=True), History(ledger=[FIRST, SECOND], endings=[REJECTED])),
}
FORBIDDEN = {
    "another result": (Program(), History(ledger=[FIRST, SECOND], endings=[Ending("completed", "0")])),
    "a missing effect": (Program(), History(ledger=[FIRST], endings=[COMPLETED])),
    "another order": (Program(), History(ledger=[SECOND, FIRST], endings=[COMPLETED])),
    "a step again without a kill": (
        Program(),
        History(ledger=[FIRST, SECOND, replace(SECOND, worker=1)], endings=[COMPLETED]),
    ),
    "a step again under another key": (
        Program(),
        History(ledger=[FIRST, SECOND, replace(SECOND, worker=1, key="run:3")], killed=[0], endings=[COMPLETED]),
    ),
    "a step again after the next one began": (
        Program(),
        History(ledger=[FIRST, SECOND, replace(FIRST, worker=1)], killed=[0], endings=[COMPLETED]),
    ),
    "attention without doubt": (Program(), History(ledger=[FIRST], is_retried=True, endings=[ASKED])),
    "attention for another step": (Program(doubtful=["step1"]), History(is_retried=True, endings=[ASKED])),
    "attention without a retry": (Program(doubtful=["step2"]), History(ledger=[FIRST], endings=[ASKED])),
    "attention after a repetition": (
        Program(doubtful=["step2"]),
        History(ledger=[FIRST, replace(FIRST, is_retried=True)], is_retried=True, endings=[ASKED]),
    ),
    "a rejection without a reason": (Program(), History(endings=[REJECTED])),
    "a type rejected too late": (Program(unsupported=["step2"]), History(ledger=[FIRST, SECOND], endings=[REJECTED])),
    "another error than a rejection": (Program(rejectable=True), History(endings=[Ending("failed", "TypeError: x")])),
    "a run that is stuck": (Program(rejectable=True), History(endings=[Ending("stuck", "awaiting")])),
}


@pytest.mark.parametrize("name", ALLOWED)
def test_the_verdict_allows(name: str) -> None:
    program, history = ALLOWED[name]
    assert difference(program, EXPECTED, history) is None


@pytest.mark.parametrize("name", FORBIDDEN)
def test_the_verdict_forbids(name: str) -> None:
    program, history = FORBIDDEN[name]
    assert difference(program, EXPECTED, history) is not None


@pytest.mark.parametrize("warnings", [[], ["the field _token is not stored"]], ids=["silently", "with a warning"])
def test_a_field_may_be_lost_only_with_a_warning_that_names_it(warnings: list[str]) -> None:
    expected = Expected([describe(specimens.Session(user="a").with_token("t"))])
    history = History(warnings=warnings, endings=[Ending("completed", describe(specimens.Session(user="a")))])
    assert (difference(Program(lossy=["_token"]), expected, history) is None) == bool(warnings)
