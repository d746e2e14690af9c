"""Runs the Django example, and uses it as a browser does."""

import contextlib
import os
import re
import subprocess
import sys
import time
from pathlib import Path

import httpx2

from tests.patience import PATIENCE_S

EXAMPLE = Path(__file__).resolve().parents[2] / "examples" / "expenses"
RECEIPT = b"%PDF-1.4 a receipt"


@contextlib.contextmanager
def running(arguments, log, **variables):
    """Run Python in the example's folder, with its output in a file, and stop it with SIGTERM afterwards."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("DJANGO_", "DATABASE_"))}
    environment = inherited | {"PYTHONUNBUFFERED": "1"} | variables
    with log.open("ab") as output:
        process = subprocess.Popen(
            [sys.executable, *arguments], cwd=EXAMPLE, env=environment, stdout=output, stderr=output
        )
    try:
        yield process
    finally:
        process.terminate()
        process.wait(PATIENCE_S)


def until(look, log):
    """Return what `look` finds, as soon as it finds something."""
    deadline = time.monotonic() + PATIENCE_S / 2
    while not (found := look()):
        assert time.monotonic() < deadline, log.read_text()[-5_000:]
        time.sleep(0.05)
    return found


class Person(httpx2.Client):
    """A signed-in user."""

    def __init__(self, port):
        super().__init__(base_url=f"http://127.0.0.1:{port}", timeout=PATIENCE_S, trust_env=False)

    def sign_in(self, name):
        self.get("/login")
        assert self.send_form("/login", username=name, password=name).status_code == 302

    def send_form(self, path, files=None, **fields):
        return self.post(path, data=fields, files=files, headers={"X-CSRFToken": self.cookies["csrftoken"]})

    def submit(self, key, amount):
        return self.send_form("/", {"file": ("taxi.pdf", RECEIPT)}, key=key, purpose="Taxi", amount=amount)

    def decide(self, key, vote="approve"):
        return self.send_form(f"/expenses/{key}/decide", vote=vote)

    def inbox(self):
        return re.findall(r"/expenses/([\w-]+)/decide", self.get("/").text)
