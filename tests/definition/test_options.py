"""What is written in `@step(...)` and `@workflow(...)`: understood, or refused at that line."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest

from osprotocol import Context, Retry, RunOptions, Timeout, step, testing, workflow
from osprotocol.errors import InvalidOptionError, NotAnApproverError, WorkflowDefinitionError
from osprotocol.workflow import Workflow, step_definition

Loose = Callable[..., Any]
loose_step: Loose = step
loose_workflow: Loose = workflow


def charge() -> None: ...


@pytest.mark.parametrize(
    ("write", "problem"),
    [
        (lambda: loose_step(retries=3), "step.retries: is not a known option; did you mean 'retry'?"),
        (lambda: loose_step(charge).with_options(time_out=3), "step.time_out: .* did you mean 'timeout'?"),
        (lambda: loose_step(colour="red"), "options are name, retry, timeout"),
        (lambda: loose_step(retry="often"), "step.retry: must be a Retry or a number of retries, not 'often'"),
        (lambda: loose_step(timeout="5"), "step.timeout: must be a Timeout, a timedelta or a number of seconds"),
        (lambda: loose_step(timeout=float("nan")), "number of seconds, not nan"),
        (lambda: loose_step(timeout=0), "must be at least 1 ms"),
        (lambda: loose_step(timeout=float("inf")), "DURATION_MS"),
        (lambda: loose_step(raises=ValueError), r"must be a tuple of exception types, such as \(ValueError,\)"),
        (lambda: loose_step(at_most_once="yes"), "must be True or False"),
        (lambda: loose_workflow(retries=3), "workflow.retries: .* did you mean 'retry'?"),
        (lambda: loose_workflow(options=0), "or a dict, not 0"),
        (lambda: loose_workflow(options=[3]), "workflow.options: must be RunOptions"),
    ],
)
def test_a_wrong_option_is_refused_where_it_is_written(write: Callable[[], object], problem: str) -> None:
    """Before there is a function, so that the traceback ends at the decorator's line."""
    with pytest.raises(InvalidOptionError, match=problem):
        write()


@pytest.mark.parametrize("decorator", [loose_step, loose_workflow])
def test_a_decorator_goes_on_a_function(decorator: Loose) -> None:
    """A text in its place is none."""
    with pytest.raises(WorkflowDefinitionError, match="must decorate a function"):
        decorator("publish")


def test_a_number_is_retries_or_seconds() -> None:
    """As everywhere that a person writes them."""
    options = step_definition(step(retry=3, timeout=0.5)(charge)).options
    assert (options.retry, options.timeout) == (Retry(attempts=3), Timeout(ms=500))
    options = step_definition(step(charge).with_options(timeout=timedelta(minutes=1))).options
    assert options.timeout == Timeout(ms=60_000)


def test_a_workflows_timeout_and_retry_join_its_options() -> None:
    """What `options` says of the rest stays, and functions in them are still seen."""

    def told(error: Exception, number: int) -> None: ...

    async def flow(ctx: Context) -> None: ...

    given = RunOptions(labels={"city": "Tokyo"})
    assert not given.has_functions
    defined = workflow(name="options.joined", options=given, timeout=30, retry=Retry(on_retry=told))(flow)
    assert isinstance(defined, Workflow)
    assert (defined.options.timeout, defined.options.labels) == (Timeout(ms=30_000), {"city": "Tokyo"})
    assert defined.options.has_functions


def test_options_by_name_stand_beside_the_workflow() -> None:
    """`with_options` changes what is given, and leaves the workflow as it is."""

    async def flow(ctx: Context) -> None: ...

    defined: Workflow[[], None] = Workflow(flow)
    chosen = defined.with_options(key="k", labels={"city": "Tokyo"}, timeout=30).with_options(retry=3, timeout=5)
    made = chosen.create_run().options
    assert (made.idempotency_key, made.labels) == ("k", {"city": "Tokyo"})
    assert (made.timeout, made.retry) == (Timeout(ms=5_000), Retry(attempts=3))
    assert defined.create_run().options == RunOptions()


async def test_only_approvers_answer_an_input() -> None:
    """As for an approval; the inbox names them."""

    @workflow(name="options.asked")
    async def asked(ctx: Context) -> int:
        return await ctx.wait_for_input("How many?", int, approvers=["ann"], timeout=60)

    async with testing.connect(autojump=False) as client:
        execution = await asked.start()
        await client.clock.settle()
        with pytest.raises(NotAnApproverError):
            await execution.respond(3, by="bob")
        assert execution.waiting_on[0].who == ("ann",)
        await execution.respond(4, by="ann")
        assert await execution.result == 4


class Declined(Exception):
    """An exception whose constructor wants more than it passes on."""

    def __init__(self, card: str, code: int) -> None:
        super().__init__(f"card {card}: {code}")
        self.code = code


async def test_a_declared_exception_keeps_what_it_carries() -> None:
    """It arrives as itself whatever its constructor is like, with its simple attributes."""

    @step(raises=(Declined,))
    def charge() -> None:
        raise Declined("x1", 51)

    @workflow(name="options.declined")
    async def pay(ctx: Context) -> str:
        try:
            await ctx.step(charge)
        except Declined as error:
            return f"{error}, {error.code}"
        return "?"

    async with testing.connect():
        assert await (await pay.start()).result == "card x1: 51, 51"
