"""A test of an agent framework is there if the framework is installed, or if it has to be."""

import os
from importlib.util import find_spec

import pytest

pytest.register_assert_rewrite("tests.agents.suite.runner")

_FRAMEWORKS = {
    "test_claude*.py": "claude_agent_sdk",
    "test_costs*.py": "genai_prices",
    "test_decisions*.py": "deepagents",
    "test_langchain*.py": "deepagents",
    "test_langgraph*.py": "deepagents",
    "test_openai*.py": "agents",
    "test_pydantic_ai*.py": "pydantic_ai",
    "test_recorded_runs.py": "deepagents",
    "test_research*.py": "pydantic_ai",
    "test_stopping.py": "deepagents",
    "test_suite.py": "deepagents",
    "test_surface.py": "deepagents",
}
_ARE_REQUIRED = os.environ.get("OSP_REQUIRE_AGENTS") == "1"
collect_ignore_glob = [
    files for files, module in _FRAMEWORKS.items() if not _ARE_REQUIRED and find_spec(module) is None
]
