"""A recorded program runs with the edits that a version lists, and stays as it was recorded."""

import pytest

from tests.releases import ports

PORT = """
[[port]]
module = "fourth_release.stops"
edits = [{{ old = '{old}', new = 'LAST = "Settle?"' }}]
"""
MODULE = "programs/fourth_release/stops.py"


def checkout_with(folder, old):
    (folder / ports.FILE).parent.mkdir(parents=True)
    (folder / ports.FILE).write_text(PORT.format(old=old))
    return folder


def test_a_port_edits_only_the_copy(tmp_path):
    ported = ports.folder_for(checkout_with(tmp_path, 'LAST = "Pay?"')) / MODULE
    original = ports.PROGRAMS.parent / MODULE
    assert ported.read_text() == original.read_text().replace("Pay?", "Settle?") != original.read_text()


def test_a_release_without_ports_gets_the_originals(tmp_path):
    copy = ports.folder_for(tmp_path) / "programs/first_release.py"
    assert copy.read_bytes() == (ports.PROGRAMS / "first_release.py").read_bytes()


@pytest.mark.parametrize("old", ["no such text", "LAST"])
def test_an_edit_must_match_once(tmp_path, old):
    with pytest.raises(ValueError, match=r"fourth_release\.stops has .* must have it once"):
        ports.folder_for(checkout_with(tmp_path, old))
