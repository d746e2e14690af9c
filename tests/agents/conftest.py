"""The tests of agents are skipped, with the reason, where their frameworks are not installed."""

import os
from importlib.util import find_spec

import pytest

pytest.register_assert_rewrite("tests.agents.suite.runner")

_FRAMEWORKS = ("agents", "claude_agent_sdk", "deepagents", "pydantic_ai")
_ARE_REQUIRED = os.environ.get("OSP_REQUIRE_AGENTS") == "1"


def skip_without_frameworks():
    missing = [module for module in _FRAMEWORKS if find_spec(module) is None]
    if missing and not _ARE_REQUIRED:
        pytest.skip(f"agent frameworks are missing ({', '.join(missing)}); `make setup-agents` installs them")


class _Module(pytest.Module):
    def collect(self):
        skip_without_frameworks()
        return super().collect()


def pytest_pycollect_makemodule(module_path, parent):
    return _Module.from_parent(parent, path=module_path)
