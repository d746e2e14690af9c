"""A run's journal as its code needs it.

- `history.py`: what was recorded, with one `Recorded` for each operation. `reader.py` builds it from the events.
- `cursor.py`: how far one pass through the code has got in it.
- `retry_plan.py`: what a retry executes again, and what it may reuse.
- `saga_blocks.py`: the sagas in a history. `saga_outline.py`: what they mean for that plan.
- `undone_calls.py`: which calls of a saga that begins again need a person.

Anyone may read these objects. Code outside this package changes them only through their methods.
"""
