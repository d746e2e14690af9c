"""Matches requests against the words that a person searches for. Pure."""

from collections.abc import Iterator
from typing import Any

from osprotocol._lifecycle.eligibility import identity
from osprotocol._text.facts import facts_in
from osprotocol._text.numbers import DecimalMark
from osprotocol.protocol.request import Request


def has_words(request: Request, text: str, mark: DecimalMark) -> bool:
    """Return whether `text` is empty, is the id of the request or its run, or has only words that the request has.

    The prompt, workflow name, starters and payload are searched. Redact the request for the reader first, or a search
    would reveal its secrets. `mark` is the reader's decimal mark, so that amounts also match as they are shown.
    """
    if not text or text in (request.id, request.run_id):
        return True
    facts = [fact_text for _, fact_text in facts_in(request.payload, request.prompt, mark)]
    # `identity` normalizes text as for comparing people's names, so the search ignores case.
    searchable_text = identity(
        " ".join((request.prompt, request.workflow, *request.started_by, *facts, *_texts(request.payload)))
    )
    return all(word in searchable_text for word in identity(text).split())


def _texts(value: Any) -> Iterator[str]:
    """Yield each scalar in a JSON value as text, except None."""
    if isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _texts(part)
    elif value is not None:
        yield str(value)
