"""Reads a run's journal into the form that a replay or a retry needs.

- `history.py`: what was recorded. `reader.py` builds it from the events.
- `records.py`: one `Recorded` for each operation, and the pool of records that a retry may reuse.
- `marker_index.py`, `summaries.py`, `interruptions.py`: the parts of a history that are not records of operations.
- `cursor.py`: how much of the history the current pass has replayed.
- `retry_plan.py`: what a retry executes again, and what it may reuse.
- `finished_cleanups.py`: which cleanup steps a retry warns about.
- `saga_blocks.py`: the sagas in a history. `saga_outline.py`: how they affect the plan of a retry.
- `lost_rollbacks.py`: which rollbacks a fork cannot replay, because it requests a decision again.
- `reactions.py`: what such a fork gives up if a parallel branch has reacted to the decision.
- `undone_calls.py`: which calls of a restarted saga need a person's confirmation.
- `undone_checkpoints.py`: whether a step may continue from its checkpoint.

Anyone may read these objects. Code outside this package changes them only through their methods.
"""
