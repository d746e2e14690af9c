"""Section 4: labels from `on_start` travel with a run."""

from unittest import mock

from osprotocol import Context, current_step, on_start
from osprotocol._definition.hooks import start_hooks
from osprotocol.errors import InvalidOptionError
from tests.conformance.scenarios.harness import Harness, refused
from tests.conformance.scenarios.scenario import scenario


async def labels_here() -> dict[str, str]:
    return current_step().labels


@scenario(4)
async def runs_pass_on_the_labels_of_hooks(h: Harness) -> None:
    """Children, their children and started runs inherit them, but not the other labels. Their own values win."""
    leaf = h.task(labels_here)

    async def middle(ctx: Context) -> dict[str, str]:
        return await ctx.run(leaf)

    child = h.define(middle)

    async def top(ctx: Context) -> list[object]:
        await ctx.wait_for_approval("Go?")
        other = child.with_options(labels={"tenant": "other"})
        return [await ctx.step(labels_here), await ctx.run(child), await ctx.run(other), await ctx.start(leaf)]

    with mock.patch.dict(start_hooks):
        on_start(lambda workflow: {"tenant": 7, "user": None})
        execution = await h.start(h.define(top).with_options(labels={"own": "x"}))
    await execution.approve()
    *seen, started = await h.result(execution)
    assert seen == [{"tenant": "7", "own": "x"}, {"tenant": "7"}, {"tenant": "other"}]
    assert (await h.client.get(started)).snapshot.labels == {"tenant": "7"}
    assert not (await h.client.runs(text="=")).items


@scenario(4)
async def labels_of_hooks_make_no_keyed_start_conflict(h: Harness) -> None:
    """The run keeps those of its first start."""
    keyed, numbers = h.task(labels_here).with_options(key="one"), iter("12")
    with mock.patch.dict(start_hooks):
        on_start(lambda workflow: {"request": next(numbers)})
        first, second = await h.start(keyed), await h.start(keyed)
    assert (second.id, await h.result(second)) == (first.id, {"request": "1"})


@scenario(4)
async def a_hook_that_fails_starts_nothing(h: Harness) -> None:
    """Its exception reaches the caller, and a result that is no labels is rejected."""
    task = h.task(labels_here)
    wrong = [lambda _, given=given: given for given in ("acme", {"a=b": "c"}, {"user": object()}, {"a": "x" * 300})]
    for hook, error in [(lambda _: {}["tenant"], KeyError), *((one, InvalidOptionError) for one in wrong)]:
        with mock.patch.dict(start_hooks), refused(error):
            on_start(hook)
            await h.start(task)
    assert not (await h.client.runs()).items
