"""`RunLabels` reads and writes the column ``runs.labels``: the user's labels, and three internal entries.

The column is a JSON object. The name of a user's label is never empty and has no ``=``, so these are free:

    ""        the title
    "=queue"  the declared queue
    "="       the names of the inherited labels, joined by ``=``

No other Python code knows these names, but some SQL has to:

- ``runs_view`` on PostgreSQL hides all three, and shows the title as a column.
- The triggers that fill the table ``labels`` skip the title.
- The text search, ``mentions`` in each store's `Dialect`, skips the inherited names, and uses `searchable_name`.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Final

lazy from osprotocol._values.json import encode

NO_LABELS: Final = "{}"
_TITLE: Final = ""
_QUEUE: Final = "=queue"
_INHERITED: Final = "="
_RESERVED: Final = "="
"""The character that no user's label has in its name. It also separates the names of the inherited labels."""


class RunLabels:
    """The labels of a run, which never change.

    Args:
        stored: the decoded column. Its order, and entries that only a later release knows, are kept.
    """

    __slots__ = ("_stored",)

    def __init__(self, stored: dict[str, str]) -> None:
        self._stored = stored

    @classmethod
    def of(
        cls,
        user: Mapping[str, str],
        *,
        inherited: Sequence[str] = (),
        title: str | None = None,
        declared_queue: str | None = None,
    ) -> RunLabels:
        """Return the labels of a new run. `inherited` names the `user` labels that the run passes on to other runs."""
        stored = dict(user)
        if inherited:
            stored[_INHERITED] = _RESERVED.join(dict.fromkeys(inherited))
        if title is not None:
            stored[_TITLE] = title
        if declared_queue is not None:
            stored[_QUEUE] = declared_queue
        return cls(stored)

    @classmethod
    def parse(cls, text: str) -> RunLabels:
        """Return the labels in the text of the column.

        Raises:
            ValueError: the text is not JSON.
        """
        return cls(json.loads(text))

    @classmethod
    def parse_or_empty(cls, text: str | None) -> RunLabels:
        """Return the labels in the text of the column, or no labels if the text is missing or damaged."""
        try:
            stored = json.loads(text or NO_LABELS)
        except ValueError:
            return cls({})
        return cls(stored if isinstance(stored, dict) else {})

    def format(self) -> str:
        """Return the text of the column."""
        return encode(self._stored)

    @property
    def user(self) -> dict[str, str]:
        """A copy of the labels that users see."""
        return {name: value for name, value in self._stored.items() if name != _TITLE and _RESERVED not in name}

    @property
    def title(self) -> str | None:
        """The run's title; None if its workflow declares none."""
        return self._stored.get(_TITLE)

    @property
    def declared_queue(self) -> str | None:
        """The workflow's queue in the starter's code; None for the default. The workers' code overrides it."""
        return self._stored.get(_QUEUE)

    @property
    def inherited(self) -> dict[str, str]:
        """A copy of the labels that the run passes on to its children, and to the runs that it starts."""
        if _INHERITED not in self._stored:
            return {}
        return {name: self._stored[name] for name in self._stored[_INHERITED].split(_RESERVED)}

    def with_user(self, labels: Mapping[str, str]) -> RunLabels:
        """Return a copy with more user labels, which replace existing labels of the same name."""
        return RunLabels({**self._stored, **labels})

    def inheriting(self, passed_on: Mapping[str, str]) -> RunLabels:
        """Return a copy with the labels that another run passes on, marked to be passed on in turn.

        `passed_on` is the other run's `inherited`. If both runs have a label, this run's value wins.
        """
        # Joining a dict joins its keys, here the names of both runs' inherited labels, each once.
        names = _RESERVED.join({**passed_on, **self.inherited})
        return RunLabels({**passed_on, **self._stored, _INHERITED: names})


def searchable_name(column: str) -> str:
    """Return an SQL expression for the name of an entry as the text search sees it.

    `column` is the SQL for the stored name. The name of the queue's entry becomes empty, so only its value can match.
    """
    return f"CASE {column} WHEN '{_QUEUE}' THEN '' ELSE {column} END"
