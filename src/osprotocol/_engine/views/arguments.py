"""Builds the one-line excerpt of each run's arguments in a list of runs, and searches those arguments.

`RunPage` in `lists.py` creates one `ArgumentSearch` for each page. In a search, it preselects runs in SQL by
`fragment`, and calls `matches` for each. It then calls `excerpts` for the runs of the page.

Both work on fully redacted values, whoever the caller is, so that a secret can be neither read in an excerpt nor
guessed through a search. There are two stages:

1. Per run: `mask_declared_secrets` applies the *secrets schema* in the input's type metadata (`secrets_schema_of`).
2. Per workflow: `_redacted` applies the JSON Schema of the parameters (`secret_schema`), and masks what looks like a
   secret.
"""

import re
from collections.abc import Sequence
from itertools import islice
from typing import Any, NamedTuple

from pydantic_core import from_json

from osprotocol._store.interface import Reader
from osprotocol._store.queries import scalar
from osprotocol._text.excerpts import MAX_EXCERPT_CHARACTERS, MAX_VALUE_CHARACTERS, leaves, truncate_line
from osprotocol._values.json import decode_or, encode
from osprotocol._values.large import large_value_in
from osprotocol._values.redaction import MASK, mask_declared_secrets, redact, secrets_schema_of
from osprotocol._values.type_metadata import METADATA_CHARACTERS
from osprotocol.errors import CorruptDatabaseError
from osprotocol.workflow import Workflow, known_workflows

SECRETS_SETTING_PREFIX = "secrets of "
"""With a workflow's name appended, the key of the setting in which workers store that workflow's `secret_schema`.

It lets a process without the workflow's code redact inputs that were stored without a secrets schema.
"""
_READ_CHARACTERS = 2_000
"""How many characters from the start of a stored input are read for its excerpt."""
_START_AND_METADATA = _READ_CHARACTERS, METADATA_CHARACTERS
"""The arguments with which the query ``start_of_input`` returns the start of an input and its type metadata."""
_PUNCTUATION = "\"'#,:{}"
"""The characters that are stripped from both ends of a search word, so that ``#4711`` and pasted JSON find their
run."""
_LAST_WORD = re.compile(r"[!#-~]*")
"""Matches printable ASCII up to a space or a double quote. On a reversed text, that is the last word."""


def secret_schema(workflow: Workflow[..., Any]) -> str | None:
    """Return the JSON Schema of a workflow's parameters as text; None if it declares no secret or cannot be built.

    The test only looks for two keywords in the text, so a schema without secrets may be returned too. That is harmless.
    """
    try:
        text = encode(workflow.parameters.schema)
    except Exception:  # noqa: BLE001 - whoever starts or executes a run gets that error
        return None
    return text if '"writeOnly"' in text or '"password"' in text else None


class _Leaf(NamedTuple):
    """A string, number or boolean somewhere in the arguments of a run."""

    path: str  # the keys that lead to the value, joined by dots
    text: str


