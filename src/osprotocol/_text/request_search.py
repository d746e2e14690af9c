"""Whether a request has the words that a person searches for. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from osprotocol._lifecycle.eligibility import identity
from osprotocol._text.facts import facts_in
from osprotocol._text.numbers import Mark
from osprotocol.protocol.request import Request


def has_words(request: Request, text: str, mark: Mark) -> bool:
    """Return whether each word is in a request, which must be redacted for the reader. `mark` is their decimal mark."""
    if not text or text in (request.id, request.run_id):
        return True
    facts = [shown for _, shown in facts_in(request.payload, request.prompt, mark)]
    said = identity(" ".join((request.prompt, request.workflow, *request.started_by, *facts, *_texts(request.payload))))
    return all(word in said for word in identity(text).split())


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, dict | list):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _texts(part)
    elif value is not None:
        yield str(value)
