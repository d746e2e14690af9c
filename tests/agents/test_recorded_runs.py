"""The waiting, interrupted and failed agents that a release stored, in every adapter."""

import pytest

from tests.releases import agent_runs, databases
from tests.releases.catalog import ROOT

pytestmark = pytest.mark.agents


@pytest.mark.parametrize("release", agent_runs.DUMP_BY_RELEASE)
def test_stored_agents_finish_as_they_do_with_their_release(release, tmp_path):
    """One process finishes them all, since importing the frameworks takes longer than the runs."""
    dump = agent_runs.DUMP_BY_RELEASE[release]
    manifest = databases.manifest_of(dump)
    finished = agent_runs.finish(ROOT, databases.load_sqlite(dump, tmp_path / "runs.db"), manifest)
    assert finished["results"] == manifest["results"]
    assert finished["effects"] == manifest["effects"]
    assert finished["prompts"] == manifest["prompts"]
    assert databases.wrongly_keyed(manifest, finished) == []
