"""Queues: named sets of workflows. A worker executes the workflows of the queues that it has chosen."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from osprotocol._ids import check_name
from osprotocol.errors import InvalidOptionError

DEFAULT_QUEUE = "default"
"""The queue of the workflows that name none."""


def queue_name(given: str | None) -> str:
    """Return the queue that a decorator's option stands for.

    Raises:
        InvalidNameError: it is not a name.
    """
    return DEFAULT_QUEUE if given is None else check_name(given, "queue name")


def chosen_queues(given: object, existing: Collection[str], option: str) -> frozenset[str]:
    """Return the queues of a worker. Each text may have several names, separated by commas.

    Args:
        given: a text or several; None means the default queue.
        existing: the queues of the workflows in this process.
        option: how errors name the setting.

    Raises:
        InvalidOptionError: there is no name, or no workflow is in one of the queues.
    """
    if given is None:
        return frozenset((DEFAULT_QUEUE,))
    texts: list[Any] = list(given) if isinstance(given, Iterable) and not isinstance(given, str) else [given]
    if not texts or not all(isinstance(text, str) for text in texts):
        raise InvalidOptionError(option, f"must be one or more names of queues, not {given!r:.60}")
    names, known = [name.strip() for text in texts for name in text.split(",")], sorted({DEFAULT_QUEUE, *existing})
    for name in names:
        if name not in known:
            from difflib import get_close_matches  # only for errors, and slow to import

            similar = get_close_matches(name.lower(), known, 1)
            advice = f"did you mean {similar[0]!r}?" if similar else "import the module that defines it first."
            problem = f"no workflow of this process has the queue {name[:60]!r}"
            raise InvalidOptionError(option, f"{problem}; {advice} The queues are: {', '.join(known)}")
    return frozenset(names)
