"""The state machine of a run: its state, the commands that it accepts, and `decide(state, command, now)`.

Nothing in this package does I/O, reads a clock or generates a random number, so every store applies the same rules and
tests need no database. Start with `state.py`, `commands.py` and `decide.py`. The package also has other pure logic that
several layers share: schedules, positions and JSON Schema checks.
"""
