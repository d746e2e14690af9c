"""`run`: executes one workflow for a script without an event loop, and keeps the script's user informed."""

from __future__ import annotations

import asyncio
import signal
import threading
from collections.abc import Callable
from contextlib import ExitStack
from typing import Any, ParamSpec, TypeVar

from osprotocol import _compat
from osprotocol._client.engine_access import engine_of
from osprotocol._definition import hooks
from osprotocol._run import Run
from osprotocol.connect import connect_hooked
from osprotocol.errors import BlockingCallError
from osprotocol.workflow import Workflow

P = ParamSpec("P")
R = TypeVar("R")


@_compat.also_accepts(_compat.first_by_name)
def run(workflow: Workflow[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
    """Run a workflow and return its result, for scripts without an event loop.

    Uses the default database of `connect`. A workflow with a queue needs a worker for that queue; until there is one,
    this logs a warning and waits.

    On standard error, it prints each request and message that the run or a child run waits for, with the command that
    answers it. If that is a terminal, a call in the main thread also shows a progress bar. On Ctrl-C, it prints how to
    continue the run, and raises `KeyboardInterrupt`.

    Survives a crash: the run. It continues when a worker with this workflow connects to the database. So a
    repeated script executes both runs, and logs a warning; with ``with_options(key=...)``, it only continues the first.

    Raises:
        RunFailedError: the run failed.
        RunCancelledError: the run was cancelled.
        BlockingCallError: an event loop is already running in this thread, as in a notebook.
    """
    from osprotocol.cli.interactive.script_output import ScriptOutput  # `import osprotocol` must not load pydantic

    hooks.import_deferred()  # before the event loop, in which Django rejects the ORM
    client = connect_hooked(purpose="one-off", **_compat.pop_connect_settings(workflow, args, kwargs))
    created = Run(workflow, args, kwargs)
    _check_no_loop()
    output = ScriptOutput(workflow)

    # `asyncio.run` handles Ctrl-C only under these conditions. A handler of the script may not stop it at all.
    is_main_thread = threading.current_thread() is threading.main_thread()
    stops_on_ctrl_c = is_main_thread and signal.getsignal(signal.SIGINT) is signal.default_int_handler

    async def main() -> R:
        with ExitStack() as until_closed:
            async with client:
                engine = engine_of(client)
                if stops_on_ctrl_c and engine.name == "embedded":
                    from osprotocol._engine.signals import noting_ctrl_c

                    until_closed.enter_context(noting_ctrl_c())
                set_own_run = _watch_earlier_runs(engine)
                execution = await created.start_alone()
                set_own_run(execution.id)
                try:
                    async with output.following(client, execution):
                        return await execution.result
                finally:
                    if execution.status.is_final:
                        await _wait_for_child_rollbacks(engine, execution.id)

    try:
        with output.opened():
            return asyncio.run(main())
    except KeyboardInterrupt as interrupt:
        if isinstance(interrupt.__context__, asyncio.CancelledError):
            # The frames of asyncio's orderly stop tell the user nothing, and would push the hint off the screen.
            raise interrupt.with_traceback(None) from None
        raise


async def _wait_for_child_rollbacks(engine: Any, run_id: str) -> None:
    if engine.name == "embedded":
        from osprotocol._engine.child_rollbacks import wait_for_child_rollbacks

        await wait_for_child_rollbacks(engine, run_id)


def _watch_earlier_runs(engine: Any) -> Callable[[str], None]:
    """Warn if a script's worker continues earlier runs. Returns a function that takes the id of its own."""
    if engine.name != "embedded":
        return lambda run_id: None
    from osprotocol._engine.worker.earlier_runs import EarlierRuns

    return EarlierRuns(engine.worker).set_own


def _check_no_loop() -> None:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return
    raise BlockingCallError(
        "while an event loop is running, as in a notebook",
        "connect once with 'client = await osprotocol.connect().open()', "
        "then use 'await (await workflow.start(...)).result'",
        "osprotocol.run()",
    )