class ArgumentSearch:
    """Searches and summarizes the arguments of the runs on one page of a list.

    Args:
        search_text: words that must all occur in the names and values of a run's arguments, in any letter case. It is
            empty if the list is not a search.

    Attributes:
        fragment: the most distinctive sequence of letters and digits in the search text. JSON does not escape those
            characters, so the database can preselect runs by looking for the fragment in their stored inputs.
    """

    def __init__(self, search_text: str) -> None:
        self._words = [word.strip(_PUNCTUATION) or word for word in search_text.lower().split()]
        self.fragment: str = max(re.findall(r"\w+", search_text.lower()), key=_rarity, default="")
        self._schemas_by_workflow: dict[str, list[Any]] = {}

    def matches(self, reader: Reader, key: int, workflow: str) -> bool:
        """Return whether the redacted arguments of the run with this key contain every search word.

        Damaged arguments never match.
        """
        text = scalar(reader.rows_for_display("input_of_run", (key,))) or "null"
        try:
            if large := large_value_in(text):
                text = reader.large_value(large.digest).decode()
            value = None  # has no leaves, so no word is found below
            if self.fragment in text.lower():  # parsing is slow, and an input without the fragment cannot match
                value = mask_declared_secrets(from_json(text), secrets_schema_of(text))
        except CorruptDatabaseError, ValueError:
            return False
        # A leaf is the path and the text of one string, number or boolean in the arguments.
        leaf_pairs = leaves(self._redacted(reader, workflow, value))
        # The mask is removed, so that a search for it does not find the runs that have secrets.
        searchable_text = "\n".join(f"{path}={leaf_text}" for path, leaf_text in leaf_pairs).replace(MASK, "\n").lower()
        return all(word in searchable_text for word in self._words)

    def excerpts(self, reader: Reader, runs: Sequence[tuple[int, str]]) -> list[str]:
        """Return a line such as ``order=4711, user=ann`` for each of `runs`, which are pairs of key and workflow."""
        schema_queries = (("find_setting", (SECRETS_SETTING_PREFIX + workflow,)) for _, workflow in runs)
        # This only fills the reader's cache, so that all excerpts share one round trip.
        reader.fetch([*schema_queries, *(("start_of_input", (key, *_START_AND_METADATA)) for key, _ in runs)])
        return [self._excerpt(reader, *run) for run in runs]

    def _excerpt(self, reader: Reader, key: int, workflow: str) -> str:
        rows = reader.rows_for_display("start_of_input", (key, *_START_AND_METADATA))
        text, metadata = rows[0] if rows else (None, None)
        value = mask_declared_secrets(_parse_truncated(text or "null"), secrets_schema_of(metadata))
        leaf_values = list(map(_Leaf._make, leaves(self._redacted(reader, workflow, value))))
        for word in self._words:
            # The sort is stable, so this moves the values that contain the word to the front.
            leaf_values.sort(key=lambda leaf: word not in leaf.text.lower())
        # Each value is labeled with the last key of its path, if it has a path. A value takes at least one character,
        # so `MAX_EXCERPT_CHARACTERS` also bounds how many values can fit.
        assignments = (
            f"{path.rpartition('.')[2]}={truncate_line(leaf_text, MAX_VALUE_CHARACTERS)}".removeprefix("=")
            for path, leaf_text in islice(leaf_values, MAX_EXCERPT_CHARACTERS)
        )
        return truncate_line(", ".join(assignments), MAX_EXCERPT_CHARACTERS)

    def _redacted(self, reader: Reader, workflow: str, value: Any) -> Any:
        """Return a run's arguments with all secrets masked.

        Both the schema that a worker has stored and that of this process's code apply, since their versions may differ.
        """
        if workflow not in self._schemas_by_workflow:
            local_workflow = known_workflows().get(workflow)
            stored_text = scalar(reader.query("find_setting", SECRETS_SETTING_PREFIX + workflow))
            local_text = None if local_workflow is None else secret_schema(local_workflow)
            schema_texts = {stored_text, local_text} - {None}
            # Without any schema, one pass with None still masks what looks like a secret.
            self._schemas_by_workflow[workflow] = [decode_or(text, dict, {}) for text in schema_texts] or [None]
        for schema in self._schemas_by_workflow[workflow]:
            value = redact(value, fully=True, schema=schema)
        return value


def _rarity(word: str) -> int:
    """Estimate how few runs contain a word: long words and digits score higher.

    In ``order 4711``, the number ranks above the name, which every run has. A wrong guess only makes the search slower.
    """
    return len(word) + 4 * sum(map(str.isdigit, word))


def _without_last_token(text: str) -> str:
    """Drop the word or number at the end of truncated JSON, which may be incomplete.

    For example, ``{"note":"use sk-ab`` becomes ``{"note":"use `` with its space, and ``{"total":12`` becomes
    ``{"total":``.
    """
    # An odd number of quotes means that a string is open, and with escaped quotes one may be.
    may_be_in_string = text.count('"') % 2 == 1 or '\\"' in text
    if may_be_in_string and (last_word := _LAST_WORD.match(text[::-1])):
        return text[: len(text) - last_word.end()]  # redaction would not recognize half of a secret
    return text.rstrip("0123456789.-")


def _parse_truncated(text: str) -> Any:
    """Parse the first characters of a stored input, which may end in the middle of a value; None if that fails.

    For a large input, the text is a placeholder, and the preview in that placeholder is parsed instead.
    """
    is_truncated = len(text) >= _READ_CHARACTERS
    if large_value_in(text):
        # A placeholder is a JSON object whose last field is ``"preview":`` with the start of the value. Cut off what
        # closes the placeholder and a final string.
        _, _, preview = text.partition('"preview":')
        text = preview.rstrip("}]").removesuffix('"')
        is_truncated = True
    if is_truncated:
        text = _without_last_token(text)
    try:
        return from_json(text, allow_partial="trailing-strings")
    except ValueError:
        return None
