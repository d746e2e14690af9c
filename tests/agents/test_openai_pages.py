"""The Python blocks of the pages about agents on OpenAI's models run as a reader would run them, without a network."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.agents.suite import Call, Prompt, call
from tests.agents.suite.provider import Provider
from tests.docs.test_blocks import ROOT, RUNNER, Block, blocks_of, check_output
from tests.patience import PATIENCE_S

pytestmark = pytest.mark.agents
BLOCKS = [
    [block for block in blocks_of(ROOT / "docs" / "agents" / page) if block.language == "python"][-1]
    for page in ("openai.md", "pydantic-ai.md")
]
"""The last of each page, which continues the others."""


def support(prompt: Prompt) -> Call | str:
    """Looks the order up, pays back, and tells what that gave."""
    given = prompt.results
    if not given:
        return call("look_up", order=7)
    return call("refund", order=7, amount=40) if len(given) == 1 else f"Done: {given[-1]}"


@pytest.mark.parametrize("block", BLOCKS, ids=str)
def test_a_page_runs_and_prints_what_is_shown(block: Block, tmp_path: Path) -> None:
    """The blocks of a page run in an empty folder, and their output is what the page shows."""
    script = tmp_path / "block.py"
    script.write_text(block.code, encoding="utf-8")
    with Provider(support) as provider:
        own = provider.environment | {"MODEL": "openai:gpt-4o" if "pydantic_ai" in block.code else "gpt-4o"}
        done = subprocess.run(
            [sys.executable, str(RUNNER), str(script)],
            cwd=tmp_path, env=os.environ | own, capture_output=True, text=True, check=False, timeout=PATIENCE_S,
        )  # fmt: skip
    assert done.returncode == 0, done.stderr
    check_output(done.stdout, block)
