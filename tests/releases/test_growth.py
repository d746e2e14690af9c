"""A release adds only its own data, however many releases came before it, and no recording is lost."""

from collections import Counter
from contextlib import nullcontext

import pytest

from tests.files import ROOT, own_files
from tests.releases import databases
from tests.releases.catalog import RECORDED, RELEASES, require_recordings
from tests.releases.upgrades import UPGRADES

MAX_TESTS_BYTES = 18_000_000
WITH_EVERY_UPGRADE = RELEASES[: RELEASES.index("519f41e5") + 1]
"""The releases up to 0.5.0, which have a dump of each earlier release's file on each engine."""


@pytest.fixture(autouse=True)
def _recordings():
    require_recordings()


def files_of(release):
    """The names that `databases.record` may write."""
    own = [f"{store}-{release}{suffix}" for store in ("sqlite", "postgres") for suffix in (".sql.xz", ".json")]
    return {*own, f"sqlite-{RELEASES[0]}.sql.xz"}


def test_a_recording_has_the_releases_own_databases_and_one_upgraded_file(tmp_path, monkeypatch):
    """The release's processes are left out, since they take minutes. Only the names of the files count here."""
    monkeypatch.setattr(databases, "_python", lambda *_, **__: '{"modules": [], "results": {}}')
    monkeypatch.setattr(databases, "empty_postgres", nullcontext)
    monkeypatch.setattr(databases, "dump_postgres", lambda url: "")
    monkeypatch.setattr("tests.lab.golden.record", lambda checkout, folder: None)
    (tmp_path / "checkout" / "src").mkdir(parents=True)
    databases.record(tmp_path / "checkout", tmp_path / "next")
    assert {path.name for path in own_files(tmp_path / "next", "**/*")} == files_of("next")


def test_a_later_release_keeps_no_other_databases():
    later = RELEASES[len(WITH_EVERY_UPGRADE) :]
    names = {release: {path.name for path in own_files(RECORDED / release, "databases/*")} for release in later}
    assert names == {release: files_of(release) for release in later}


def test_no_recorded_upgrade_is_dropped():
    """The other tests would not notice, because they build a missing upgrade from git."""
    recorded = [upgrade for upgrade in UPGRADES if upgrade.upgraded_by in WITH_EVERY_UPGRADE]
    assert [upgrade for upgrade in recorded if not upgrade.dump.is_file()] == []


def test_no_file_of_the_databases_is_stored_twice():
    paths = own_files(RECORDED, "*/databases/*")
    copies = Counter(path.read_bytes() for path in paths)
    assert [path for path in paths if copies[path.read_bytes()] > 1] == []


def test_the_tests_and_their_data_stay_small():
    assert sum(path.stat().st_size for path in own_files(ROOT / "tests", "**/*")) <= MAX_TESTS_BYTES
