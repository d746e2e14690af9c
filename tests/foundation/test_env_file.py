"""Environment files are read as people save them, and a ``.env`` that was not read is pointed out."""

import os
from pathlib import Path

import pytest

from osprotocol._foundation.env_file import read_env_files, warn_of_unread_url
from osprotocol.errors import InvalidOptionError

TEXT = """# Zugänge
export SHOP_NAME=Café # a comment

SHOP_KEY="first
second"
  SHOP_QUOTED = 'a # b'
SHOP_PATH=C:\\new\\runs.db
SHOP_EMPTY=
SHOP_PASSED_ON
SHOP_URL=${SHOP_NAME}/${SHOP_UNSET:-runs}"""
VALUES = {
    "SHOP_NAME": "Café",
    "SHOP_KEY": "first\nsecond",
    "SHOP_QUOTED": "a # b",
    "SHOP_PATH": "C:\\new\\runs.db",
    "SHOP_EMPTY": "",
    "SHOP_URL": "Café/runs",
}


@pytest.fixture(autouse=True)
def here(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("OSP_URL", raising=False)


def read(data: bytes) -> dict[str, str]:
    Path(".env").write_bytes(data)
    return read_env_files([".env"])


@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_the_encoding_and_the_line_ends_make_no_difference(encoding, line_end):
    assert read(TEXT.replace("\n", line_end).encode(encoding)) == VALUES


@pytest.mark.parametrize("data", [b"", b"\n", b"\xef\xbb\xbf", b"# nothing"])
def test_a_file_may_be_empty(data):
    assert read(data) == {}


@pytest.mark.parametrize("encoding", ["cp1252", "utf-16-le"])
def test_a_line_in_another_encoding_is_named_and_not_repeated(encoding):
    with pytest.raises(InvalidOptionError, match=r"\.env: line 2 is not UTF-8 text; save it as UTF-8") as raised:
        read(b"SHOP_A=1\r\n" + "SHOP_KEY=hunter2ä".encode(encoding))
    assert "hunter2" not in str(raised.value)


def test_a_line_may_refer_to_an_earlier_value_of_its_own_name():
    assert read(b"SHOP_A=1\nSHOP_A=${SHOP_A}2") == {"SHOP_A": "12"}


def test_the_environment_wins_also_in_a_reference(monkeypatch):
    monkeypatch.setenv("SHOP_HOST", "real")
    assert read(b"SHOP_HOST=file\nSHOP_URL=${SHOP_HOST}/runs") == {"SHOP_URL": "real/runs"}


def test_a_later_file_overrides_an_earlier_one_and_may_refer_to_it():
    Path("first").write_text("SHOP_A=1\nSHOP_B=1")
    Path("second").write_text("SHOP_B=${SHOP_A}2")
    assert read_env_files(["first", "second"]) == {"SHOP_A": "1", "SHOP_B": "12"}


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        (b'SHOP_KEY="hunter2', "is not NAME=VALUE, or has unbalanced quotes"),
        (b"SHOP_KEY: hunter2", "is not NAME=VALUE"),
        (b"set SHOP_KEY=hunter2", "is not NAME=VALUE"),
        (b"$env:SHOP_KEY='hunter2'", "is not NAME=VALUE"),
        (b"postgresql://app:hunter2@db/runs", "is not NAME=VALUE"),
        (b"postgresql://app:hunter2@db/runs?sslmode=require", "is not NAME=VALUE"),
    ],
)
def test_a_bad_line_is_named_by_its_number_and_not_repeated(line, problem):
    with pytest.raises(InvalidOptionError, match=rf"--env-file: line 4 of \.env {problem}") as raised:
        read(b"SHOP_A=1\r\n\r\n\r\n" + line)
    assert "hunter2" not in str(raised.value)


@pytest.mark.parametrize("path", ["missing.env", "."])
def test_what_is_no_file_is_rejected(path):
    with pytest.raises(InvalidOptionError, match=f"--env-file: cannot read {path}: "):
        read_env_files([path])


def warnings_for(folder: Path, caplog) -> list[str]:
    warn_of_unread_url(folder, folder / ".osp" / "runs.db")
    return caplog.messages


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
def test_an_unread_url_is_pointed_out_without_its_value_even_in_a_broken_file(tmp_path, caplog, encoding):
    Path(".env").write_text("not valid\nOSP_URL=postgresql://app:hunter2@db/runs", encoding)
    (warning,) = warnings_for(tmp_path, caplog)
    assert ("osp --env-file .env" in warning, "hunter2" in warning) == (True, False)


@pytest.mark.parametrize(
    "data",
    [b"OTHER=1", b"# OSP_URL=x.db", b"OSP_URL=", b"OSP_URL=./.osp/runs.db", b"\xff\xfe\x00\xd8x", b"\x80\x00\x01"],
)
def test_a_file_that_names_no_other_database_is_not_mentioned(tmp_path, caplog, data):
    Path(".env").write_bytes(data)
    assert warnings_for(tmp_path, caplog) == []


@pytest.mark.parametrize("make", [os.mkdir, os.mkfifo])
def test_a_virtual_environment_or_a_pipe_is_not_opened(tmp_path, caplog, make):
    make(".env")
    assert warnings_for(tmp_path, caplog) == []


def test_an_existing_database_needs_no_warning(tmp_path, caplog):
    Path(".env").write_text("OSP_URL=other.db")
    Path(".osp").mkdir()
    Path(".osp/runs.db").touch()
    assert warnings_for(tmp_path, caplog) == []


def test_an_empty_variable_that_hides_the_url_is_named(tmp_path, caplog, monkeypatch):
    Path(".env").write_text("OSP_URL=other.db")
    monkeypatch.setenv("OSP_URL", "")
    assert "the empty OSP_URL of the environment wins; unset it" in warnings_for(tmp_path, caplog)[0]
