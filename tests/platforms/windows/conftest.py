"""These tests need Windows' Python: `make test-windows` runs them under Wine."""

import sys

import pytest

from tests.platforms.windows.desktop import Desktop


@pytest.fixture(autouse=True)
def _on_windows():
    if sys.platform != "win32":
        pytest.skip("needs Windows; run make test-windows")


@pytest.fixture
def desktop(tmp_path):
    """Its folder has a name that the legacy code page cannot spell, and that PowerShell needs quoted."""
    folder = tmp_path / "Zoë's shop 東京"
    folder.mkdir()
    with Desktop(folder) as opened:
        yield opened
