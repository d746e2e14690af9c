"""`osp download`."""

from pathlib import Path

import pytest

FLOW = """
from osprotocol import Context, File, workflow

@workflow
async def pay(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?", payload=[File(b"one", "a.txt"), File(b"two", "a.txt"), File(b"up", "../b")])
"""


@pytest.fixture
def request_id(osp):
    Path("pay.py").write_text(FLOW)
    osp("run", "pay.py:pay", "--no-wait", "--quiet")
    return osp("inbox", "--json").lines[0]["id"]


def test_every_file_is_saved_in_the_folder_and_none_is_overwritten(osp, request_id):
    assert osp("download", request_id, "--to", "saved").code == 0
    assert {path.name: path.read_bytes() for path in Path("saved").iterdir()} == {
        "a.txt": b"one",
        "a (2).txt": b"two",
        "_b": b"up",
    }


def test_a_request_without_files_is_an_error(osp, waiting):
    said = osp("download", osp("inbox", "--json").lines[0]["id"])
    assert said.code != 0
    assert "has no files" in said.err
