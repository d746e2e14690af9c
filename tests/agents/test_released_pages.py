"""The examples on the last release's pages about agent frameworks work with today's source."""

from functools import partial

import pytest

from tests.agents import claude_program
from tests.agents.suite import call, in_turn
from tests.agents.suite.provider import Provider
from tests.releases.catalog import missing_history
from tests.releases.last_scenarios import exceptions, manual

pytestmark = pytest.mark.agents

if reason := missing_history():
    pytest.skip(reason, allow_module_level=True)

pages = manual.released("agents.pages")


def with_a_clerk(model, block, folder):
    with Provider(pages.clerk) as provider:
        pages.check_block(block, folder, MODEL=model, **provider.environment)


def with_claude(block, folder):
    first = call("Bash", command="rm -f *.log") if "clean_up" in block.code else "Time for tea."
    with Provider(in_turn(first, "Done.")) as provider:
        variables = claude_program.options(provider.url).env | {"CLAUDE_CONFIG_DIR": str(folder / "config")}
        pages.check_block(block, folder, **variables)


CHECK_BY_PAGE = {
    "claude.md": with_claude,
    "langchain.md": partial(with_a_clerk, "openai:gpt-4o"),
    "langgraph.md": pages.check_block,
    "openai.md": partial(with_a_clerk, "gpt-4o"),
    "pydantic-ai.md": partial(with_a_clerk, "openai:gpt-4o"),
}
EXAMPLES = [
    manual.of_block(block, partial(check, block))
    for page, check in CHECK_BY_PAGE.items()
    for block in pages.blocks_in(page)
]
EXCEPTIONS = exceptions.read("agent_examples")


@pytest.mark.parametrize("example", [exceptions.parameter_of(one, one.id, EXCEPTIONS.get(one.id)) for one in EXAMPLES])
def test_an_example_of_the_last_manual_works(example, tmp_path):
    example.check(tmp_path)


def test_each_exception_names_an_example_and_quotes_the_changelog():
    assert exceptions.problems_of(EXCEPTIONS, [one.id for one in EXAMPLES], exceptions.changelog()) == []
