"""The write path: a transaction reads what it needs, and commits all of its rows in one statement."""
