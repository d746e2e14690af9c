"""Positions, which identify each operation of a run by its place in the order of the code's calls.

A position is a dotted list of numbers that count from 1. ``3`` is the workflow's third operation. If that is a *group*
(`ctx.gather`, `ctx.map`, `ctx.first`, `ctx.saga` or `ctx.host`), ``3.2.1`` is the first operation in its second branch.
So the numbers alternate between operations and branches, and ``3.2`` is the *prefix* of a branch, not a position. The
*top level*, the workflow's function itself, is the branch with the prefix ``""``.

Replay and the planning of retries use these functions to work out which operations came before or after which.
"""

import re
from collections.abc import Collection, Iterable, Iterator

is_position = re.compile(r"[1-9][0-9]*(\.[1-9][0-9]*\.[1-9][0-9]*)*").fullmatch
"""Returns a match if a text is a well-formed position, and otherwise None."""


HOSTED = 1 << 40
"""Branch numbers from this one on belong to operations inside `ctx.host`. They derive from a digest, not from an
order."""


def host_of(position: str) -> str:
    """Return the position of the outermost `ctx.host` that contains an operation; ``""`` if there is none."""
    numbers = position.split(".")
    for index in range(1, len(numbers), 2):  # The branch numbers are at the odd indexes.
        if int(numbers[index]) >= HOSTED:
            return ".".join(numbers[:index])
    return ""


def numbers_of(position: str) -> tuple[int, ...]:
    """Return the numbers of a position: ``(3, 2, 1)`` for ``3.2.1``."""
    return tuple(int(part) for part in position.split("."))


def downstream_of(positions: Iterable[str], outcomes: Iterable[str]) -> list[str]:
    """Return the `positions` that the code reached after it had seen one of the `outcomes`, which are positions too.

    An operation has seen an outcome if it is later in the same branch, or comes after a group around that branch. So
    ``3.2.2`` and ``4`` have seen the outcome of ``3.2.1``, but ``3.1.5``, in a parallel branch, has not.
    """
    # The operation numbers are at the even indexes, and the numbers before each identify its branch. A group that
    # contains an outcome counts as an outcome of its own branch.
    first_outcome_by_branch: dict[tuple[int, ...], int] = {}
    for outcome in outcomes:
        numbers = numbers_of(outcome)
        for index in range(0, len(numbers), 2):
            branch = numbers[:index]
            first_outcome_by_branch[branch] = min(numbers[index], first_outcome_by_branch.get(branch, numbers[index]))

    def is_downstream(numbers: tuple[int, ...]) -> bool:
        """Return whether the operation, or a group around it, comes after the first outcome of its branch."""
        indexes = range(0, len(numbers), 2)
        return any(numbers[index] > first_outcome_by_branch.get(numbers[:index], numbers[index]) for index in indexes)

    return [position for position in positions if is_downstream(numbers_of(position))]


def failures_to_retry(positions: Iterable[str], failures: Iterable[str], causes: Collection[str]) -> list[str]:
    """Return the positions of the failures that a new attempt executes again.

    The `causes` are always repeated. If a cause is inside a group, the failures that ended the group's other branches
    are repeated too, because the code may have seen them all before it raised. Without any causes, the code may have
    collected failures and then raised an error of its own, so every failure that ended a branch is repeated.

    For example, ``2.1.1``, ``2.2.1`` and ``2.3.1`` have failed, and ``2.1.1`` is the cause. The third branch caught its
    error and continued with ``2.3.2``. The result is ``2.1.1`` and ``2.2.1``.

    Args:
        positions: the positions of all recorded operations.
        failures: the positions of the operations that failed.
        causes: the failures that led to the error that ended the attempt.
    """
    reached = last_operation_by_branch(positions)
    # A failure has ended a branch if it is inside a group (its position has a dot) and is the last operation there.
    branch_failures = [failure for failure in failures if "." in failure and _is_last(reached, failure)]
    if not causes:
        return branch_failures
    groups = {outermost(cause) for cause in causes if "." in cause}
    sibling_failures = [
        failure for failure in branch_failures if failure not in causes and outermost(failure) in groups
    ]
    # If the code continued after a failure in a nested group (``2.2.1.1.1``) and failed again later (``2.2.2``), only
    # the later failure ended the outer branch.
    last_failure_by_branch = last_operation_by_branch((*causes, *sibling_failures))
    last_failures = [
        failure for failure in sibling_failures if _is_last(last_failure_by_branch, failure, in_outer_branches_too=True)
    ]
    return [*causes, *last_failures]


def outermost(position: str) -> str:
    """Return the position of the top-level operation that is or contains this one: ``3`` for ``3.2.1``."""
    return position.partition(".")[0]


def _is_last(reached: dict[str, int], position: str, *, in_outer_branches_too: bool = False) -> bool:
    """Return whether an operation is the last of its branch. `reached` comes from `last_operation_by_branch`.

    With `in_outer_branches_too`, each group around it must also be the last of its own branch. The workflow's top level
    is not checked.
    """
    branch, _, number = position.rpartition(".")
    while branch and reached[branch] == int(number):
        if not in_outer_branches_too:
            return True
        branch, _, number = branch.rpartition(".")[0].rpartition(".")  # Go up to the group around the branch.
    return not branch


def last_operation_by_branch(positions: Iterable[str]) -> dict[str, int]:
    """Return the number of the last operation in each branch, by the branch's prefix; ``""`` is the top level.

    For example, ``["1", "3.2.4"]`` results in ``{"": 3, "3.2": 4}``.
    """
    last_by_branch: dict[str, int] = {}
    for position in positions:
        branch, _, number = position.rpartition(".")
        while True:
            last_by_branch[branch] = max(last_by_branch.get(branch, 0), int(number))
            if not branch:
                break
            branch, _, number = branch.rpartition(".")[0].rpartition(".")  # Go up to the group around the branch.
    return last_by_branch


def is_past(reached: dict[str, int], position: str) -> bool:
    """Return whether the code had got to `position` or beyond. `reached` comes from `last_operation_by_branch`.

    It had if the position's branch has an operation there or later, or if an operation follows a group around the
    position. With ``{"": 3, "3.2": 4}``, that is true of ``3.2.4`` and ``2.1.9``, but not of ``3.2.5`` or ``3.1.1``.
    """
    branch, _, number = position.rpartition(".")
    min_number = int(number)
    while reached.get(branch, 0) < min_number:
        if not branch:
            return False
        branch, _, number = branch.rpartition(".")[0].rpartition(".")  # Go up to the group around the branch.
        min_number = int(number) + 1  # The group itself does not show how far its branches got.
    return True


def next_position(position: str) -> str:
    """Return the position of the next operation in the same branch: ``3.2.2`` for ``3.2.1``."""
    branch, dot, number = position.rpartition(".")
    return f"{branch}{dot}{int(number) + 1}"


def group_of(position: str) -> str:
    """Return the position of the group that directly contains an operation; ``""`` at the top level."""
    return position.rpartition(".")[0].rpartition(".")[0]


def groups_around(position: str) -> Iterator[str]:
    """Yield the positions of all groups that contain an operation, innermost first."""
    while position := group_of(position):
        yield position


def are_concurrent(position: str, other: str) -> bool:
    """Return whether two operations are in different branches of the same group.

    The branches of a `ctx.host` do not count, because the order of hosted operations is not known.
    """
    for index, (left, right) in enumerate(zip(position.split("."), other.split("."), strict=False)):
        if left != right:
            is_branch_number = index % 2 == 1
            return is_branch_number and int(left) < HOSTED
    return False
