"""Checks that runs are found by their labels, for both engines."""

from pathlib import Path

from osprotocol import Context, RunOptions, connect, workflow
from osprotocol._store.interface import Reader
from tests.services.opening import engine_of


@workflow(name="labels.greet", title="Greet {name}")
async def greet(ctx: Context, name: str) -> str:
    return name


def every_label(reading: Reader) -> list[tuple[str, str]]:
    """Names and values, as an index has them."""
    return [(name, value) for name, value, _ in reading.rows("SELECT name, value, run FROM labels")]


async def found_and_deleted(url: str | Path) -> None:
    """What has to be true wherever the runs are."""
    labels = {"customer": "Ann", "city": "Köln"}
    async with connect(url) as client:
        run = await client.start(greet.with_options(labels=labels), "Ann")
        await run.result
        await (await client.start(greet, "Bo")).result
        assert [found.id for found in (await client.runs(label=labels)).items] == [run.id]
        assert sorted(await engine_of(client).readers.read(every_label)) == sorted((*pair,) for pair in labels.items())
        await client.delete(run.id)
        assert await engine_of(client).readers.read(every_label) == []


async def searched_without_inherited_names(url: str | Path) -> None:
    """The SQL of the search agrees with `RunLabels` on where the title and the inherited names are."""
    options = RunOptions(labels={"shop": "x", "city": "y"}, inherited_labels=["shop", "city"])
    async with connect(url, worker=False) as client:
        run = await client.start(greet.with_options(options), "Ann")
        assert [found.id for found in (await client.runs(text="Greet Ann")).items] == [run.id]
        assert not (await client.runs(text="shop=city")).items


@workflow(name="labels.render", queue="graphics")
async def render(ctx: Context) -> None: ...


async def searched_by_declared_queue(url: str | Path) -> None:
    """The queue is stored among the labels, under a name that nobody sees."""
    async with connect(url, worker=False) as client:
        run = await client.start(render)
        assert [found.id for found in (await client.runs(text="graphics")).items] == [run.id]
        assert not (await client.runs(text="queue")).items
