"""The recorded dumps are compressed, and name nothing of the machine that recorded them."""

import pytest

from tests.files import HOME_PATH, own_files
from tests.releases import dumps
from tests.releases.catalog import RECORDED, RELEASES, require_recordings

SQL = "INSERT INTO runs VALUES ('Ünal\r\n');\n"


def test_a_dump_is_read_as_it_was_written(tmp_path):
    dumps.write(tmp_path / "sqlite.sql.xz", SQL)
    assert dumps.read(tmp_path / "sqlite.sql.xz") == SQL


def test_equal_texts_give_equal_files(tmp_path):
    first, second = tmp_path / "first.sql.xz", tmp_path / "second.sql.xz"
    dumps.write(first, SQL)
    dumps.write(second, SQL)
    assert first.read_bytes() == second.read_bytes()


def test_only_the_stages_of_the_lab_are_stored_as_plain_sql():
    require_recordings()
    assert {path.parent.name for path in own_files(RECORDED, "**/*.sql")} == {"stages"}


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES)
def test_no_dump_names_a_folder_of_its_machine(release):
    require_recordings()
    recorded = own_files(RECORDED / release, f"*/*{dumps.SUFFIX}")
    assert recorded
    assert [dump.name for dump in recorded if HOME_PATH.search(dumps.read(dump))] == []
