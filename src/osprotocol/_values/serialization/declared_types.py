"""Codecs for the types that workflow code names in its calls. A replay makes each of these calls again."""

from __future__ import annotations

from copy import copy
from functools import lru_cache
from typing import Any

from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import WorkflowDefinitionError


def codec_of(annotation: Any, what: str) -> Codec[Any]:
    """A prepared codec. All of one type share its validators and JSON Schemas, whatever they call the value.

    Raises:
        WorkflowDefinitionError: its values cannot be stored.
    """
    try:
        # Equal types can differ in their order, as unions and literals do, which a text shows.
        codec = copy(_prepared(annotation, repr(annotation)))
    except (TypeError, WorkflowDefinitionError):  # it is not hashable, or the error has to name the value
        codec = Codec(annotation, what)
        codec.prepare()
    codec.what = what
    return codec


@lru_cache(maxsize=256, typed=True)
def _prepared(annotation: Any, text: str) -> Codec[Any]:
    codec: Codec[Any] = Codec(annotation, text)
    codec.prepare()
    return codec
