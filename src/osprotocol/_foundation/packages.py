"""Tells libraries from the user's code: by name where the answer decides a result, by path where it is only a hint."""

from __future__ import annotations

import os
import re
import sys
from functools import lru_cache
from types import FrameType

INSTRUMENTATION = frozenset(("ddtrace", "elasticapm", "logfire", "newrelic", "opentelemetry", "sentry_sdk", "wrapt"))
"""Packages that wrap the coroutines of others."""
_FRAMEWORKS = (
    "claude_agent_sdk deepagents fastmcp langchain langchain_anthropic langchain_classic langchain_community "
    "langchain_core langchain_mcp_adapters langchain_openai langgraph langgraph_sdk langsmith litellm mcp osprotocol "
    "pydantic_ai pydantic_graph"
)
_CLIENTS = (
    "aiohttp aiosqlite anthropic anyio asyncpg authlib azure boto3 botocore django fastapi google googleapiclient grpc "
    "httpcore httpcore2 httpx httpx2 jinja2 loguru msal oauthlib openai psycopg psycopg2 psycopg_pool pymongo pymysql "
    "redis requests requests_oauthlib slack_sdk sqlalchemy sqlmodel starlette structlog urllib3 websockets"
)
_KNOWN = INSTRUMENTATION | {*_FRAMEWORKS.split(), *_CLIENTS.split(), *sys.stdlib_module_names}
_INSTALLED = re.compile(r".*[/\\](?:site|dist)-packages[/\\][^/\\]+")
PYTHON = os.path.dirname(os.__file__) + os.sep
application_packages: set[str] = set()
"""Those that define a workflow or a step. They are no libraries, even if they are installed."""


def package_of(module: object) -> str:
    """Return the first part of a module's name."""
    return str(module).partition(".")[0]


def module_of(frame: FrameType) -> str:
    """Return the name of a frame's module. Its file name proves nothing: bytecode keeps the path where it was built."""
    return str(frame.f_globals.get("__name__", ""))


def is_infrastructure(module: str) -> bool:
    """Return whether a module belongs to Python, to a framework that has an adapter, or to a well-known client."""
    package = package_of(module)
    if package == "agents":  # users give their own packages this name too
        return "agents.function_schema" in sys.modules
    return package in _KNOWN


def note_application(function: object) -> None:
    """Count the package of a workflow or a step among the `application_packages`."""
    if not is_infrastructure(module := getattr(function, "__module__", "builtins")):
        application_packages.add(package_of(module))


def installed_root(file: str) -> str | None:
    """Return the path of the installed package or module that has a file; None if the file is not installed."""
    found = _INSTALLED.match(file)
    return found[0] if found else None


@lru_cache(maxsize=1_024)
def is_installed(module: str) -> bool:
    """Return whether a module is Python's, ours or installed. For the user's packages, each deploy may change that."""
    file = getattr(sys.modules.get(module), "__file__", None)
    if file is None:
        return module in sys.builtin_module_names
    return package_of(module) == "osprotocol" or file.startswith(PYTHON) or installed_root(file) is not None
