"""One module for each shape of work, with a coroutine `measure` that takes a `Setting` and returns rows."""
