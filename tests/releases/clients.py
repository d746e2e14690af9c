"""Records what the remote client of a release sends and accepts, for checkouts that do not have the release."""

import json
import subprocess
import sys
from pathlib import Path

from tests.releases.catalog import RECORDED, environment_of, read_recorded

REMOTE = Path(__file__).with_name("remote")


def describe(checkout: Path) -> str:
    """JSON with requests of the checkout's client, the schemas of the replies it reads, and its errors."""
    command = [sys.executable, REMOTE / "describe_client.py"]
    return subprocess.run(command, env=environment_of(checkout), stdout=subprocess.PIPE, text=True, check=True).stdout


def record(checkout: Path, folder: Path) -> None:
    """Write `client.json` of the release in a checkout into its folder."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "client.json").write_text(describe(checkout), encoding="utf-8")


def recorded(release: str) -> dict:
    """What `record` wrote."""
    return json.loads(read_recorded(RECORDED / release / "client.json"))
