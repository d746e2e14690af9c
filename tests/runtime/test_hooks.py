"""`on_start` and `around_step` carry a caller's context into steps, wherever they run."""

from contextlib import contextmanager
from contextvars import ContextVar, copy_context
from unittest import mock

import pytest

from osprotocol import Context, Retry, around_step, current_step, on_start, task, workflow
from osprotocol._definition.hooks import start_hooks, step_hooks
from osprotocol.errors import RunFailedError, WorkflowDefinitionError

tenant = ContextVar("tenant")


def carry(workflow):
    return {"tenant": tenant.get()}


def restore(step):
    token = tenant.set(step.labels["tenant"])
    try:
        step.log(f"{step.name} {step.arguments} gave {(yield)}")
    except ValueError as error:
        step.log(f"try {step.attempt} raised {error}")
    finally:
        tenant.reset(token)


@pytest.fixture(autouse=True)
def _hooks():
    with mock.patch.dict(start_hooks), mock.patch.dict(step_hooks):
        on_start(carry)
        around_step(restore)
        yield


def as_acme(start, *args):
    variables = copy_context()
    variables.run(tenant.set, "acme")
    return variables.run(start, *args)


def whoami(number: int, unit: str = "kg") -> list[str]:
    if current_step().attempt == 1:
        raise ValueError("no")
    return [tenant.get(), current_step().run_id]


async def whoami_async(number: int, unit: str = "kg") -> list[str]:
    return whoami(number)


def whoami_later(number: int, unit: str = "kg"):
    return whoami_async(number)


@pytest.mark.parametrize("process", [False, pytest.param(True, marks=pytest.mark.slow)])
@pytest.mark.parametrize("function", [whoami, whoami_async, whoami_later])
def test_a_hook_wraps_each_try(osp, function, process):
    name = f"hooks.{function.__name__}"
    run = as_acme(task(name=name, retry=Retry(1, delay_ms=0), process=process)(function).delay, 3)
    assert run.result() == ["acme", run.id]
    lines = [line.message for line in run.read_logs() if line.level == "info"]
    assert lines == ["try 1 raised no", f"{name} {{'number': 3, 'unit': 'kg'}} gave {run.result()}"]


@task(name="hooks.leaf")
def leaf(number: int = 0) -> str:
    return tenant.get()


def test_a_generator_is_read_within_the_hooks(osp):
    @task(name="hooks.lazy")
    def lazy() -> list[str]:
        return (tenant.get() for _ in range(2))

    assert as_acme(lazy.delay).result() == ["acme", "acme"]


def test_each_run_of_a_batch_has_the_labels(osp):
    assert [osp.get(id).result() for id in as_acme(osp.start_many, leaf, [1, 2])] == ["acme", "acme"]


def test_a_step_can_start_runs_for_its_own_tenant_and_for_another(osp):
    @task(name="hooks.fan-out")
    def fan_out() -> list[str]:
        own = leaf.delay().id
        tenant.set("other")
        return [own, leaf.delay().id]

    assert [osp.get(id).result() for id in as_acme(fan_out.delay).result()] == ["acme", "other"]


def test_a_run_that_a_callback_starts_inherits_the_labels(osp):
    async def follow_up(result):
        await leaf.start()

    as_acme(leaf.with_options(on_complete=follow_up).delay).result()
    osp.clock.advance(1)
    assert [run.labels for run in osp.runs()] == [{"tenant": "acme"}] * 2


def test_the_first_hook_is_the_outermost_and_a_replay_calls_none(osp):
    calls = []
    for name in "ab":

        @around_step
        @contextmanager
        def note(step, name=name):
            calls.append(name)
            yield
            calls.append(name.upper())

    @workflow(name="hooks.failing")
    async def failing(ctx: Context) -> None:
        await ctx.step(str, 1)
        raise KeyError

    assert as_acme(osp.start, failing).retry().wait() == "failed"
    assert calls == list("abBA")


@pytest.mark.parametrize(
    ("times", "error", "text"),
    [(0, None, "once"), (2, None, "once"), (0, OSError("x"), "OSError"), (1, SystemExit(), "SystemExit")],
)
def test_a_broken_hook_fails_the_try_and_not_the_worker(osp, times, error, text):
    def broken(step):
        for _ in range(times):
            yield
        if error is not None:
            raise error

    with mock.patch.dict(step_hooks), pytest.raises(RunFailedError, match=text):  # noqa: PT012
        around_step(broken)
        as_acme(leaf.delay).result()
    assert as_acme(leaf.delay).result() == "acme"


@pytest.mark.parametrize(
    ("decorator", "function"),
    [(on_start, whoami_async), (on_start, restore), (on_start, lambda: None), (around_step, carry)],
)
def test_what_cannot_be_a_hook_is_rejected(decorator, function):
    with pytest.raises(WorkflowDefinitionError, match=f"{decorator.__name__} hook"):
        decorator(function)
