"""Early 0.1 stored the input of a run as the bare value of its only argument, or as null for none."""

from collections.abc import Sequence
from typing import Any

from osprotocol._values.json import encode
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import InvalidValueError


def load_bare_input(codec: Codec[dict[str, Any]], names: Sequence[str], data: str | bytes) -> dict[str, Any]:
    """Return the arguments by name. `codec` loads them from an object, and `names` are the workflow's parameters."""
    if not names:
        return {}
    text = data if isinstance(data, str) else data.decode()
    try:
        return codec.load(f"{{{encode(names[0])}:{text}}}")
    except InvalidValueError:
        if text != "null":
            raise
        return codec.load("{}")
