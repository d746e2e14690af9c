"""Checks that an extra (a set of optional dependencies) is installed, so that an error can say what to install."""

from importlib import import_module
from importlib.util import find_spec

from osprotocol.errors import MissingExtraError

_SERVER = (
    *("httpx2", "httpcore2", "anyio"),
    *("fastapi", "starlette", "uvicorn", "jinja2", "python_multipart", "prometheus_client"),
)
MODULES_BY_EXTRA = {
    "claude": ("claude_agent_sdk",),
    "http": ("httpx2", "httpcore2", "anyio"),
    "langchain": ("langchain", "genai_prices"),
    "langgraph": ("langgraph", "genai_prices"),
    "openai-agents": ("agents", "genai_prices"),
    "otel": ("opentelemetry",),
    "postgres": ("psycopg",),
    "pydantic-ai": ("pydantic_ai", "genai_prices"),
    "reload": ("watchfiles",),
    "server": _SERVER,
    "mcp": (*_SERVER, "mcp"),
    "push": (*_SERVER, "cryptography"),
    "notify": (*_SERVER, "apprise", "requests"),
    "slack": (*_SERVER, "slack_sdk"),
    "sso": (*_SERVER, "joserfc"),
}
"""The top-level modules that each extra of `pyproject.toml` provides."""


def has_extra(extra: str) -> bool:
    """Return whether all modules of an extra are installed, without importing them."""
    return all(find_spec(module) is not None for module in MODULES_BY_EXTRA[extra])


def require_extra(extra: str, what: str) -> None:
    """Import the modules of an extra.

    Args:
        extra: the name, as in ``pip install '.[EXTRA]'``.
        what: the feature that needs the extra, for the error message.

    Raises:
        MissingExtraError: a module is not installed.
    """
    for module in MODULES_BY_EXTRA[extra]:
        try:
            import_module(module)
        except ImportError:
            raise MissingExtraError(what, extra, module) from None
