"""Loads the watchers that warn when an agent framework is used in `ctx.host` without its adapter.

Without an adapter, the framework's calls are not durable. A *watcher* is a module that hooks into one framework when it
is imported, and logs a warning about such calls. A program that forgets an adapter does not import it either, so each
`ctx.host` imports the watchers of the frameworks that are loaded.
"""

import sys
from collections.abc import Callable
from contextvars import Context
from importlib import import_module

_pending_watchers: dict[str, str] = {
    "agents.function_schema": "osprotocol.agents._openai.warnings",
    "langchain_core.callbacks": "osprotocol.agents._langchain.warnings",
    "pydantic_ai.agent": "osprotocol.agents._pydantic_ai.warnings",
}
"""The watchers that have not been imported yet, each by a module whose presence shows that its framework is loaded."""

library_task_callbacks: list[Callable[[str], None]] = []
"""Callbacks that get the name of a library's module when it creates a task in hosted code, outside of steps.

They are added through `adapters.py`, and `hosting/lineage.py` calls them.
"""


def load_watchers(warn: Callable[[str], None]) -> None:
    """Import the watcher of each loaded framework, once per process. If an import fails, pass a message to `warn`."""
    for framework in [name for name in _pending_watchers if name in sys.modules]:
        watcher = _pending_watchers.pop(framework)
        try:
            # Import without the run's context variables. With them, a missing internal of the framework would fail the
            # run.
            Context().run(import_module, watcher)
        except ImportError as error:  # the adapter does not support this version of the framework
            warn(f"calls of {framework.partition('.')[0]} that are not durable go unnoticed: {error}")
