"""A transactional step writes its rows exactly once, with SQLAlchemy on SQLite."""

import pytest

from tests.runtime.receipts.stories import EXPECTED, played


@pytest.mark.slow
@pytest.mark.parametrize("library", ["sqlalchemy", "async-sqlalchemy"])
def test_every_story_leaves_its_rows(library, tmp_path):
    assert played(library, f"sqlite:///{tmp_path}/app.db", tmp_path) == EXPECTED
