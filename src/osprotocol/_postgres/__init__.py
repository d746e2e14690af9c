"""The store for PostgreSQL, which workers and clients on several machines can share.

Start with `store.py`. `commits/` is the write path and `reads/` the read path, `changes/` follows the commits of other
processes, `connections/` talks to the server, and `caller/` starts runs in the application's own transaction.
"""
