"""Situations in which the work of a store must not follow the number of rows, for both engines."""

import asyncio
import itertools
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from datetime import timedelta
from typing import Any

from osprotocol import ApprovalConfig, Client, Context, Limit, connect, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._foundation.clock import to_datetime
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.request_checks import approval_request
from osprotocol._lifecycle.state import RequestState
from osprotocol._services.services import Services
from osprotocol._store.directory import eligibility_of, may_answer
from osprotocol.engine import RequestFilter, every

APPROVERS = (
    [], ["ann"], [" ANN "], ["\uff41nn"], ["an\u200bn"], ["ann@example.org"], ["@Legal"], ["@ legal"], ["@PRÜFER"],
    ["bob", "@finance"], ["Jürgen"], ["Straße"], ['o"neil'], ["dom\\eve"], ["Eve Lee"], ["legal"], ["all"], ["carl"],
)  # fmt: skip
PEOPLE = (
    "ann", "Ann@example.org", "bob", "carl", "dora", "JÜRGEN", "strasse", 'O"Neil', "DOM\\eve", "eve lee", "legal",
    "ALL", "limited", "gone", "outsider", "Zoë",
)  # fmt: skip


@workflow(name="growing")
async def growing(ctx: Context, number: int) -> None: ...


@workflow(name="growing_elsewhere")
async def elsewhere(ctx: Context, number: int) -> None: ...


@workflow(name="growing_bulky")
async def bulky(ctx: Context, text: str) -> None: ...


@workflow(name="growing_keyed", limit=Limit(1, key=lambda number: str(number // 2)))
async def keyed(ctx: Context, number: int) -> None: ...


@asynccontextmanager
async def opened(url: Any) -> AsyncIterator[tuple[Client, EmbeddedEngine]]:
    async with connect(url, worker=False, durability="off") as client:
        engine = client._engine
        assert isinstance(engine, EmbeddedEngine)
        yield client, engine


async def ask(client: Client, approvers: Sequence[Sequence[str]], of: Any = growing) -> list[str]:
    """A run with an open approval for each list of approvers; returns the ids of the runs."""
    ids = await client.start_many(of, range(len(approvers)))

    def gate(names: Sequence[str]) -> c.OpenRequest:
        return approval_request(0, None, None, "Go?", ApprovalConfig(approvers=names or None), None, "return", None)

    await asyncio.gather(*(client._engine.execute(id, gate(names)) for id, names in zip(ids, approvers, strict=True)))
    return list(ids)


async def check_inboxes_have_what_the_judge_allows(url: Any) -> None:
    """For any spelling, group, deputy, delegation and limit to workflows, across pages."""
    async with opened(url) as (client, engine):
        services = Services(engine.database)
        for name, groups in (("ann", ["legal"]), ("bob", ["Prüfer"]), ("carl", []), ("dora", []), ("Zoë", [])):
            await services.users.add(name, ["approver"], groups=groups, by="root")
        await services.users.add("limited", ["approver"], groups=["legal"], by="root")
        await services.users.change("limited", workflows=["growing"], by="root")
        await services.users.add("gone", ["approver"], by="root")
        await services.users.change("gone", disabled=True, by="root")
        await engine.writer.execute(lambda one: one.execute("connect_user", 1, "ann@example.org", None, None))
        await services.users.set_away("ann", to_datetime(engine.clock.now()) + timedelta(days=1), "dora", by="root")
        ids = await ask(client, APPROVERS)
        await ask(client, APPROVERS, elsewhere)
        await (await client.get(ids[-1])).delegate("Zoë", 'see ["a","b"]', by="carl")
        await (await client.get(ids[1])).approve(by="ann")

        async def judged(person: str) -> list[str]:
            def judge(reading: Any) -> list[str]:
                rows = [(RequestState._make(row[:-1]), row[-1]) for row in reading.rows("open_for_people")]
                now = engine.clock.now()
                return [
                    one.id
                    for one, of in rows
                    if may_answer(
                        one, person, eligibility_of(reading.query, person, [one], now, strict=False, workflow=of)
                    )
                ]

            return await engine.readers.read(judge)

        async def listed(chosen: RequestFilter) -> list[str]:
            return [one.id async for one in every(lambda cursor: engine.requests(chosen, 3, cursor))]

        expected = {person: await judged(person) for person in PEOPLE}
        assert {person: await listed(RequestFilter(person=person)) for person in PEOPLE} == expected
        assert [len(expected[person]) for person in ("outsider", "gone", "Zoë", "limited")] == [2, 0, 3, 3]
        assert len(await listed(RequestFilter(workflows=frozenset({"growing"})))) == len(APPROVERS) - 1
        for id in ids:
            await (await client.get(id)).cancel()
        assert await engine.readers.read(lambda reading: reading.rows("quoted_inbox_names")) != []
        assert len(await listed(RequestFilter())) == len(APPROVERS)


def teams(count: int) -> list[list[str]]:
    """Approvers of many requests, in plain ASCII and not."""
    return list(itertools.islice(itertools.cycle((["@sales"], ["@büro"], ["carl"])), count))
