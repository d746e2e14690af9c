"""Implements starts with ``connection=``, which store a run in the application's own transaction.

"The caller" is the application code that passes its connection. `transaction.py` stores the run, `commits.py` notifies
the workers after the caller commits, `kinds.py` recognizes the supported drivers, and `status.py` serves test clients.
"""
