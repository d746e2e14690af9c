"""A real PowerShell passes on what we quote. Wine cannot run one, so `make test-windows` uses Linux's."""

import json
import os
import shutil
import subprocess
import sys

import pytest

from osprotocol._foundation.systems.windows import quote

ARGUMENTS = [
    *(
        "C:\\shop\\flows.py:go",
        "C:\\Ann's shop\\runs.db",
        "\\\\?\\C:\\a",
        "http://[::1]:8321/a?b=1&c",
        "Zoë \u2018東京\u2019",
    ),
    *(
        "$HOME",
        "$(exit)",
        "`n",
        "@file",
        "a,b",
        "a;b",
        "(a)",
        "{a}",
        "a|b",
        "#a",
        "~",
        "*",
        "-a.b",
        "-a:b",
        '"a b"',
        "",
    ),
    *("7d", "007", "1e3", "0x10", "1kb", "1..3", ".5", "2027-01-02T10:00:00+01:00", "a=b", "%PATH%"),
]


@pytest.fixture(autouse=True)
def _on_windows():
    """Any system with PowerShell 7 will do."""
    if not shutil.which("pwsh"):
        pytest.skip("needs PowerShell; make test-windows runs it outside Wine")


def test_each_quoted_argument_arrives_unchanged(tmp_path):
    command = [sys.executable, "-c", "import json, sys; print(json.dumps(sys.argv[1:]))", *ARGUMENTS]
    script = tmp_path / "pasted.ps1"
    script.write_text(f"& {' '.join(map(quote, command))}", encoding="utf-8")
    quiet = {"POWERSHELL_TELEMETRY_OPTOUT": "1", "POWERSHELL_UPDATECHECK": "Off"}
    printed = subprocess.check_output(["pwsh", "-NoProfile", "-File", script], env=os.environ | quiet)
    assert json.loads(printed) == ARGUMENTS
