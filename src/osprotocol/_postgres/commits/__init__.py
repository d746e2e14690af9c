"""The write path: a transaction reads what it needs, and commits nearly all of its rows in one statement.

Start with `transaction.py`. To save round trips, it finds its reads in advance with `dry_run.py`, keeps their results
in `read_cache.py`, and builds its final statement with `statement.py`.
"""
