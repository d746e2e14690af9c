"""`Quarantine`: stops the runs whose row or journal is damaged, so that a worker can continue with the others.

A damaged run that stayed ready would be found by every search, and fail every claim. So it gets an attention request,
which holds the run until a person cancels it or restores a backup.
"""

from __future__ import annotations

import logging

from osprotocol._lifecycle import commands as c
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import digest, encode
from osprotocol.errors import OSProtocolError


class Quarantine:
    """Holds the damaged runs that one worker finds.

    Attributes:
        unusable_keys: the keys of runs that are too damaged even to be quarantined. Searches skip them.
    """

    def __init__(self) -> None:
        self.unusable_keys: set[int] = set()

    def hold(self, transaction: Transaction, key: int, problem: str) -> None:
        """Hold a damaged run with an attention request. If even that fails, skip the run in all later searches.

        The changes stay staged in the transaction until `keep_staged`, so that a failure can drop them all.
        """
        try:
            _open_attention(transaction, key, problem)
        except (OSProtocolError, ValueError, KeyError, TypeError) as error:
            transaction.drop_staged()
            if key not in self.unusable_keys:
                self.unusable_keys.add(key)
                logging.getLogger("osprotocol").error("cannot execute the run in row %d: %s (%s)", key, problem, error)


def _open_attention(transaction: Transaction, key: int, problem: str) -> None:
    """Open the attention request for a damaged run, or end the run if a person has answered it with a cancel."""
    prompt = (
        f"The journal of this run is damaged ({problem}), so the run was stopped, and no cleanup can run. "
        f"Cancel it, or restore a backup."
    )
    payload = encode({"reason": "damaged"})
    state = transaction.state(key)
    if state.cancel == "asked":  # ``before_cancel`` cannot be called for this run, so the cancel goes ahead.
        transaction.apply(key, c.Cancel(state.cancel_by or "", state.cancel_reason, graceful=True, following=True))
    requests = [] if state.cancel == "none" else transaction.requests(key)
    # A cancel has closed the earlier request about the damage. No cleanup can run, so the run ends at once.
    if any(request.payload == payload and request.status == "cancelled" for request in requests):
        transaction.apply(key, c.Cancel("damaged journal", graceful=False))
        transaction.keep_staged()
        return
    transaction.apply(
        key,
        c.OpenRequest(
            None, transaction.next_request_key(), "attention", None, prompt, payload, digest(prompt.encode())
        ),
    )
    transaction.keep_staged()
