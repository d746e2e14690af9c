"""`@lifespan`: resources that a worker opens before its first run and closes after its last step.

This module only validates and registers lifespans. `_engine/worker/lifespans.py` enters and exits them.
"""

import inspect
import logging
from collections.abc import Callable
from contextlib import asynccontextmanager, contextmanager
from typing import Any

from osprotocol._definition.callables import qualified_name
from osprotocol._values.inspection.annotations import parameters_of
from osprotocol.errors import WorkflowDefinitionError

factory_by_name: dict[str, Callable[[], Any]] = {}
"""For each lifespan of this process, in the order of definition, a function that creates its context manager."""
started_workers: set[object] = set()
"""One entry for each running worker that has already entered its lifespans, and so would miss a new one."""


def lifespan[F: Callable[[], Any]](function: F, /) -> F:
    """Decorate a generator function that opens resources, yields once, and closes them.

    Every worker in this process runs it up to the ``yield`` before picking up any run, and runs the rest after its last
    step has ended. If it raises before the ``yield``, the worker does not start. Multiple lifespans are entered in the
    order in which they were defined, and exited in reverse order. A lifespan stores nothing.

    A lifespan runs on the event loop, even if it is a plain ``def``. It cannot start runs, and steps do not see its
    context variables. The processes of steps with ``process=True`` do not enter it. ``osp`` gives the code after the
    ``yield`` 3 seconds beyond the grace period.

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
    for parameter in parameters_of(function):
        is_variadic = parameter.kind in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
        if parameter.default is parameter.empty and not is_variadic:
            raise WorkflowDefinitionError(f"lifespan {name}", f"it gets no arguments; remove {parameter.name!r}")
    if started_workers:
        text = "lifespan %s is defined while a worker runs, which will not enter it; define it before connecting"
        logging.getLogger("osprotocol").warning(text, name)
    factory_by_name[name] = lambda: _as_context_manager(function())
    return function


def _as_context_manager(generator: Any) -> Any:
    """Wrap a generator in a context manager. Anything else is a context manager already, and is returned as is."""
    if inspect.isasyncgen(generator):
        return asynccontextmanager(lambda: generator)()
    return contextmanager(lambda: generator)() if inspect.isgenerator(generator) else generator
