"""Optional parts of the package, and what is said where one is used that is not installed."""

from __future__ import annotations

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


def has_extra(extra: str) -> bool:
    """Whether all modules of an extra are installed; none of them is loaded for that."""
    return all(find_spec(module) is not None for module in MODULES_BY_EXTRA[extra])


def require_extra(extra: str, what: str) -> None:
    """Refuse to go on without the modules of an extra.

    Args:
        extra: as ``pip install '.[EXTRA]'`` names it.
        what: what needs them.

    Raises:
        MissingExtraError: one of them is not installed.
    """
    for module in MODULES_BY_EXTRA[extra]:
        try:
            import_module(module)
        except ImportError:
            raise MissingExtraError(what, extra, module) from None
