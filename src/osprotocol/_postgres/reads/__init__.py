"""The read path: queries on a read-only connection, and how far the commits of all processes are visible."""
