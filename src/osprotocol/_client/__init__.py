"""The private parts of `Client` and `Execution`."""
