"""Runs that call an API with a quota: the mock of that API, the workers, and one measurement."""
