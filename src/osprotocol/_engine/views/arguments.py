"""The arguments of runs in lists: an excerpt, and a search. Both omit what a viewer may not see, whoever asks."""

from __future__ import annotations

import re
from collections.abc import Sequence
from itertools import islice
from typing import Any, NamedTuple

from pydantic_core import from_json

from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._text.excerpts import EXCERPT_CHARACTERS, VALUE_CHARACTERS, cut, leaves
from osprotocol._values.json import decode_or, encode
from osprotocol._values.large import large_value_in
from osprotocol._values.redaction import MASK, hide, mark_of, redact
from osprotocol._values.type_metadata import METADATA_CHARACTERS
from osprotocol.errors import CorruptDatabaseError
from osprotocol.workflow import Workflow, known_workflows

SECRETS_OF = "secrets of "
"""With a workflow's name, the setting in which workers store `secret_schema` for inputs that have no mark."""
_READ_CHARACTERS = 2_000
_START_AND_METADATA = _READ_CHARACTERS, METADATA_CHARACTERS
_PUNCTUATION = "\"'#,:{}"
"""Ignored around a searched word, so that ``#4711`` and pasted JSON find their run."""
_LAST_WORD = re.compile(r"[!#-~]*")
"""Matched against a reversed text. Half a token would not be recognized as one."""


def secret_schema(workflow: Workflow[..., Any]) -> str | None:
    """Return the JSON Schema of a workflow's arguments, if it may declare a secret."""
    try:
        text = encode(workflow.parameters.schema)
    except Exception:  # noqa: BLE001 - whoever starts or executes a run gets that error
        return None
    return text if '"writeOnly"' in text or '"password"' in text else None


class _Leaf(NamedTuple):
    """A text, number or truth value among the arguments of a run."""

    path: str  # the names that lead to it
    text: str


class Arguments:
    """Reads the arguments of the runs on one page.

    Args:
        searched: words that must all be in the names and values of a run's arguments, in any case.

    Attributes:
        fragment: a part of them that JSON does not escape, so that the database can look for it.
    """

    def __init__(self, searched: str) -> None:
        self._words = [word.strip(_PUNCTUATION) or word for word in searched.lower().split()]
        self.fragment: str = max(re.findall(r"\w+", searched.lower()), key=_rarity, default="")
        self._schemas_by_workflow: dict[str, list[Any]] = {}

    def match(self, reader: Reader, key: int, workflow: str) -> bool:
        """Return whether a run's arguments have all the words. Damaged ones have none."""
        text = scalar(reader.rows_for_display("input_of_run", (key,))) or "null"
        try:
            if large := large_value_in(text):
                text = reader.value(large.digest).decode()
            value = hide(from_json(text), mark_of(text)) if self.fragment in text.lower() else None
        except (CorruptDatabaseError, ValueError):
            return False
        pairs = leaves(self._redacted(reader, workflow, value))
        found = "\n".join(f"{path}={one}" for path, one in pairs).replace(MASK, "\n").lower()
        return all(word in found for word in self._words)

    def excerpts(self, reader: Reader, runs: Sequence[tuple[int, str]]) -> list[str]:
        """Return one line for each run, given by key and workflow."""
        schemas = (("find_setting", (SECRETS_OF + workflow,)) for _, workflow in runs)
        reader.fetch([*schemas, *(("start_of_input", (key, *_START_AND_METADATA)) for key, _ in runs)])
        return [self._excerpt(reader, *run) for run in runs]

    def _excerpt(self, reader: Reader, key: int, workflow: str) -> str:
        text, metadata = (reader.rows_for_display("start_of_input", (key, *_START_AND_METADATA)) or [(None, None)])[0]
        value = hide(_beginning(text or "null"), mark_of(metadata))
        pairs = list(map(_Leaf._make, leaves(self._redacted(reader, workflow, value))))
        for word in self._words:
            pairs.sort(key=lambda leaf: word not in leaf.text.lower())
        parts = (
            f"{path.rpartition('.')[2]}={cut(one, VALUE_CHARACTERS)}".removeprefix("=")
            for path, one in islice(pairs, EXCERPT_CHARACTERS)
        )
        return cut(", ".join(parts), EXCERPT_CHARACTERS)

    def _redacted(self, reader: Reader, workflow: str, value: Any) -> Any:
        if workflow not in self._schemas_by_workflow:
            known, stored = known_workflows().get(workflow), reader.query("find_setting", SECRETS_OF + workflow)
            texts = {scalar(stored), None if known is None else secret_schema(known)} - {None}
            self._schemas_by_workflow[workflow] = [decode_or(text, dict, {}) for text in texts] or [None]
        for schema in self._schemas_by_workflow[workflow]:
            value = redact(value, fully=True, schema=schema)
        return value


def _rarity(word: str) -> int:
    """Rank the number in ``order 4711`` above the name, which every run has."""
    return len(word) + 4 * sum(map(str.isdigit, word))


def _beginning(text: str) -> Any:
    """Return the value in the first characters of a stored input."""
    is_cut = len(text) >= _READ_CHARACTERS
    if large_value_in(text):
        text, is_cut = text.partition('"preview":')[2].rstrip("}]").removesuffix('"'), True
    if is_cut and (word := _LAST_WORD.match(text[::-1])):
        text = text[: len(text) - word.end()] if text.count('"') % 2 or '\\"' in text else text.rstrip("0123456789.-")
    try:
        return from_json(text, allow_partial="trailing-strings")
    except ValueError:
        return None
