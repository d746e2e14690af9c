"""What cannot be stored is said: before the effect where that is possible, else once."""

import dataclasses
import sys
from collections import defaultdict
from collections.abc import Callable
from enum import StrEnum
from functools import cached_property
from threading import Lock
from typing import Annotated, Any

import numpy as np
import pandas as pd
import polars as pl
import pytest
from pydantic import BaseModel, ConfigDict, Field, PlainSerializer, PrivateAttr, SecretStr

from osprotocol import Context, Execution, step, testing, workflow
from osprotocol._legacy.first_release import child_digests
from osprotocol._values.redaction import MASK, redact
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import InvalidValueError, RunFailedError, WorkflowDefinitionError
from osprotocol.workflow import Workflow, register


class Job(BaseModel):
    table: str = "orders"
    dry_run: bool = Field(False, exclude=True)


class Cached(BaseModel):
    model_config = ConfigDict(arbitrary_types_allowed=True)
    _hits: int = 0
    _lock: Any = PrivateAttr(default_factory=Lock)

    @cached_property
    def slow(self) -> int:
        return 1


class Receipt:
    pass


@dataclasses.dataclass
class Paid:
    receipt: Receipt


class Arbitrary(BaseModel):
    model_config = ConfigDict(arbitrary_types_allowed=True)
    receipt: Receipt


class Login(BaseModel):
    password: SecretStr


class Colour(StrEnum):
    RED = "red"


def used() -> Cached:
    cached = Cached()
    cached._hits += 1
    return cached


def losses(annotation: Any, value: Any) -> list[str]:
    found: list[str] = []
    Codec[Any](annotation, "value").dump(value, lambda what, lost: found.extend(loss.text for loss in lost))
    return found


async def warnings_of(execution: Execution[Any]) -> list[str]:
    return [line.message for line in await execution.read_logs() if line.level == "warning"]


@workflow(name="losses.purge")
async def purge(ctx: Context, jobs: list[Job], cached: Cached | None = None) -> None:
    pass


@step
async def plan(number: int) -> Job:
    return Job(dry_run=True)


@pytest.mark.parametrize(
    ("annotation", "value", "said"),
    [
        (list[Job], [Job(dry_run=True)], "Job.dry_run is excluded"),
        (Cached, used(), "private attribute Cached._hits"),
        (defaultdict[str, int], defaultdict(lambda: 5), "default_factory"),
        (dict[str, Any], {"colour": Colour.RED}, "colour is a Colour, but comes back as a str"),
        (Annotated[float, PlainSerializer(round)], 1.25, "changes when it is stored"),
    ],
)
def test_a_loss_is_named(annotation: Any, value: Any, said: str) -> None:
    (text,) = losses(annotation, value)
    assert said in text


def test_what_comes_back_by_itself_is_no_loss() -> None:
    cached = Cached()
    assert cached.slow
    assert losses(tuple[Job, Cached], (Job(dry_run=False), cached)) == []


def test_an_excluded_field_that_would_be_lost_rejects_a_start() -> None:
    with pytest.raises(InvalidValueError, match=r"\$\.jobs\[1\]\.dry_run"):
        purge.create_run([Job(), Job(dry_run=True)])


@pytest.mark.skipif("exclude_if" not in Field.__annotations__, reason="needs pydantic 2.12")
def test_a_field_that_is_excluded_by_its_value_is_lost_only_then() -> None:
    class Limit(BaseModel):
        most: int = Field(5, exclude_if=lambda most: most < 0)

    assert (len(losses(Limit, Limit(most=-1))), len(losses(Limit, Limit(most=1)))) == (1, 0)


@pytest.mark.parametrize("how", ["child", "chapter"])
async def test_an_excluded_field_that_would_be_lost_rejects_a_child_and_a_chapter(how: str) -> None:
    @workflow(name="losses.starting")
    async def starting(ctx: Context, job: Job) -> None:
        lossy = Job(dry_run=True)
        await (ctx.run(purge, [lossy]) if how == "child" else ctx.continue_with(lossy))

    async with testing.connect():
        with pytest.raises(RunFailedError, match="dry_run"):
            await (await starting.start(Job())).result


async def test_a_child_that_was_started_with_a_loss_goes_on(monkeypatch: pytest.MonkeyPatch) -> None:
    """Earlier releases started it."""

    @workflow(name="losses.old")
    async def old(ctx: Context) -> None:
        await ctx.run(purge, [Job(dry_run=True)])
        await ctx.wait_for_approval("Go on?")

    async with testing.connect(always_park=True) as client:
        with monkeypatch.context() as patch:
            patch.setattr(
                "osprotocol._runtime.operations.children.run_child.report_losses", lambda *args, **kwargs: None
            )
            patch.setattr(
                "osprotocol._runtime.operations.children.run_call.child_digest",
                lambda workflow, data, key: child_digests(data)[0],
            )
            patch.setattr("osprotocol._values.serialization.codec.metadata_for", lambda notes: "")
            execution = await old.start()
            await client.clock.settle()
        await execution.approve()
        assert await execution.wait() == "completed"


