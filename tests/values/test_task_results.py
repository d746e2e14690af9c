"""A task may return what cannot be stored, if it says that nobody wants its result."""

from typing import Annotated

import pytest
from pydantic import AfterValidator

from osprotocol import task
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import RunFailedError


def undeclared():
    return object()


def nothing() -> None:
    return object()


def numbers() -> list[int]:
    return object()


def lazy() -> None:
    return (number for number in range(3))


@pytest.mark.parametrize("process", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize(("function", "keep"), [(nothing, None), (undeclared, 0)])
def test_an_unwanted_result_is_dropped_with_a_warning(osp, function, keep, process):
    run = task(name=f"results.{function.__name__}", keep=keep, process=process)(function).delay()
    assert run.result() is None
    assert [line.level for line in run.read_logs() if "object value is not stored" in line.message] == ["warning"]


@pytest.mark.parametrize(("function", "keep"), [(undeclared, None), (numbers, 0)])
def test_the_error_for_a_wanted_result_names_the_way_out(osp, function, keep):
    with pytest.raises(RunFailedError, match=r"The function has run; .* '-> None'"):
        task(name=f"results.{function.__name__}", keep=keep)(function).delay().result()


def test_work_that_was_not_done_is_not_dropped(osp):
    with pytest.raises(RunFailedError, match="is not valid"):
        task(name="results.lazy")(lazy).delay().result()


@pytest.mark.parametrize(("kind", "count"), [(list[dict], 1), (Annotated[list[dict], AfterValidator(list)], 2)])
def test_a_plain_result_is_checked_once_unless_its_type_has_user_code(osp, monkeypatch, kind, count):
    def rows() -> kind:
        return [{"id": 1}]

    checked, check = [], Codec._check_round_trip
    monkeypatch.setattr(
        Codec, "_check_round_trip", lambda codec, *given: checked.append(codec.what) or check(codec, *given)
    )
    assert task(name=f"results.rows{count}")(rows).delay().result() == [{"id": 1}]
    assert sum(what.startswith("result") for what in checked) == count
