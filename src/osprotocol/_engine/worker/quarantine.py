"""`Quarantine`: stops the runs whose row or journal is damaged, so that a worker can continue with the others.

A damaged run that stayed ready would be found by every search, and fail every claim. So `Claimer` and `Worker` pass
such a run to `Quarantine.hold`:

1. The run gets an attention request, which holds it until a person cancels it or restores a backup.
2. A graceful cancel closes that request, and makes the run ready for its cleanup.
3. The claim fails again, and `hold` is called again. It sees the cancelled request, and ends the run without a cleanup.

A run that was already cancelling when its damage was found gets the request too.
"""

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
        """Hold a damaged run with an attention request, or end the run if a person has cancelled it since.

        If even that fails, the changes that this call has made in the transaction are dropped, and all later searches
        skip the run. The caller has nothing to keep or drop.
        """
        try:
            _open_attention(transaction, key, problem)
        except (OSProtocolError, ValueError, KeyError, TypeError) as error:
            transaction.drop_staged()
            if key not in self.unusable_keys:
                self.unusable_keys.add(key)
                logging.getLogger("osprotocol").error("cannot execute the run in row %d: %s (%s)", key, problem, error)


def _open_attention(transaction: Transaction, run_key: int, problem: str) -> None:
    """Open the attention request for a damaged run, or end the run if a person has answered it with a cancel."""
    prompt = (
        f"The journal of this run is damaged ({problem}), so the run was stopped, and no cleanup can run. "
        f"Cancel it, or restore a backup."
    )
    # Stored requests are recognized below by this exact payload, so it must stay the same.
    payload = encode({"reason": "damaged"})
    state = transaction.state(run_key)
    # `state.cancel` is ``none``, ``asked`` (``before_cancel`` may veto) or ``cancelling``. That callback cannot be
    # called for this run. `following` bypasses it, so the cancel goes ahead and closes the open requests. `state` is
    # not refreshed, which does no harm: the next test only needs to know that there is a cancel.
    if state.cancel == "asked":
        transaction.apply(run_key, c.Cancel(state.cancel_by or "", state.cancel_reason, graceful=True, following=True))
    requests = [] if state.cancel == "none" else transaction.requests(run_key)
    # A cancel has closed the earlier request about the damage. No cleanup can run, so the run ends at once.
    if any(request.payload == payload and request.status == "cancelled" for request in requests):
        # The text is the actor of this cancel. The run keeps the actor of the earlier one.
        transaction.apply(run_key, c.Cancel("damaged journal", graceful=False))
        transaction.keep_staged()
        return
    transaction.apply(
        run_key,
        # The first None is the epoch: no attempt asks. The second is the position: the request holds the whole run.
        c.OpenRequest(
            None, transaction.next_request_key(), "attention", None, prompt, payload, digest(prompt.encode())
        ),
    )
    transaction.keep_staged()
