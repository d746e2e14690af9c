"""Handles Ctrl-C, which a terminal also sends to the subprocesses of steps."""

from __future__ import annotations

from osprotocol._runtime.core.attempt import Attempt

_is_interrupted = False


def note_interruption(is_interrupted: bool = True) -> None:
    """Note that this process received Ctrl-C and exits soon; with False, that its user chose to continue."""
    global _is_interrupted
    _is_interrupted = is_interrupted


def is_worker_stopping(attempt: Attempt) -> bool:
    """Return whether the worker is stopping, so that a step may have failed only for that reason."""
    return _is_interrupted or not attempt.worker.accepts
