"""Executes one try of a step with ``process=True`` in a process of the worker's pool."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Callable
from typing import Any

from osprotocol._foundation.platform import STOP_SIGNALS
from osprotocol._introspection.user_code import is_users
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.failures import REMOTE_TRACEBACK
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.interruption import wait_for_stop_notice
from osprotocol._runtime.processes.calls import dump_call
from osprotocol._runtime.processes.exceptions import unpack_error
from osprotocol._runtime.processes.process import Exit
from osprotocol._runtime.signals import BranchStopped
from osprotocol.errors import StepCrashedError


async def execute_in_process(
    call: StepCall, step: RunningStep, on_begin: Callable[[], None] | None, /, *args: Any, **kwargs: Any
) -> tuple[bytes, Any]:
    """Try a step once in a process. Return the result as it is stored, and as the workflow receives it.

    Args:
        call: of the step, which holds a slot.
        step: receives what the function reports.
        on_begin: called when the function begins, after the process has started and imported it.
        *args: for the function.
        **kwargs: for the function.

    Raises:
        StepCrashedError: the process died.
        BranchStopped: the step has lost a race, so its process was killed.
    """
    attempt, branch, codec = call.attempt, call.branch, call.definition.result
    payload, modules = dump_call(call.definition, args, kwargs)
    while True:
        session = attempt.worker.processes.take(branch)
        was_idle = session.is_used
        try:
            event = await session.call(step, payload, modules, on_begin)
            if event is not None and not session.has_begun:
                session.kill()  # it may have a partly imported module
                await asyncio.wrap_future(session.process.ended)
        finally:
            attempt.worker.processes.release(branch)
        if event is not None:
            break
        if branch.has_lost:
            raise BranchStopped
        if session.has_begun or not was_idle:  # else it died while idle, which is no fault of this step
            raise await _crash(call, session.process.ended.result(), session.has_begun)
    kind, _, *details = event
    if kind == "raised":
        raise unpack_error(details[0])
    data, losses = details
    if losses:
        report_losses(attempt, codec.what, losses)
    return data, codec.load(data)


async def _crash(call: StepCall, end: Exit, has_begun: bool) -> StepCrashedError:
    if -end.code in STOP_SIGNALS:
        await wait_for_stop_notice(call.attempt)
    if end.code >= 0:
        reason = f"exited with code {end.code}"
    else:
        names = {one.value: one.name for one in signal.Signals}
        reason = f"was killed by {names.get(-end.code, f'signal {-end.code}')}"
        reason += ", perhaps for lack of memory" if -end.code == signal.SIGKILL else f" ({signal.strsignal(-end.code)})"
    reason += "" if has_begun else " before the function began"
    error = StepCrashedError(call.attempt.claim.id, call.name, reason)
    frames = [line for line in end.fault.splitlines() if is_users(line.strip().removeprefix('File "'))]
    vars(error)[REMOTE_TRACEBACK] = "\n".join(line for line in frames if '"<string>"' not in line) or None
    return error
