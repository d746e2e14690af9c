"""`@lifespan`: resources that a worker opens before its first run and closes after its last step."""

from __future__ import annotations

import inspect
import logging
from collections.abc import Callable
from contextlib import asynccontextmanager, contextmanager
from typing import Any, TypeVar

from osprotocol._definition.callables import qualified_name
from osprotocol._values.inspection.annotations import parameters_of
from osprotocol.errors import WorkflowDefinitionError

F = TypeVar("F", bound=Callable[[], Any])

factory_by_name: dict[str, Callable[[], Any]] = {}
"""What makes the context manager of each lifespan of this process, in the order of definition."""
started_workers: set[object] = set()
"""The workers of this process that are past entering their lifespans."""


def lifespan(function: F, /) -> F:
    """Decorate a generator function that opens resources, yields once, and closes them.

    Every worker in this process runs it up to the ``yield`` before picking up any run, and runs the rest after its last
    step has ended. If it raises before the ``yield``, the worker does not start. Multiple lifespans are entered in the
    order in which they were defined, and exited in reverse order. A lifespan stores nothing.

    Example:
        ```python
        @lifespan
        async def mail_server():
            print("connecting")  # connecting
            yield
            print("disconnecting")  # disconnecting

        osprotocol.run(send_receipt, 7)
        ```

    Args:
        function: a generator function without parameters, with or without ``async``. It may already have
            ``@asynccontextmanager`` or ``@contextmanager``.

    Raises:
        WorkflowDefinitionError: the function does not yield, or needs arguments.
    """
    name = qualified_name(function)
    inner = inspect.unwrap(function)
    if not inspect.isasyncgenfunction(inner) and not inspect.isgeneratorfunction(inner):
        raise WorkflowDefinitionError(f"lifespan {name}", "it must be a function that yields once, while workers run")
    for one in parameters_of(function):
        if one.default is one.empty and one.kind not in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            raise WorkflowDefinitionError(f"lifespan {name}", f"it gets no arguments; remove {one.name!r}")
    if started_workers:
        text = "lifespan %s is defined while a worker runs, which will not enter it; define it before connecting"
        logging.getLogger("osprotocol").warning(text, name)
    factory_by_name[name] = lambda: _as_context_manager(function())
    return function


def _as_context_manager(made: Any) -> Any:
    if inspect.isasyncgen(made):
        return asynccontextmanager(lambda: made)()
    return contextmanager(lambda: made)() if inspect.isgenerator(made) else made
