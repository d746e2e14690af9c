"""Validates the names of queues.

Each run is in the queue that its workflow or its start names, and a worker executes only the runs of the queues that it
has chosen.
"""

from collections.abc import Collection, Iterable
from typing import Any
lazy import logging
lazy from difflib import get_close_matches

from osprotocol._foundation.ids import check_name, check_queue
from osprotocol.errors import InvalidOptionError

DEFAULT_QUEUE = "default"
"""The queue of the workflows that name none."""


def queue_name(name: str | None) -> str:
    """Validate a decorator's ``queue=`` and return the name. None means the default queue.

    Raises:
        InvalidNameError: the name is invalid.
    """
    return DEFAULT_QUEUE if name is None else check_name(name, "queue name")


def chosen_queues(setting: object, option: str) -> frozenset[str]:
    """Parse the setting that chooses a worker's queues.

    Args:
        setting: a string or several, each with names separated by commas; None means the default queue.
        option: the name of the setting, for errors.

    Raises:
        InvalidOptionError: there is no name, or an invalid one.
    """
    if setting is None:
        return frozenset((DEFAULT_QUEUE,))
    texts: list[Any] = list(setting) if isinstance(setting, Iterable) and not isinstance(setting, str) else [setting]
    if not texts or not all(isinstance(text, str) for text in texts):
        raise InvalidOptionError(option, f"must be one or more names of queues, not {setting!r:.60}")
    return frozenset(check_queue(name.strip(), option) for text in texts for name in text.split(","))


def warn_of_undeclared(queues: frozenset[str], declared: Collection[str]) -> None:
    """Log a warning for each of a worker's `queues` that no workflow has `declared`, since it may be misspelled."""
    declared_names = sorted({DEFAULT_QUEUE, *declared})
    for name in sorted(queues.difference(declared_names)):
        logging.getLogger("osprotocol").warning(
            "no workflow of this process has the queue %r, so it gets only the runs that are started with that queue%s",
            name,
            "".join(f"; did you mean {similar!r}?" for similar in get_close_matches(name.lower(), declared_names, 1)),
        )
