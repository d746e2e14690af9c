"""The example that researches a folder, with its scripted model."""

from pathlib import Path

import pytest

from tests.conformance.scenarios.embedded import EmbeddedHarness
from tests.examples.loading import example

pytestmark = pytest.mark.agents


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder with two files, and no real model."""
    monkeypatch.delenv("MODEL", raising=False)
    (tmp_path / "docs").mkdir()
    (tmp_path / "docs" / "one.md").write_text("# One\n")
    (tmp_path / "two.txt").write_text("Two\n")
    return tmp_path


async def test_it_writes_its_report_after_an_approval(folder: Path) -> None:
    """Killed while it waits for the approval, it goes on with that, and reads nothing again."""
    async with EmbeddedHarness() as h:
        with example("research_agent.py") as module:
            execution = await h.start(module.research, str(folder), "What is here?")
            async for event in execution.events():  # its sync functions run in threads, which `start` does not wait for
                if event.type == "request.opened":
                    break
            await execution.refresh()
            assert execution.requests[0].payload["arguments"]["name"] == "REPORT.md"
            assert not (folder / "REPORT.md").exists()
            (folder / "two.txt").unlink()
            await h.restart()
            execution = await h.again(execution)
            await execution.approve()
            assert await h.result(execution) == "REPORT.md is written"
    assert (folder / "REPORT.md").read_text() == "- # One\n- Two"


async def test_it_stays_in_its_folder(folder: Path) -> None:
    """A path that leads out of the folder is an error for the model."""
    with example("research_agent.py") as module, pytest.raises(module.ModelRetry, match="outside of the folder"):
        module.inside(folder / "docs", "../two.txt")
