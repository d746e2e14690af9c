"""`RetryLater` says that no retries are left only when that is so."""

import logging
from datetime import datetime

import pytest

from osprotocol import Context, Retry, RetryLater, task, workflow
from osprotocol.errors import RunFailedError

SHARED = RetryLater(600)  # as the side effect of a mock is


def busy():
    raise SHARED


@workflow(name="later.workflow", retry=1)
async def busy_workflow(ctx: Context):
    busy()


@pytest.mark.parametrize(
    "flow",
    [
        busy_workflow,
        task(name="later.thread", retry=1)(busy),
        task(name="later.declared", retry=1, raises=(RetryLater,))(busy),
        pytest.param(task(name="later.process", retry=1, process=True)(busy), marks=pytest.mark.slow),
    ],
    ids=lambda flow: flow.name,
)
def test_only_the_last_try_says_that_no_retries_are_left(osp, caplog, flow):
    caplog.set_level(logging.INFO, "osprotocol")
    run = osp.start(flow)
    run.refresh()
    early = [run.snapshot.retrying, list(run.read_logs()), caplog.text]
    with pytest.raises(RunFailedError, match="after 600 s, but no retries are left"):
        run.result()
    for text in map(str, [*early, [one for one in run.events() if one.type.endswith(".retrying")]]):
        assert "after 600 s" in text
        assert "no retries" not in text


def retry_delay_s(osp, flow, *args):
    run = osp.start(flow, *args)
    run.wait()
    [event] = [event for event in run.events() if event.type == "run.retrying"]
    return (datetime.fromisoformat(event.data["retryAt"]) - event.at).total_seconds()


busy_task = task(name="later.task")(busy)
CALLS = {
    "step": lambda ctx: ctx.step(busy),
    "child": lambda ctx: ctx.run(busy_task),
    "map": lambda ctx: ctx.map(busy_for, [5, 600, 7], finish=True),
}


def busy_for(seconds):
    raise RetryLater(seconds)


@workflow(name="later.caller")
async def caller(ctx: Context, how: str):
    await CALLS[how](ctx)


@pytest.mark.parametrize("how", CALLS)
@pytest.mark.parametrize(("own_s", "delay_s"), [(1, 600), (900, 900)])
def test_the_retry_of_a_workflow_waits_at_least_as_long_as_its_step_asks(osp, how, own_s, delay_s):
    assert retry_delay_s(osp, caller.with_options(retry=Retry(1, delay_ms=own_s * 1_000, jitter=0)), how) == delay_s


def test_a_step_does_not_overrule_the_should_retry_of_its_workflow(osp):
    run = osp.start(caller.with_options(retry=Retry(1, should_retry=lambda error: False)), "step")
    assert (run.wait(), run.snapshot.attempt) == ("failed", 1)


def test_a_task_decides_about_the_retry_of_its_start(osp):
    retry = Retry(1, delay_ms=900_000, should_retry=lambda error: False)
    assert retry_delay_s(osp, busy_task.with_options(retry=retry)) == 600


def test_a_delay_that_is_granted_is_no_warning(osp):
    run = osp.start(task(name="later.quiet", retry=1)(busy))
    run.wait()
    assert [line.level for line in run.read_logs()] == ["info", "warning", "error"]
