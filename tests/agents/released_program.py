"""Begins runs of ``calls_program.py`` with whichever release it imports: one in each folder ``SCENE,ADAPTER,STOP``."""

import asyncio
import json
import sys
from contextlib import aclosing
from datetime import UTC, datetime
from pathlib import Path

from osprotocol import testing, workflow
from tests.agents.calls_program import ADAPTERS, Shop

shops: dict[str, Shop] = {}


def talk(ctx, shop, name):
    return ADAPTERS[name.split(",")[1]](ctx, shop, [name])


@workflow(name="released-clerk", keep_stream=True)
async def flow(ctx, name):
    answer = await ctx.host(talk(ctx, shops[name], name), key="talk")
    await ctx.wait_for_approval("Close?", payload=answer)
    return answer


def connect(folder):
    return testing.connect(path=folder / "runs.db", clock=testing.VirtualClock(datetime.now(UTC)), always_park=True)


async def agree(request):
    assert request.kind != "attention", request.prompt
    await (request.respond(True) if request.kind == "input" else request.approve())


async def begin(folder):
    scene, _, stop = folder.name.split(",")
    shops[folder.name], left = Shop(scene), {"first approval": 0, "second approval": 1}.get(stop, -1)
    async with connect(folder):
        execution = await flow.start(folder.name)
        async with aclosing(execution.events()) as events:
            async for event in events:
                if event.type == "run.parked":
                    request = (await execution.refresh()).requests[0]
                    if request.prompt == "Close?" or not left:
                        break
                    await agree(request)
                    left -= 1
        assert (await execution.refresh()).status == ("failed" if stop == "failure" else "awaiting"), folder
    (folder / "run.json").write_text(json.dumps([execution.id, shops[folder.name].effects]))


if __name__ == "__main__":
    for one in sys.argv[1:]:
        asyncio.run(begin(Path(one)))
