"""Runs the Python blocks of a page about agents as a reader would run them."""

import os
import subprocess
import sys
from pathlib import Path

from tests.agents.suite import Call, Prompt, call
from tests.docs.blocks import Block, blocks_of, check_output
from tests.files import ROOT
from tests.patience import PATIENCE_S

WITH_TESTS = {"PYTHONPATH": os.pathsep.join((str(ROOT), os.environ.get("PYTHONPATH", "")))}
"""Lets a program in another folder import the tests."""


def blocks_in(page: str) -> list[Block]:
    """The complete Python examples of a page below `docs/agents`."""
    blocks = blocks_of(ROOT / "docs" / "agents" / page)
    return [block for block in blocks if block.language == "python" and not block.mark.startswith("not run")]


def clerk(prompt: Prompt) -> Call | str:
    """The model of the examples: it looks an order up, refunds one that never came, and reports the last result."""
    if not prompt.tools:
        return "How can I help?"
    if not prompt.results:
        return call("look_up", order=7)
    if len(prompt.results) == 1 and "never came" in prompt.users[-1]:
        return call("refund", order=7, amount=40)
    return f"Done: {prompt.results[-1]}"


def check_block(block: Block, folder: Path, **environment: str) -> None:
    """A block runs as a file beside those that its page has shown, and prints what the page shows.

    Args:
        block: the block.
        folder: the folder.
        **environment: variables for its process.
    """
    for name, code in block.files.items():
        (folder / name).write_text(code, encoding="utf-8")
    script = folder / "block.py"
    script.write_text(block.code, encoding="utf-8")
    done = subprocess.run(
        [sys.executable, str(script)],
        cwd=folder, env=os.environ | environment | WITH_TESTS,
        capture_output=True, text=True, check=False, timeout=PATIENCE_S,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    check_output(done.stdout, block)
