"""The programs for LangGraph do in `run_graph` what they do with LangGraph alone."""

import pytest

from tests.agents.suite.langgraph_programs import suite
from tests.agents.suite.runner import Runner

pytestmark = pytest.mark.agents


@pytest.fixture(scope="module")
def runner():
    with Runner(suite) as running:
        yield running


@pytest.mark.parametrize("program", suite.programs, ids=str)
def test_a_program_does_what_it_does_with_the_framework_alone(runner, program):
    runner.check(program)


def test_the_table_of_the_guide_is_current():
    assert suite.page.read_text(encoding="utf-8") == suite.current_page(), "run python -m tests.agents.suite langgraph"
