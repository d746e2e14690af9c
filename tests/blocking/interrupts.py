"""Raises an exception where a signal handler could: as a function begins, and as one written in C returns."""

import gc
import inspect
import sys
import traceback
from itertools import count


class Interrupt:
    """Raises `error` at the point of that number, in the calling thread."""

    def __init__(self, error, number):
        self.error, self._left = error, number
        self.where = None

    def __call__(self, frame, event, function):
        # Raising as a generator resumes would skip its `finally` blocks, which no signal does.
        is_entry = event == "call" and not frame.f_code.co_flags & inspect.CO_GENERATOR
        # Nor does Python handle a signal between `__enter__` and its block, which would leave a lock held.
        is_return = event == "c_return" and function.__name__ != "__enter__"
        if is_entry or is_return:
            self._left -= 1
            if self._left < 0:
                stack = [f"{at.f_code.co_name}:{line}" for at, line in traceback.walk_stack(frame)]
                self.where = " < ".join(stack).partition(" < outcome_of")[0]
                raise self.error

    def outcome_of(self, function):
        """Return what the function raises."""
        gc.disable()  # Python drops an exception in the finalizer of any garbage
        try:
            sys.setprofile(self)
            try:
                function()
            finally:
                sys.setprofile(None)
        except BaseException as error:  # noqa: BLE001 - it is the outcome
            return error
        finally:
            gc.enable()
        return None


def lost_interrupts(function, kind):
    """Interrupt a function at each point in turn. Return those whose exception did not arrive, with what did."""
    lost = {}
    for number in count():
        function()  # it still works
        interrupt = Interrupt(kind("from a signal handler"), number)
        outcome = interrupt.outcome_of(function)
        if interrupt.where is None:
            assert outcome is None
            gc.collect()  # tracebacks keep the blocks that were just being entered
            return lost
        if outcome is not interrupt.error:
            lost[interrupt.where] = outcome
