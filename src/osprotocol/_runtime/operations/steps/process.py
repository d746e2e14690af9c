"""Executes one try of a step with ``process=True`` in a process of the worker's pool.

The call is pickled and sent to the process, which returns the result already encoded for the journal. This module turns
the reply into a result or an exception, and the death of the process into a `StepCrashedError`. `step_try.py` imports
it on first use; the pool is in `_runtime/core/pools/process_pool.py`.
"""

import asyncio
import signal
from collections.abc import Callable
from typing import Any

from osprotocol._foundation.platform import STOP_SIGNALS
from osprotocol._introspection.user_code import is_user_code
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.failures import REMOTE_TRACEBACK
from osprotocol._runtime.operations.losses import report_losses
from osprotocol._runtime.operations.steps.call import StepCall
from osprotocol._runtime.operations.steps.interruption import wait_for_stop_notice
from osprotocol._runtime.processes.calls import dump_call
from osprotocol._runtime.processes.exceptions import unpack_error
from osprotocol._runtime.processes.process import ProcessExit
from osprotocol._runtime.signals import BranchStopped
from osprotocol.errors import StepCrashedError


async def execute_in_process(
    call: StepCall, step: RunningStep, on_begin: Callable[[], None] | None, /, *args: Any, **kwargs: Any
) -> tuple[bytes, Any]:
    """Try a step once in a process. Return the result as it is stored, and as the workflow receives it.

    Args:
        call: the call of the step. The caller holds a slot of the process pool for it.
        step: receives what the function reports, such as logs and progress.
        on_begin: called when the function begins, after the process has started and imported it.
        *args: the function's positional arguments.
        **kwargs: the function's keyword arguments.

    Raises:
        StepCrashedError: the process died.
        BranchStopped: the step has lost a race, so its process was killed.
    """
    attempt, branch, codec = call.attempt, call.branch, call.definition.result
    payload, modules = dump_call(call.definition, args, kwargs)
    while True:
        # A session is one process of the pool, with the state of its current call.
        session = attempt.worker.processes.take(branch)
        # A process that has been used before comes from the pool's idle ones. Any other has only just been started.
        was_idle = session.is_used
        try:
            reply = await session.call(step, payload, modules, on_begin)
            # A reply before the function has begun means that the process could not load the call.
            if reply is not None and not session.has_begun:
                session.kill()  # it may have a partly imported module
                await asyncio.wrap_future(session.process.ended)
        finally:
            attempt.worker.processes.release(branch)
        if reply is not None:
            break
        # There is no reply, so the process has died.
        if branch.has_lost:
            raise BranchStopped
        # A process that died while it was idle in the pool is no fault of this step, which then takes another.
        if session.has_begun or not was_idle:
            raise await _crash_error(call, session.process.ended.result(), session.has_begun)
    kind, _, details = reply
    if kind == "raised":
        raise unpack_error(details[0])
    # The losses are the parts of the result that storing it has dropped or changed.
    data, losses = details
    if losses:
        report_losses(attempt, codec.what, losses)
    return data, codec.load(data)


async def _crash_error(call: StepCall, process_exit: ProcessExit, has_begun: bool) -> StepCrashedError:
    """Return the error for a step whose process has died, with the user's frames from its crash report, if any."""
    # A negative code is the number of a signal. A deploy may signal the process before the worker, so wait briefly. If
    # the worker begins to stop too, the try does not count as a failure, and the step is executed again.
    if -process_exit.code in STOP_SIGNALS:
        await wait_for_stop_notice(call.attempt)
    reason = _describe_exit(process_exit.code)
    if not has_begun:
        reason += " before the function began"
    error = StepCrashedError(call.attempt.claim.id, call.name, reason)
    # Each line has the form ``File "path", line 3 in name``. "<string>" is the process's own boot code.
    frames = [line for line in process_exit.fault.splitlines() if is_user_code(line.strip().removeprefix('File "'))]
    # `traceback_of` shows this attribute in place of the error's own traceback.
    vars(error)[REMOTE_TRACEBACK] = "\n".join(line for line in frames if '"<string>"' not in line) or None
    return error


def _describe_exit(exit_code: int) -> str:
    """Return in words how a process has ended. A negative code is the number of a signal."""
    if exit_code >= 0:
        return f"exited with code {exit_code}"
    signal_number = -exit_code
    name_by_number = {member.value: member.name for member in signal.Signals}
    name = name_by_number.get(signal_number, f"signal {signal_number}")
    if signal_number == signal.SIGKILL:
        return f"was killed by {name}, perhaps for lack of memory"
    return f"was killed by {name} ({signal.strsignal(signal_number)})"
