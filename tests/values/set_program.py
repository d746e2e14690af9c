"""Starts or continues runs that are given sets, and prints the subjects that went wrong."""

import asyncio
import json
import sys
from pathlib import Path

from osprotocol import ApprovalConfig, Limit, task, testing, workflow
from osprotocol.errors import StepFailedError

NAMES = {"ann", "bob", "cleo", "dora", "emil"}
IS_FIRST = sys.argv[1] == "start"
sent = []


@task
def mail(names: list[str]) -> None:
    sent.append(names)


@task
def echo(name: str) -> str:
    return name


@workflow
async def approval(ctx) -> None:
    config = ApprovalConfig(approvers=NAMES, channels={"mcp", "a2a"}, not_by=set("uvwxyz"))
    await ctx.first(
        ctx.wait_for_approval("Pay?", config=config, payload=NAMES, escalate=60, escalate_to=set("klmno")),
        ctx.wait_for_input("Why?", approvers=NAMES),
        ctx.wait_for_message("go"),
    )


@workflow
async def children(ctx) -> None:
    await ctx.run(mail, NAMES)
    await ctx.start(mail, NAMES)
    await ctx.map(mail, {frozenset(NAMES), frozenset("uvwxyz")})
    await ctx.wait_for_message("go")


def archive() -> None:
    assert not IS_FIRST


@workflow
async def retried(ctx) -> None:
    failure = None
    try:
        await ctx.step(archive)
        await ctx.step(len, "moves the next call")
    except StepFailedError as error:
        failure = error
    await ctx.run(mail, NAMES)
    if failure:
        raise failure


@workflow(limit=Limit(1, key=lambda names: ("pair", frozenset(names))))
async def limited(ctx, names: set[str]) -> None:
    await ctx.wait_for_message("go")


async def holds(client, subject):
    if subject == "many":
        ids = await client.start_many(echo.with_options(key="k"), NAMES)
        return [await (await client.get(one)).result for one in ids] == list(NAMES)
    if subject.endswith("limit"):
        own = Limit(1, key=lambda names: names) if subject == "own limit" else None
        run = await limited.with_options(limit=own).start(NAMES)
        await client.clock.settle()
        return (await run.refresh()).status == "pending"
    run = await globals()[subject].with_options(key="k").start(*[NAMES] * (subject == "mail"))
    if not IS_FIRST and run.status != "completed":
        if subject == "retried":
            run = await run.retry()
        else:
            await run.send("go")
    await client.clock.settle()
    return (await run.refresh()).status == "completed" and not sent


async def main():
    subjects = sys.argv[2:] or ["approval", "children", "retried", "mail", "many", "limit", "own limit"]
    async with testing.connect(path=Path("runs.db"), autojump=False, seed=int(IS_FIRST)) as client:
        sys.stdout.write(json.dumps([subject for subject in subjects if not await holds(client, subject)]))


asyncio.run(main())
