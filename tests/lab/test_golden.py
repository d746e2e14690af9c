"""The small share of the kept journals, and that each stage is what its name says."""

from pathlib import Path

import pytest

from tests.lab.golden import folder_of, kept, load
from tests.lab.golden_flows import STAGES
from tests.releases.catalog import RELEASES, require_recordings

# An event that a stage's journal must hold, or the last one that it ends with.
HOLDS = {
    "approved-in-step": "request.completed",
    "attention": "request.opened",
    "child": "child.started",
    "cleanup": "cancel.delivered",
    "gather": "child.started",
    "one-vote": "request.voted",
    "paused": "run.paused",
    "run-retry": "run.retrying",
    "step-retry": "step.retrying",
    "values": "value.recorded",
}


def test_every_stage_is_kept_for_every_version() -> None:
    """A version's folder is whole."""
    require_recordings()
    assert {(version, stage.name) for version, stage in kept()} == {
        (version, stage.name) for version in RELEASES for stage in STAGES
    }


@pytest.mark.parametrize("name", HOLDS)
def test_a_kept_journal_holds_its_stage(name: str, tmp_path: Path) -> None:
    """So that a stage is not passed over unseen."""
    require_recordings()
    for version, stage in kept():
        if stage.name == name:
            load(version, stage, tmp_path / f"{version}.db")
            assert f"'{HOLDS[name]}'" in (folder_of(version) / f"{name}.sql").read_text(encoding="utf-8")
