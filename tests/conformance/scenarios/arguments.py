"""Section 1: finding runs by their arguments."""

from datetime import timedelta
from typing import Any

from pydantic import BaseModel, Field

from osprotocol.context import Context
from tests.conformance.scenarios.harness import CLOCK, Harness
from tests.conformance.scenarios.scenario import scenario

TOKEN = "sk-" + "a1b2c3d4" * 3


class Card(BaseModel):
    holder: str
    pin: str = Field(json_schema_extra={"writeOnly": True})


async def found(h: Harness, words: str, **more: Any) -> list[str]:
    return [run.id async for run in h.client.runs(arguments=words, **more)]


@scenario(1)
async def words_in_the_arguments_find_a_run(h: Harness) -> None:
    """The filter `arguments` finds words literally, in any case and at any depth and size, and `text` does not."""

    @h.workflow
    async def flow(ctx: Context, order: Any) -> None: ...

    words_and_values = [
        (("4711", "order 4711", "order.id=4711", "order #4711", '{"id": 4711}'), {"id": 4711}),
        (("MÜLLER", "東京", "İzmir", "🎉"), ["Müller", {"to": "東京都 İzmir 🎉"}]),
        (("%", "_", "a_c", "[*", 'C:\\new "x"'), '5% a_c [*?] C:\\new "x"'),
        (("needle",), "abc " * 20_000 + "needle"),
    ]
    ids = await h.client.start_many(flow, [value for _, value in words_and_values])
    for run_id, (searches, _) in zip(ids, words_and_values, strict=True):
        assert {words: await found(h, words) for words in searches} == {words: [run_id] for words in searches}
    assert await found(h, "4711 müller") == await found(h, "digest") == await found(h, "\x00") == []
    assert not (await h.client.runs(text="müller")).items
    large, *_, first = [run.excerpt or "" async for run in h.client.runs()]
    assert (first, large[:13], large[-1]) == ("id=4711", "order=abc abc", "…")


@scenario(1)
async def secret_arguments_are_neither_listed_nor_found(h: Harness) -> None:
    """Tokens, and values that are named or declared as secret, are in no excerpt and match no search."""

    @h.workflow
    async def flow(ctx: Context, card: Card, password: str, note: str) -> None: ...

    await h.start(flow, Card(holder="Kim", pin="9876"), "hunter2", f"use {TOKEN}")
    [run] = (await h.client.runs(arguments="kim")).items
    assert run.excerpt == "holder=Kim, pin=[redacted], password=[redacted], note=use [redacted]"
    assert [words for words in ("9876", "hunter", TOKEN[:8], "redacted") if await found(h, words)] == []


@scenario(1, CLOCK)
async def a_search_of_arguments_covers_a_day_unless_it_is_widened(h: Harness) -> None:
    """Without a time in the filter, a search of arguments finds only the runs of the last 24 hours."""

    @h.workflow
    async def flow(ctx: Context, order: int) -> None: ...

    old = await h.start(flow, 4711)
    await h.advance(timedelta(hours=25))
    new = await h.start(flow, 4711)
    assert await found(h, "4711") == [new.id]
    assert await found(h, "4711", started_after=h.now() - timedelta(days=2)) == [new.id, old.id]
