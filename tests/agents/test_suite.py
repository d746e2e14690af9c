"""The programs for each framework do in a workflow what they do with the framework alone."""

import pytest

from tests.agents.suite import (
    claude_programs,
    langchain_programs,
    langgraph_programs,
    openai_programs,
    pydantic_ai_programs,
)
from tests.agents.suite.runner import Runner

pytestmark = pytest.mark.agents


def checks_of(suite):
    """A class keeps the programs of one framework together, so that few workers have to start its runner."""

    class Checks:
        @pytest.fixture(scope="class")
        @staticmethod
        def runner():
            with Runner(suite) as running:
                yield running

        @pytest.mark.parametrize("program", suite.programs, ids=str)
        def test_a_program_does_what_it_does_with_the_framework_alone(self, runner, program):
            runner.check(program)

        def test_the_table_of_the_guide_is_current(self):
            advice = "run python -m tests.agents.suite NAME"
            assert suite.page.read_text(encoding="utf-8") == suite.current_page(), advice

    return Checks


TestClaude = checks_of(claude_programs.suite)
TestLangChain = checks_of(langchain_programs.suite)
TestLangGraph = checks_of(langgraph_programs.suite)
TestOpenAI = checks_of(openai_programs.suite)
TestPydanticAI = checks_of(pydantic_ai_programs.suite)
