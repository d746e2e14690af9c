"""Implements `ctx.host`, which runs code that creates its own asyncio tasks, such as an agent framework.

Those tasks call operations in no fixed order, so their positions cannot come from counting. `hosted.py` runs the code,
and `numbering.py` derives each position from the call itself. `identical_calls.py` and `lineage.py` tell apart calls
that look the same.
"""
