"""The web application of docs/fastapi.md, as its reader starts it."""

import re
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx2
import pytest

from tests.docs.recipes.pages import EXAMPLES
from tests.docs.terminals import wait_for
from tests.patience import PATIENCE_S

APPLICATION = EXAMPLES["fastapi-app"].code


@contextmanager
def served(folder: Path) -> Iterator[httpx2.Client]:
    """The application on a free port; killed at the end."""
    server = subprocess.Popen(
        [sys.executable, "-m", "uvicorn", "refunds:app", "--port", "0"],
        cwd=folder, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True,
    )  # fmt: skip
    assert server.stderr is not None
    try:
        address = next(found[0] for line in server.stderr if (found := re.search(r"http://[\d.]+:\d+", line)))
        with httpx2.Client(base_url=address, timeout=PATIENCE_S) as client:
            yield client
    finally:
        server.send_signal(signal.SIGKILL)
        server.communicate()


def start(client: httpx2.Client) -> httpx2.Response:
    return client.post("/refunds?order=A7&amount=5", headers={"Idempotency-Key": "refund-A7"})


@pytest.mark.slow
def test_a_refund_survives_a_killed_server(tmp_path: Path) -> None:
    """Started before the kill and approved after it, the run completes."""
    (tmp_path / "refunds.py").write_text(APPLICATION, encoding="utf-8")
    with served(tmp_path) as client:
        started = start(client)
        assert started.status_code == 202
        run = started.json()["id"]
        wait_for("approval", run, tmp_path)
        assert client.get(f"/refunds/{run}").json() == {"status": "awaiting", "result": None}
    with served(tmp_path) as client:
        assert start(client).json() == {"id": run}
        assert client.post(f"/refunds/{run}/approval", headers={"X-User": "ann"}).status_code == 204
        wait_for("completed", run, tmp_path)
        assert client.get(f"/refunds/{run}").json() == {"status": "completed", "result": "5 paid back for order A7"}
        assert client.post(f"/refunds/{run}/approval", headers={"X-User": "ann"}).status_code == 409
        assert client.get("/refunds/nothing").status_code == 404
