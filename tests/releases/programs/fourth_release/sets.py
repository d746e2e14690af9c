"""Sets in arguments, approvers and keys.

Where 0.3.0 turns a set into a sequence or a text, it keeps the order of the hashes. Those scenarios use sets that have
the same order in every process, which is not the sorted one.
"""

from osprotocol import Context, Limit, step, task, workflow
from osprotocol.errors import StepFailedError

from ..arguments import Upload, take
from ..scenario import approved_by, asked, effect, ended, outcome, scenario
from .stops import asking, at_each_stop, charge, continued, name_of, stop_here, to_the_end


class Name(str):
    """Behaves like a string under a fixed PYTHONHASHSEED."""

    def __hash__(self):
        return len(self)


WORDS = {"pear", "fig", "apple", "plum", "lime"}
NUMBERS = {33, 2, 12}
MANAGERS = {Name("cy"), Name("bob"), Name("anna")}
assert (list(NUMBERS), list(MANAGERS)) == ([33, 2, 12], ["cy", "bob", "anna"])


@step
async def load_sets() -> tuple[set[str], list[int]]:
    effect("load sets")
    return WORDS, NUMBERS


@at_each_stop()
@workflow
async def sets_in_steps(ctx: Context, name: str):
    words, numbers = await ctx.step(load_sets)
    taken = await ctx.step(take, words, numbers, {1, "a", None, frozenset(WORDS)}, upload=Upload(b"text", WORDS))
    return [sorted(words), numbers, taken, await stop_here(ctx, name)]


@task
async def tag_words(words: set[str]) -> str:
    return effect(f"tag {sorted(words)}")


@task
async def list_members(numbers: list[int], names: list[str]) -> str:
    return effect(f"list {numbers} {names}")


@workflow
async def tag_upload(ctx: Context, upload: Upload) -> frozenset[str]:
    await ctx.step(take, upload)
    return frozenset(upload.tags)


async def run_children(ctx):
    tasks = [await ctx.run(tag_words, WORDS), await ctx.run(list_members, NUMBERS, MANAGERS)]
    return [*tasks, sorted(await ctx.run(tag_upload, Upload(b"text", WORDS)))]


@at_each_stop()
@workflow
async def sets_in_children(ctx: Context, name: str):
    return [await run_children(ctx), await stop_here(ctx, name)]


@workflow
async def tagging_anyway(ctx: Context):
    try:
        paid = await ctx.step(charge, "before the children", "failed")
    except StepFailedError:
        await run_children(ctx)
        raise
    return [paid, await run_children(ctx)]


@scenario(to_the_end, "sets_in_children_after_the_failure: failed")
async def sets_after_the_failure(client):
    return await ended(await tagging_anyway.start())


async def start_again(client, run):
    again = await sets_in_a_keyed_start.with_options(key=name_of(run)).start(name_of(run), WORDS, NUMBERS)
    return [again.id == run.id, await to_the_end(client, run)]


@at_each_stop(WORDS, NUMBERS, has_key=True, finish=start_again)
@workflow
async def sets_in_a_keyed_start(ctx: Context, name: str, words: set[str], numbers: list[int]):
    return [sorted(words), numbers, await ctx.step(take, words, numbers), await stop_here(ctx, name)]


async def ask_managers(ctx):
    excluded = {Name("zoe"), Name("dora")}
    approval = await ctx.wait_for_approval("Agreed?", payload=NUMBERS, approvers=MANAGERS, required=2, not_by=excluded)
    return [one.by for one in approval.responses]


async def answer_as_managers(run):
    for person in ("bob", "anna"):
        await (await asking(run, "Agreed?")).approve(by=person)
    await (await asking(run, "Tags?")).respond(WORDS, by="cy")


@at_each_stop(drive=answer_as_managers)
@workflow
async def sets_of_approvers(ctx: Context, name: str):
    voters, tags = await ask_managers(ctx), await ctx.wait_for_input("Tags?", set[str], approvers=MANAGERS)
    return [voters, sorted(tags), await stop_here(ctx, name)]


@workflow
async def managed(ctx: Context):
    return await ask_managers(ctx)


@scenario(approved_by("anna"))
async def half_met_quorum_of_a_set(client):
    run = await asked(await managed.start())
    await run.approve(by="bob")
    return run


async def join(client, run):
    """A new start finds the slot taken, by the run or by its retry."""
    run = await asking(await continued(run), "Unlock?")
    joined = await sets_in_a_limit_key.start(name_of(run), NUMBERS)
    await run.approve(by="ann")
    return [joined.id == run.id, await outcome(client, run)]


@at_each_stop(NUMBERS, finish=join)
@workflow(limit=Limit(1, key=lambda name, accounts: accounts | {40 if "failed" in name else 48}, when_full="join"))
async def sets_in_a_limit_key(ctx: Context, name: str, accounts: set[int]):
    paid = await stop_here(ctx, name)
    await ctx.wait_for_approval("Unlock?")
    return paid
