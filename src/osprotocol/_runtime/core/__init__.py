"""The interpreter, which executes one attempt of a workflow, schedules its branches and writes its journal.

Start with `attempt.py`, which composes the other modules. The section "The interpreter" of ARCHITECTURE.md shows how
they depend on each other.
"""
