"""A model of `pydantic.v1` gets an error that says what to do, and works wherever it is not stored as such."""

import subprocess
import sys
from typing import Annotated, Any

import pytest
from pydantic import BaseModel, PlainSerializer, PlainValidator, create_model, v1

from osprotocol import Context, StepCodec, step, task, workflow
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol.errors import InvalidValueError, RunFailedError, WorkflowDefinitionError

pytestmark = pytest.mark.filterwarnings("ignore:Mixing V1 models", "ignore:`__get_validators__`")

ADVICE = r"Old is a pydantic\.v1 model, which cannot be stored; derive it from Pydantic 2's BaseModel"


class Old(v1.BaseModel):
    number: int


@v1.dataclasses.dataclass
class OldRecord:
    number: int


OLD = Old(number=1)


def holder_of(field: Any) -> type[BaseModel]:
    """Return a model of Pydantic 2. It warns when it is defined, so that must happen in a test."""
    return create_model("Holder", old=field)


def test_a_type_that_always_has_one_is_rejected_before_there_is_a_value():
    for annotation in (Old, tuple[int, Old], holder_of((Old, ...))):
        with pytest.raises(WorkflowDefinitionError, match=ADVICE):
            Codec(annotation, "result").check()


def test_a_dataclass_is_rejected_too():
    with pytest.raises(WorkflowDefinitionError, match=r"OldRecord is a pydantic\.v1 dataclass.*use pydantic\.datac"):
        Codec(OldRecord, "result").check()


@pytest.mark.parametrize(
    ("annotation", "value"),
    [(list[Old], [OLD]), (list[Old], [{"number": 1}]), (Old | None, OLD), (Any, [OLD]), (dict, {"old": OLD})],
)
def test_a_value_that_has_one_is_rejected(annotation, value):
    with pytest.raises(InvalidValueError, match=ADVICE):
        Codec(annotation, "result").dump(value)


def test_an_answer_for_an_optional_field_is_rejected():
    with pytest.raises(InvalidValueError, match=rf"\$\.old: .*{ADVICE}"):
        Codec(holder_of((Old | None, None)), "answer").load('{"old": {"number": 1}}')


@pytest.mark.parametrize("role", ["message", "shown"])
def test_a_message_or_payload_is_rejected(role):
    with pytest.raises(InvalidValueError, match=ADVICE):
        dump_untyped({"old": OLD}, "message", role)


def test_a_parameter_is_rejected_at_the_start_but_its_workflow_can_be_listed():
    @task(name="v1.parameter")
    def takes(old: Old) -> None: ...

    assert "old" in takes.info.input_schema["properties"]
    with pytest.raises(WorkflowDefinitionError, match=ADVICE):
        takes.create_run(OLD)


def test_a_step_that_declares_one_is_not_called(osp):
    calls = []

    def returns() -> Old:
        calls.append(1)
        return OLD

    @workflow(name="v1.result")
    async def flow(ctx: Context) -> None:
        await ctx.step(returns)

    with pytest.raises(RunFailedError, match=ADVICE):
        osp.start(flow).result()
    assert calls == []


def test_nobody_is_asked_for_one(osp):
    @workflow(name="v1.input")
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_input("Which?", Old)

    with pytest.raises(RunFailedError, match=ADVICE):
        osp.start(flow).result()


def test_a_value_without_one_and_a_class_with_its_own_validator_are_stored():
    adapted = Annotated[Old, PlainValidator(lambda value: Old.validate(value)), PlainSerializer(lambda old: old.dict())]
    holder = holder_of((Old | None, None))
    for annotation, value in [(list[Old], []), (Old | None, None), (int | Old, 3), (holder, holder()), (adapted, OLD)]:
        codec = Codec(annotation, "result")
        codec.check()
        assert codec.load(codec.dump(value)[0]) == value


def test_a_step_takes_one_and_returns_one_with_a_codec(osp):
    class Olds(StepCodec[Old]):
        def dump(self, value: Old) -> Any:
            return value.dict()

        def load(self, data: Any) -> Old:
            return Old.parse_obj(data)

    @step(codec=Olds())
    def doubled(old: Old) -> Old:
        return Old(number=2 * old.number)

    @workflow(name="v1.codec")
    async def flow(ctx: Context) -> int:
        return (await ctx.step(doubled, OLD)).number

    assert osp.start(flow).result() == 2


@pytest.mark.slow
def test_the_check_does_not_import_the_old_version():
    program = (
        "import contextlib, sys, typing\n"
        "from osprotocol._values.serialization.codec import Codec\n"
        "with contextlib.suppress(Exception): Codec(typing.Any, 'result').dump(object())\n"
        "print('pydantic.v1' in sys.modules)"
    )
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "False\n"
