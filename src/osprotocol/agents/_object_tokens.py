"""Gives a live object a random token that identifies it for as long as it exists.

A step can record the token of a checkpointer, store or session. If a replay finds another token, the object has been
replaced, for example after a restart, and may have lost its contents.
"""

from weakref import finalize

from osprotocol._foundation.ids import random_uuid

_token_by_id: dict[int, str] = {}
"""The tokens by `id`, since the objects need not be hashable. An entry is removed when its object is collected."""


def token_of(instance: object) -> str:
    """Return an object's token, creating it on first use. The object must support weak references."""
    if id(instance) not in _token_by_id:
        _token_by_id[id(instance)] = random_uuid()
        finalize(instance, _token_by_id.pop, id(instance))
    return _token_by_id[id(instance)]
