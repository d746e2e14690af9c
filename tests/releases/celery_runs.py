"""The tasks that a release's Celery bridge stored, as a dump for each engine in its folder ``celery``.

The ``.json`` beside a dump is like those of `databases`.
"""

import tempfile
from collections.abc import Callable
from pathlib import Path

from tests.releases import databases
from tests.releases.catalog import RECORDED, RELEASES

_MODULES = ("scenario", "fifth_release.watching", "fifth_release.celery_app", "fifth_release.bridge")
FOLDER_BY_RELEASE = {release: RECORDED / release / "celery" for release in RELEASES[RELEASES.index("f22270a5") + 1 :]}


def finish(checkout: Path, url: str, manifest: dict) -> dict:
    """As `databases.finish`, with an empty result backend."""
    with tempfile.TemporaryDirectory() as results:
        return databases.finish(checkout, url, manifest, CELERY_FOLDER=results)


def record(checkout: Path, folder: Path) -> None:
    """Write the tasks of the release in `checkout` into its folder."""
    target = folder / "celery"
    target.mkdir()
    with databases.scratch_copy(checkout) as scratch:
        _record(scratch, str(scratch / "runs.db"), databases.dump_sqlite, target / "sqlite.sql.xz")
        with databases.empty_postgres() as url:
            _record(scratch, url, databases.dump_postgres, target / "postgres.sql.xz")


def _record(scratch: Path, url: str, dump_of: Callable[[str], str], dump: Path) -> None:
    with tempfile.TemporaryDirectory() as results:
        manifest = databases.store(scratch, url, *_MODULES, CELERY_FOLDER=results)
    text = dump_of(url)
    manifest |= finish(scratch, url, manifest)
    databases.require_finished(manifest["results"])
    databases.write(dump, text, manifest)
