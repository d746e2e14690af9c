"""The store on one SQLite file, which several processes on the same machine can share.

Start with `store.py`, which commits batches and follows the commits of other processes. `database.py` opens and
migrates the file, and `locks.py` decides which process may write and which workers are alive. The schema, its
migrations and the queries that are specific to SQLite are in ``sql/``.
"""
