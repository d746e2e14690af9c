"""`ctx.saga`. Its records and positions are in `_lifecycle/saga_records.py`.

- `saga.py`: what the code calls: enter a block, register an undo, leave the block.
- `supervisor.py`: the open blocks of an attempt, and how they roll back if the code cannot leave them.
- `abandoned.py`: blocks that were rolling back when a deploy changed their code.
- `rollback.py`: the branch that runs the undos of one block, and asks a person if it cannot.
- `undo.py`, `questions.py`, `unfinished.py`: one undo; one such request; the work that the undos wait for.
"""
