"""Temporary databases are copies of one template."""

import pytest

from osprotocol import testing
from osprotocol._sqlite import database
from tests.blocking.flows import doubled


def test_a_later_database_is_empty_and_creates_no_tables(monkeypatch: pytest.MonkeyPatch) -> None:
    with testing.blocking() as osp:
        osp.start(doubled, 1)
    monkeypatch.setattr(database, "SCHEMA", "this is not SQL")
    with testing.blocking() as osp:
        assert not osp.runs().items
