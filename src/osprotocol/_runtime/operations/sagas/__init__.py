"""Implements `ctx.saga`, which undoes the work of a block of workflow code if the block does not complete.

A *block* is one ``async with ctx.saga()`` statement. Its code, the *body*, registers *undos*: compensating steps that
run newest first, in the block's *rollback*. `_lifecycle/saga_records.py` defines the events and positions.

- `saga.py`: the object with which workflow code enters a block, registers an undo and leaves the block.
- `block.py`: the state of an open block.
- `undo_checks.py`: the checks of an undo when it is registered.
- `supervisor.py`: the open blocks of an attempt, and how they roll back if the code cannot leave them.
- `abandoned.py`: blocks that were rolling back when a deploy changed their code.
- `rollback.py`: the branch that runs the undos of one block.
- `undo.py`: the execution of one undo as a step.
- `questions.py`: the requests that ask a person what to do when a rollback cannot continue.
- `unfinished.py`: the steps and child runs that must end before the undos begin.
"""
