"""Detects calls of agent frameworks in `ctx.host` that no adapter makes durable.

A program that forgets an adapter does not import it either, so the watcher of each loaded framework is imported here.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from contextvars import Context
from importlib import import_module

_WATCHERS: dict[str, str] = {
    "agents.function_schema": "osprotocol.agents._openai.warnings",
    "langchain_core.callbacks": "osprotocol.agents._langchain.warnings",
    "pydantic_ai.agent": "osprotocol.agents._pydantic_ai.warnings",
}
"""By a module that only the framework has, the module that starts watching it when imported."""

on_library_task: list[Callable[[str], None]] = []
"""Called with the name of a library's module when it creates a task in hosted code, outside of steps."""


def load_watchers(warn: Callable[[str], None]) -> None:
    """Import the watchers of the frameworks that are loaded by now."""
    for framework in [name for name in _WATCHERS if name in sys.modules]:
        watcher = _WATCHERS.pop(framework)
        try:
            Context().run(import_module, watcher)  # outside the run, which a missing internal would fail
        except ImportError as error:  # a version of the framework that no adapter is for
            warn(f"calls of {framework.partition('.')[0]} that are not durable go unnoticed: {error}")
