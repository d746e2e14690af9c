"""A run's journal as its code needs it.

- `history.py`: what was recorded, with one `Recorded` for each operation. `reader.py` builds it from the events.
- `cursor.py`: how far one pass through the code has got in it.
- `retry_plan.py`: what a retry executes again, and what it may reuse.

Anyone may read these objects. Code outside this package changes them only through their methods.
"""
