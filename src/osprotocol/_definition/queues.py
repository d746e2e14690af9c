"""Queues: a worker executes the runs of the queues that it has chosen. A workflow or a start names the queue."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import Any

from osprotocol._foundation.ids import check_name, check_queue
from osprotocol.errors import InvalidOptionError

DEFAULT_QUEUE = "default"
"""The queue of the workflows that name none."""


def queue_name(given: str | None) -> str:
    """Return the queue that a decorator's option stands for.

    Raises:
        InvalidNameError: it is not a name.
    """
    return DEFAULT_QUEUE if given is None else check_name(given, "queue name")


def chosen_queues(given: object, option: str) -> frozenset[str]:
    """Return the queues of a worker. Each text may have several names, separated by commas.

    Args:
        given: a text or several; None means the default queue.
        option: how errors name the setting.

    Raises:
        InvalidOptionError: there is no name, or an invalid one.
    """
    if given is None:
        return frozenset((DEFAULT_QUEUE,))
    texts: list[Any] = list(given) if isinstance(given, Iterable) and not isinstance(given, str) else [given]
    if not texts or not all(isinstance(text, str) for text in texts):
        raise InvalidOptionError(option, f"must be one or more names of queues, not {given!r:.60}")
    return frozenset(check_queue(name.strip(), option) for text in texts for name in text.split(","))


def warn_of_undeclared(queues: frozenset[str], declared: Collection[str]) -> None:
    """Log those of a worker's queues that none of its workflows has: they may be misspelled."""
    known = sorted({DEFAULT_QUEUE, *declared})
    for name in sorted(queues.difference(known)):
        import logging
        from difflib import get_close_matches  # slow to import

        logging.getLogger("osprotocol").warning(
            "no workflow of this process has the queue %r, so it gets only the runs that are started with that queue%s",
            name,
            "".join(f"; did you mean {similar!r}?" for similar in get_close_matches(name.lower(), known, 1)),
        )
