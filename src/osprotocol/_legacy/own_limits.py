"""0.1 did not store whether a run's limit came with its start. Only the workflow's code can tell."""

from osprotocol._lifecycle.state import RunState


def is_old_run_with_own_limit(state: RunState, declared_queue: str | None) -> bool:
    """Guess whether a run without `RunState.limit_source` got its limit from its start.

    That is assumed if the run is in another queue than `declared_queue`, which its workflow's limit gives it.
    """
    if state.limit_source is not None or state.line is None or state.line == declared_queue:
        return False
    if declared_queue is None:
        return True
    # A name with the same characters in another order is the same queue, whose key has an unsorted set.
    is_respelled = "{" in declared_queue and sorted(declared_queue) == sorted(state.line)
    return not is_respelled
