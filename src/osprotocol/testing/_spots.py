"""Identifies an operation across the trials of `verify`.

Each trial executes the same workflow again with other run ids, so a run id cannot say which operations of two trials
correspond.
"""

from typing import NamedTuple


class Spot(NamedTuple):
    """A position in the verified run, or in a run that it started, which is equal in every trial.

    Attributes:
        run: a name for the run and its chapter, built from the positions that lead to it. `Watched.start` in
            `watching.py` assigns it.
        position: the position of the operation in that run, such as ``3.2.1``; empty for the run as a whole.
    """

    run: str
    position: str
