"""Databases that one release started and a later release upgraded, or moved to PostgreSQL.

Today's code must open what every later release made of every earlier release's file. Recording all those pairs would
make each release larger than the one before. So the tests build a pair that has no dump, with the later release's
source from git.
"""

from itertools import combinations
from pathlib import Path
from typing import NamedTuple
from unittest import SkipTest

from tests.releases import databases, dumps
from tests.releases.catalog import RELEASES, is_in_history, shared_checkout


class Upgrade(NamedTuple):
    """The SQLite file of the release `started_by`, as the release `upgraded_by` leaves it in `store`."""

    store: str
    started_by: str
    upgraded_by: str

    @property
    def original(self) -> Path:
        """The dump from before the upgrade."""
        return dumps.path_of(self.started_by, "sqlite")

    @property
    def dump(self) -> Path:
        """The dump from after the upgrade, which exists only if it was recorded."""
        return dumps.path_of(self.upgraded_by, self.store, self.started_by)

    def build(self, file: Path, postgres_url: str | None) -> str:
        """Upgrade the original in `file`, move it to `postgres_url` if there is one, and return the database's URL."""
        if not is_in_history(self.upgraded_by):
            raise SkipTest(f"this checkout lacks {self.upgraded_by}")
        checkout = shared_checkout(self.upgraded_by)
        url = databases.load_upgraded(self.original, file, checkout)
        if postgres_url is None:
            return url
        databases.osp(checkout, "move", url, postgres_url)
        return postgres_url


UPGRADES = [Upgrade(store, *pair) for pair in combinations(RELEASES, 2) for store in ("sqlite", "postgres")]
