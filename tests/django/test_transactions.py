"""A transactional step writes its rows exactly once, with Django on SQLite."""

import pytest

from tests.runtime.receipts.stories import EXPECTED, played


@pytest.mark.slow
def test_every_story_leaves_its_rows(tmp_path):
    assert played("django", f"sqlite:///{tmp_path}/app.db", tmp_path) == EXPECTED
