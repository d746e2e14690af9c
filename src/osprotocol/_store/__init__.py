"""The storage layer that SQLite and PostgreSQL implement: transactions, group commit, readers and shared SQL."""
