"""How many problems an error lists, and what it costs to find them."""

import cProfile
import pstats
import tracemalloc
from datetime import date, timedelta
from typing import Annotated

import pytest
from pydantic import BaseModel, Field

from osprotocol import task
from osprotocol._definition.parameters import Parameters
from osprotocol.errors import InvalidValueError


class Job(BaseModel):
    due: date
    wait: timedelta = timedelta(0)


def error_of(kind, value):
    with pytest.raises(InvalidValueError) as caught:
        Parameters("load", {"rows": kind}, {}).read({"rows": value})
    return caught.value


def calls_to_reject(kind, value):
    with cProfile.Profile() as profile:
        error_of(kind, value)
    return pstats.Stats(profile).total_calls


def test_a_hundred_problems_are_all_listed():
    assert [path for path, _ in error_of(list[int], ["x"] * 100).problems] == [f"$.rows[{n}]" for n in range(100)]


def test_the_first_problems_of_many_read_as_those_of_few():
    keys = [f'é"]\n{number}' for number in range(101)]
    many, few = (error_of(dict[str, int], dict.fromkeys(keys[:count], "x")) for count in (101, 10))
    assert many.problems == (*few.problems, ("$", "has 101 problems in all"))


@pytest.mark.parametrize("valid", [0, 150, 1_000])
def test_the_first_problems_are_the_same_wherever_the_wrong_rows_begin(valid):
    problems = error_of(Annotated[list[int], Field(min_length=500)], [1] * valid + ["x"] * 5_000).problems
    assert [path for path, _ in problems[:-1]] == [f"$.rows[{valid + n}]" for n in range(10)]
    assert problems[-1] == ("$", "has 5,000 problems in all")


def test_the_errors_of_a_wrong_column_are_not_written_out():
    rows = ["x"] * 50_000
    tracemalloc.start()
    try:
        error_of(list[int], rows)
        assert tracemalloc.get_traced_memory()[1] < 1_000_000  # they have 6 MB as JSON
    finally:
        tracemalloc.stop()


def test_a_task_validates_an_invalid_argument_once_and_so_reads_its_iterator_once():
    @task(name="problems.load")
    def load(rows: list[int], limit: int = 5) -> None: ...

    with pytest.raises(InvalidValueError, match=r"rows\[1\]"):
        load.parameters.dump((iter([1, "x"]),), {})


def test_no_python_code_runs_for_each_invalid_item():
    assert calls_to_reject(list[date], ["04.03.2027"] * 50_000) < 10_000


def test_the_search_for_typed_durations_reads_the_schema_of_a_column_once():
    assert calls_to_reject(list[Job], [{"due": "04.03.2027", "wait": "2h"}] * 5_000) < 5_000 * 25


@pytest.mark.parametrize(("kept", "is_readable"), [(1, True), ("x", False)])
def test_removed_arguments_are_told_from_other_problems_however_many_they_are(kept, is_readable):
    parameters = Parameters("load", {"kept": int}, {})
    stored = Parameters.of_schema("load", None).dump((), {"kept": kept} | {f"old{n}": n for n in range(150)})
    with pytest.raises(InvalidValueError) as caught:
        parameters.load(stored)
    assert (parameters.without_removed(stored, caught.value) is not None) == is_readable
