"""The Python blocks of the pages about agents on OpenAI's models run as a reader would run them, without a network."""

from pathlib import Path

import pytest

from tests.agents.pages import blocks_in, check_block, clerk
from tests.agents.suite.provider import Provider
from tests.docs.blocks import Block

pytestmark = pytest.mark.agents
MODEL_BY_PAGE = {"openai.md": "gpt-4o", "pydantic-ai.md": "openai:gpt-4o"}


@pytest.mark.parametrize("block", [block for page in MODEL_BY_PAGE for block in blocks_in(page)], ids=str)
def test_a_page_runs_and_prints_what_is_shown(block: Block, tmp_path: Path) -> None:
    with Provider(clerk) as provider:
        check_block(block, tmp_path, MODEL=MODEL_BY_PAGE[Path(block.document).name], **provider.environment)
