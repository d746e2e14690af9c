"""Positions: where in the code of a run something was asked for.

A position is dotted numbers from 1: ``3`` is the third operation of the workflow; ``3.2.1`` is the first operation
in the second branch of the gather that was the third. Odd places count operations, even places name branches.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator

is_position = re.compile(r"[1-9][0-9]*(\.[1-9][0-9]*\.[1-9][0-9]*)*").fullmatch
"""Whether a text is one."""


HOSTED = 1 << 40
"""Branches from this number on are operations of code that `ctx.host` runs: not numbered in order, but by a digest."""


def host_of(position: str) -> str:
    """The position of the `ctx.host` that an operation is in, the outermost if there are several; ``""`` without."""
    numbers = position.split(".")
    places = (place for place in range(1, len(numbers), 2) if int(numbers[place]) >= HOSTED)
    return ".".join(numbers[: next(places, 0)])


def parts(position: str) -> tuple[int, ...]:
    """The numbers of a position."""
    return tuple(int(part) for part in position.split("."))


def behind(positions: Iterable[str], outcomes: Iterable[str]) -> list[str]:
    """Those positions at which code stood that had seen one of the outcomes.

    Code sees an outcome when it stands later in the same branch, or behind the gather that joined that branch.
    Branches that ran beside it have not seen it.
    """
    first: dict[tuple[int, ...], int] = {}
    for outcome in outcomes:
        numbers = parts(outcome)
        for place in range(0, len(numbers), 2):
            branch = numbers[:place]
            first[branch] = min(numbers[place], first.get(branch, numbers[place]))

    def is_behind(numbers: tuple[int, ...]) -> bool:
        places = range(0, len(numbers), 2)
        return any(numbers[place] > first.get(numbers[:place], numbers[place]) for place in places)

    return [position for position in positions if is_behind(parts(position))]


def repeated(positions: Iterable[str], failures: Iterable[str], causes: Collection[str]) -> list[str]:
    """Which failures a new attempt executes again.

    Those that ended the attempt; with one of a gather or map, every branch of it that ended in a failure, because the
    code may have learned of all before it raised. Where no failure led to what it raised, it may have collected them:
    then every branch that ended in a failure.

    Args:
        positions: where something was done.
        failures: those of them that failed.
        causes: failures that led to what ended the attempt.
    """
    reached = furthest(positions)
    collected = [one for one in failures if "." in one and _is_last(reached, one)]
    if not causes:
        return collected
    groups = {outermost(cause) for cause in causes if "." in cause}
    beside = [one for one in collected if one not in causes and outermost(one) in groups]
    # A failure that the branch went on from, into another one, is not what ended it.
    last = furthest((*causes, *beside))
    return [*causes, *(one for one in beside if _is_last(last, one, all_the_way=True))]


def outermost(position: str) -> str:
    """The position of the workflow's own operation that is or contains this one."""
    return position.partition(".")[0]


def _is_last(reached: dict[str, int], position: str, *, all_the_way: bool = False) -> bool:
    """Whether its branch did nothing after it; and, `all_the_way`, those around it nothing after the gather."""
    branch, _, number = position.rpartition(".")
    while branch and reached[branch] == int(number):
        if not all_the_way:
            return True
        branch, _, number = branch.rpartition(".")[0].rpartition(".")
    return not branch


def furthest(positions: Iterable[str]) -> dict[str, int]:
    """How far each branch came: its last operation by the branch's own position, ``""`` for the workflow itself."""
    found: dict[str, int] = {}
    for position in positions:
        branch, _, number = position.rpartition(".")
        while True:
            found[branch] = max(found.get(branch, 0), int(number))
            if not branch:
                break
            branch, _, number = branch.rpartition(".")[0].rpartition(".")
    return found


def is_past(reached: dict[str, int], position: str) -> bool:
    """Whether code that came as far as `reached` had passed the place in front of `position`.

    It had if its branch did anything from there on, or if the code behind the gather that joined the branch did.
    """
    branch, _, number = position.rpartition(".")
    least = int(number)
    while reached.get(branch, 0) < least:
        if not branch:
            return False
        branch, _, number = branch.rpartition(".")[0].rpartition(".")
        least = int(number) + 1
    return True


def after(position: str) -> str:
    """The position of the next operation in the same branch."""
    branch, dot, number = position.rpartition(".")
    return f"{branch}{dot}{int(number) + 1}"


def group_of(position: str) -> str:
    """The position of the gather, map, race or host that an operation is directly in; ``""`` without."""
    return position.rpartition(".")[0].rpartition(".")[0]


def groups_around(position: str) -> Iterator[str]:
    """The positions of all groups that an operation is in, from the innermost."""
    while position := group_of(position):
        yield position


def is_beside(one: str, other: str) -> bool:
    """Whether two operations are in different branches of a gather, map or race. Hosted ones have no known order."""
    for place, (left, right) in enumerate(zip(one.split("."), other.split("."), strict=False)):
        if left != right:
            return place % 2 == 1 and int(left) < HOSTED
    return False
