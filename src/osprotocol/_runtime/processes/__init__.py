"""Steps with ``process=True``: they execute in spawned processes, which the worker can kill."""
