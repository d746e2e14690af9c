"""Random tokens for live objects, which may outlast a pass and need not be hashable."""

from weakref import finalize

from osprotocol._foundation.ids import random_uuid

_token_by_id: dict[int, str] = {}


def token_of(holder: object) -> str:
    """Tells a checkpointer, store or session from the one that takes its place on replay, and that may be empty."""
    if id(holder) not in _token_by_id:
        _token_by_id[id(holder)] = random_uuid()
        finalize(holder, _token_by_id.pop, id(holder))
    return _token_by_id[id(holder)]
