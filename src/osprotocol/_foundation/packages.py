"""Distinguishes library code from the user's code.

There are two tests. `is_infrastructure` goes by a fixed list of package names, so its answer is the same on every
machine; use it where the answer decides a result. `is_installed` goes by the file's path, which can differ between
deployments, so it is only a hint.
"""

import os
import re
import sys
from functools import lru_cache
from types import FrameType

INSTRUMENTATION = frozenset(("ddtrace", "elasticapm", "logfire", "newrelic", "opentelemetry", "sentry_sdk", "wrapt"))
"""Monitoring packages, which wrap the coroutines of other packages."""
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
_INFRASTRUCTURE = INSTRUMENTATION | {*_FRAMEWORKS.split(), *_CLIENTS.split(), *sys.stdlib_module_names}
_INSTALLED = re.compile(r".*[/\\](?:site|dist)-packages[/\\][^/\\]+")
PYTHON = os.path.dirname(os.__file__) + os.sep
"""The folder of the standard library, with a trailing separator."""
application_packages: set[str] = set()
"""The top-level packages that define a workflow or a step. They count as the user's code even if installed."""


def package_of(module: object) -> str:
    """Return the first part of a module's name."""
    return str(module).partition(".")[0]


def module_of(frame: FrameType) -> str:
    """Return the name of a frame's module. Its file name proves nothing: bytecode keeps the path where it was built."""
    return str(frame.f_globals.get("__name__", ""))


def is_infrastructure(module: str) -> bool:
    """Return whether a module belongs to Python, to a framework that has an adapter, or to a well-known client."""
    package = package_of(module)
    if package == "agents":  # the OpenAI Agents SDK, but users give their own packages this name too
        return "agents.function_schema" in sys.modules
    return package in _INFRASTRUCTURE


def register_application_package(function: object) -> None:
    """Add the package of a workflow's or step's function to `application_packages`, unless it is infrastructure."""
    if not is_infrastructure(module := getattr(function, "__module__", "builtins")):
        application_packages.add(package_of(module))


def installed_root(file: str) -> str | None:
    """Return the entry of ``site-packages`` that contains a file, such as ``.../site-packages/httpx``.

    Returns None if the file is not under ``site-packages`` or ``dist-packages``.
    """
    match = _INSTALLED.match(file)
    return match[0] if match else None


@lru_cache(maxsize=1_024)
def is_installed(module: str) -> bool:
    """Return whether a loaded module is part of the standard library, of osprotocol or of an installed package.

    The user's own package may be installed in one deployment and not in the next.
    """
    file = getattr(sys.modules.get(module), "__file__", None)
    if file is None:
        return module in sys.builtin_module_names
    return package_of(module) == "osprotocol" or file.startswith(PYTHON) or installed_root(file) is not None
