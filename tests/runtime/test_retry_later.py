"""`RetryLater` says that no retries are left only when that is so."""

import logging

import pytest

from osprotocol import Context, RetryLater, task, workflow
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
