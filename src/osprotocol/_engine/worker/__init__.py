"""The worker, which claims runs, executes their attempts, fires timers and recovers from crashes.

Start with `worker.py`. A run passes from `claimer.py` through an attempt to `completer.py`. `membership.py` registers
the worker and drives its periodic checks, `timers.py` fires what is due, and `shutdown.py` stops the worker.
"""
