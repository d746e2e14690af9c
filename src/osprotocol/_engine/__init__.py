"""The embedded engine, which implements `Engine` in this process on a SQLite or PostgreSQL store.

Start with `engine.py`, which creates and connects the parts. `runs/` holds the rules for starting, retrying, admitting
and deleting runs, `worker/` executes runs, and `views/` builds what clients read.
"""
