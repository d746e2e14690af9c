"""Without the names that only POSIX has, clients of a server work, and embedded engines raise the documented error."""

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.http.servers import asks, defined, site
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def facts(tmp_path_factory):
    async def serve():
        async with defined(asks) as workflow, site() as there:
            command = [sys.executable, Path(__file__).with_name("as_windows.py"), there.served.url, workflow.name]
            variables = {name: value for name, value in os.environ.items() if not name.startswith(("OSP_", "DJANGO_"))}
            return await asyncio.to_thread(
                subprocess.run,
                command,
                cwd=tmp_path_factory.mktemp("windows"),
                env=variables | {"OSP_TOKEN": await there.token()},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=2 * PATIENCE_S,
            )

    done = asyncio.run(serve())
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_windows_is_a_client_and_nothing_else(facts):
    assert facts == {
        "embedded": dict.fromkeys(facts["embedded"], "UnsupportedPlatformError"),
        "embedded commands": {line: [6, "unsupported-platform"] for line in facts["embedded commands"]},
        "files": [],
        "help": 0,
        "async": "approved",
        "prompt": "Zoë",
        "blocking": True,
        "run": "approved",
        "commands": [0, 0, 0, 0],
        "django": True,
        "pytest": True,
    }
