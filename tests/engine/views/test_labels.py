"""Labels of runs, by which they are found."""

from pathlib import Path

from osprotocol import connect
from tests.engine.views.labels import (
    found_and_deleted,
    greet,
    searched_by_declared_queue,
    searched_without_inherited_names,
)


async def test_a_label_that_cannot_be_stored_has_no_runs(tmp_path: Path) -> None:
    """It is a search like any other."""
    async with connect(tmp_path / "runs.db") as client:
        await (await client.start(greet, "Ann")).result
        assert not (await client.runs(label={"city": "K\udce9ln"})).items


async def test_a_run_is_found_by_its_labels_until_it_is_deleted(tmp_path: Path) -> None:
    """Titles are in no index, and a run that is gone leaves nothing there."""
    await found_and_deleted(tmp_path / "runs.db")


async def test_a_search_reads_the_title_but_not_the_inherited_names(tmp_path: Path) -> None:
    await searched_without_inherited_names(tmp_path / "runs.db")


async def test_a_search_reads_the_declared_queue_but_not_its_label(tmp_path: Path) -> None:
    await searched_by_declared_queue(tmp_path / "runs.db")
