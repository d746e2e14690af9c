"""Executes steps with ``process=True`` in spawned *step processes*, which the worker can kill.

In the worker, `process.py` starts and kills one process, and `_runtime/core/pools/session.py` sends calls to it. The
process starts in `guard.py` and executes the calls in `child.py`. Both sides share the protocol in `messages.py`, and
the pickling of calls and exceptions in `calls.py` and `exceptions.py`.
"""