def test_a_private_attribute_of_an_input_is_a_python_warning() -> None:
    with pytest.warns(RuntimeWarning, match=r"Cached\._hits"):
        purge.create_run([], used())


def test_a_strict_workflow_rejects_an_input_with_any_loss() -> None:
    async def careful(ctx: Context, cached: Cached) -> None:
        pass

    with pytest.raises(InvalidValueError, match=r"Cached\._hits"):
        Workflow(careful, strict=True).create_run(used())


async def test_a_loss_in_results_is_one_warning_in_the_log() -> None:
    @workflow(name="losses.many")
    async def many(ctx: Context) -> None:
        for _ in range(2):
            await ctx.map(plan, range(20))
            await ctx.sleep(1)
            client._engine.worker.logs._warned.clear()  # as in another process

    async with testing.connect(always_park=True) as client:
        execution = await many.start()
        await execution.result
        (warning,) = await warnings_of(execution)
    assert "result of step 'plan': the field Job.dry_run" in warning


async def test_a_loss_in_the_result_of_a_workflow_is_a_warning_in_its_log() -> None:
    @workflow(name="losses.result")
    async def result(ctx: Context) -> Cached:
        return used()

    async with testing.connect():
        execution = await result.start()
        await execution.result
        assert ["Cached._hits" in text for text in await warnings_of(execution)] == [True]


async def test_a_loss_in_a_result_fails_a_strict_workflow() -> None:
    @workflow(name="losses.strict", strict=True)
    async def strict(ctx: Context) -> None:
        await ctx.step(plan, 1)

    async with testing.connect():
        with pytest.raises(RunFailedError, match="dry_run"):
            await (await strict.start()).result


@pytest.mark.parametrize(
    "annotation",
    [
        *(Receipt, Receipt | None, list[Receipt], Paid, Arbitrary, Login, Callable[[], int], pl.LazyFrame),
        tuple[int, Arbitrary],
    ],
)
async def test_a_type_that_cannot_be_stored_fails_before_the_step_is_called(annotation: Any) -> None:
    @step(retry=3)
    async def charge() -> annotation:
        pytest.fail("it was called")

    async def pay(ctx: Context) -> None:
        await ctx.step(charge)

    async with testing.connect():
        execution = await register(Workflow(pay, name="losses.pay")).start()
        with pytest.raises(RunFailedError, match=r"codec=") as caught:
            await execution.result
        assert "step.retrying" not in [event.type async for event in execution.events()]
    assert "arbitrary_types_allowed" not in str(caught.value)


def test_a_workflow_whose_result_cannot_be_stored_does_not_start() -> None:
    async def pay(ctx: Context) -> Receipt:
        return Receipt()

    with pytest.raises(WorkflowDefinitionError, match="Receipt has no JSON form"):
        Workflow(pay).create_run()


def test_an_optional_field_of_an_arbitrary_type_may_be_empty() -> None:
    class Maybe(BaseModel):
        model_config = ConfigDict(arbitrary_types_allowed=True)
        receipt: Receipt | None = None

    assert Codec[Maybe](Maybe, "value").dump(Maybe())[1] == Maybe()


@pytest.mark.parametrize(("annotation", "empty"), [(tuple[Arbitrary, ...], ()), (dict[str, Arbitrary], {})])
def test_a_collection_of_models_with_an_arbitrary_type_may_be_empty(annotation: Any, empty: Any) -> None:
    codec = Codec[Any](annotation, "value")
    codec.check()
    assert codec.dump(empty)[1] == empty


@pytest.mark.parametrize(
    ("value", "said"),
    [
        (Receipt(), "codec="),
        ({"a": np.array([Receipt()])}, r"\$\.a: an array of dtype object"),
        (np.ma.masked_array([1], [True]), "MaskedArray cannot be stored"),
        (pd.DataFrame({"paid": [Receipt()]}), "column 'paid' of dtype object"),
        (pd.DataFrame({"when": [{"a": Receipt()}, {"b": 2}]}), "column 'when' of dtype object"),
        (pl.DataFrame({"paid": [Receipt()]}), "column 'paid' holds Python objects"),
    ],
)
def test_an_undeclared_result_that_cannot_be_stored_says_why(value: Any, said: str) -> None:
    with pytest.raises(InvalidValueError, match=said):
        Codec[Any](Any, "result of step 'load'", is_step_result=True).dump(value)


def test_a_frame_without_pyarrow_says_what_to_install(monkeypatch: pytest.MonkeyPatch) -> None:
    frame = pd.DataFrame({"a": [1]})
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    monkeypatch.delitem(sys.modules, "osprotocol._values.frames.pandas_arrow", raising=False)
    monkeypatch.delattr("osprotocol._values.frames.pandas_arrow", raising=False)
    with pytest.raises(InvalidValueError, match="pip install pyarrow"):
        Codec[Any](Any, "value").dump(frame)


def test_a_field_that_is_declared_secret_is_redacted_under_its_name_too() -> None:
    class Account(BaseModel):
        pin: str = Field(alias="code", json_schema_extra={"format": "password"})

    assert redact({"pin": "1234"}, fully=True, schema=Codec[Account](Account, "value").schema()) == {"pin": MASK}
