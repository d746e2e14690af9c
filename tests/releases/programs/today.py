"""What the finishes of scenarios need to know about the code that they test. No release records this module."""

import osprotocol

FAULTS = {
    "a changed client repeats a call",
    "a template string is opaque",
    "a retry continues behind a cleanup unasked",
    "a retry repeats an at_most_once step unasked",
    "a saga retries a terminal failure",
    "a retry restarts a sleep",
    "a deploy skips a message",
    "a key returns another tenant's run",
}
"""Wrong outcomes that scenarios still accept. Move an entry down when you mend its fault."""
if osprotocol.__version__.startswith("0.6."):  # which finishes its own runs in a test
    FAULTS |= {"a denial pays", "a timeout skips finally"}


def answer_to(request, is_same_call):
    """Return the answer of an operator who wants the run to go on from where it is, or None to leave it stopped.

    Add the reason of each new kind of attention request that such an operator would answer.

    Args:
        request: the attention request.
        is_same_call: whether the call that is about to run is one whose result or checkpoint is stored.
    """
    answer_by_reason = {"uncertain": "accept" if is_same_call else "retry", "interrupted": "retry"}
    return answer_by_reason.get(request.payload["reason"])
