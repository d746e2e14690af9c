"""`ctx.labels` reads the labels of the run."""

import pytest

from osprotocol import Context, TerminalError, workflow
from osprotocol.errors import RunFailedError

LABELS = {"tenant": "acme"}


def test_it_has_the_labels_of_the_workflow_and_the_start_but_not_the_title_or_queue(osp):
    @workflow(name="labels.declared", labels={"team": "shop"}, title="Title", queue="other")
    async def flow(ctx: Context) -> dict[str, str]:
        return ctx.labels

    assert osp.start(flow.with_options(labels=LABELS)).result() == {"team": "shop", **LABELS}


def test_the_code_cannot_change_them(osp):
    @workflow(name="labels.changed")
    async def flow(ctx: Context) -> dict[str, str]:
        ctx.labels["tenant"] = "other"
        with pytest.raises(AttributeError):
            ctx.labels = {}
        return ctx.labels

    assert osp.start(flow.with_options(labels=LABELS)).result() == LABELS


def test_a_child_has_its_own(osp):
    @workflow(name="labels.child")
    async def child(ctx: Context) -> dict[str, str]:
        return ctx.labels

    @workflow(name="labels.parent")
    async def parent(ctx: Context) -> dict[str, str]:
        return await ctx.run(child.with_options(labels={"part": "1"}))

    assert osp.start(parent.with_options(labels=LABELS)).result() == {"part": "1"}


def test_a_replay_a_chapter_and_a_retry_see_the_same(osp):
    seen = []

    @workflow(name="labels.lasting")
    async def flow(ctx: Context, is_first: bool) -> None:
        seen.append(ctx.labels)
        if is_first:
            await ctx.sleep(3_600)
            await ctx.continue_with(is_first=False)
        if ctx.id == ctx.root_id:
            raise TerminalError("once")

    failed = osp.start(flow.with_options(labels=LABELS), is_first=True)
    with pytest.raises(RunFailedError, match="once"):
        failed.result()
    failed.retry().result()
    assert len(seen) >= 3
    assert all(labels == LABELS for labels in seen)


def test_a_stand_in_has_none_and_may_assign_its_own():
    stand_in = type("StandIn", (Context,), dict.fromkeys(Context.__abstractmethods__))()
    assert stand_in.labels == {}
    stand_in.labels = LABELS
    assert stand_in.labels == LABELS
