"""The client for code without an event loop, with its entry points `blocking` and `start`.

A blocking call runs a method of the async `Client` on an event loop in another thread, and waits for the result.
`client.py` and `handles.py` have the classes that users hold, and `mirror.py` generates most of their methods.
`routes.py` chooses the client and loop for each call, `call.py` hands the call over, and `background.py` provides a
loop if the program has none. These modules are imported at first use, to keep ``import osprotocol`` quick.
"""

from functools import cache
from typing import Any

from osprotocol._blocking.forks import no_fork
from osprotocol.task import Task
from osprotocol.workflow import Workflow
lazy from osprotocol._blocking.client import BlockingClient, DetachedClient


def blocking(*, detached: bool = False) -> BlockingClient:
    """Return the client for code without an event loop, such as Flask or Django views. It connects on first use.

    It has the methods of `Client`, without ``await``. Each call goes to the connected client, if there is one.
    Otherwise it goes to the default database or server of `connect`, and a separate worker must execute the runs.
    Threads, greenlets and forked processes can share it, and you do not need to close it.

    A handle stays bound to the database that it came from. Callbacks that you pass to a start run in a separate thread,
    without your context variables. In uWSGI's master process, before the fork, each call connects and disconnects, so
    such callbacks are not called.

    Example:
        ```python
        client = osprotocol.blocking()
        execution = client.start(checkout, 7)
        print(execution.result())  # parcel 7
        ```

    Args:
        detached: use a connection of its own to the same runs. Its starts are stored at once, even in Django's
            ``atomic()`` or on the event loop of the connected client.
    """
    # The first call imports modules, and a child that is forked meanwhile would inherit their locks.
    with no_fork():
        return _shared_client(detached)


@cache
def _shared_client(detached: bool) -> BlockingClient:
    return DetachedClient() if detached else BlockingClient()


def start[**P](workflow: Workflow[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> str:
    """Start a workflow and return the run's id, for code without an event loop: ``blocking().start(...).id``.

    Example:
        ```python
        run_id = osprotocol.start(checkout, 7)
        execution = osprotocol.blocking().get(run_id)  # later, or in another process
        print(execution.result())  # parcel 7
        ```

    Args:
        workflow: a workflow or task. For options, pass ``workflow.with_options(...)``.
        *args: the arguments of the workflow, without the context.
        **kwargs: its keyword arguments.

    Survives a crash: the run, once this returns. In a Django ``atomic()`` block: once the block has ended.
    """
    return blocking().start(workflow, *args, **kwargs).id


# `Task.delay` needs the blocking client, but `task.py` is in a lower layer and cannot import it.
Task._blocking = blocking
