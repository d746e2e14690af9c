"""The storage layer that SQLite and PostgreSQL implement: transactions, group commit, readers and shared SQL.

Start with `interface.py`, which defines `Store`, and `transaction.py`. Writes go through `writer.py`, reads through
`reader_pool.py`, and the commits of other processes arrive through `change_feed.py`. Most other modules hold the logic
for one kind of stored data, such as messages or the audit log, in a form that works on both databases.
"""
