"""Implements `ctx.step`: the replay, reuse and execution of a step, with its retries, limits and timeouts.

Start with `execute.py`, which calls the other modules in order: `call.py` describes the call, `reuse.py` looks for the
work of earlier attempts, `start.py` waits until a try may begin, `step_try.py` calls the function, and `retries.py` and
`failures.py` handle its errors. A *try* is one call of the step's function.
"""
