"""The recipe for a program that hangs renders its invoice, and the hung program is dead by then."""

import asyncio
import os
import sys

import pytest

from osprotocol import testing
from tests.docs.recipes.pages import loaded
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.slow

# The first call hangs until the test closes the pipe. Each call holds a lock for as long as it lives.
PDFLATEX = f"""#!{sys.executable}
import fcntl, pathlib, sys
invoice = pathlib.Path(sys.argv[1])
is_first = not invoice.exists()
with invoice.open("w") as file:
    fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    if is_first:
        invoice.with_name("pipe").read_text()
        sys.exit(1)
    file.write("rendered")
"""


@pytest.fixture
def render_invoice(tmp_path, monkeypatch):
    program = tmp_path / "pdflatex"
    program.write_text(PDFLATEX, encoding="utf-8")
    program.chmod(0o755)
    os.mkfifo(tmp_path / "pipe")
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.syspath_prepend(tmp_path)
    addition = "from osprotocol import task\nrender = task(render_invoice)\n"
    with loaded("kill-a-step", tmp_path, {}, addition) as page:
        yield page.render


@pytest.mark.parametrize("disturbance", ["failure", "timeout", "cancel"])
async def test_the_invoice_is_rendered_after_its_program_hung(render_invoice, disturbance, tmp_path):
    invoice = tmp_path / "invoice"
    async with testing.connect() as client, asyncio.timeout(PATIENCE_S):
        execution = await render_invoice.start(str(invoice))
        with await asyncio.to_thread((tmp_path / "pipe").open, "wb") as pipe:  # opens when the program reads it
            if disturbance == "failure":
                pipe.close()
            elif disturbance == "timeout":
                await client.clock.advance(30)
            else:
                await execution.cancel()
                await execution.wait()
                execution = await execution.retry()
            await execution.result
    assert invoice.read_text(encoding="utf-8") == "rendered"
