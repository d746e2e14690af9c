"""`ForkGuard`: what was opened here must not be used by a forked copy of this process."""

from __future__ import annotations

import os

from osprotocol.errors import ForkedProcessError

_forks = 0


def _forked() -> None:
    global _forks
    _forks += 1


os.register_at_fork(after_in_child=_forked)
"""So that no call has to ask the system whether this is still the process that opened it."""


class ForkGuard:
    """The process in which this is made."""

    def __init__(self) -> None:
        self._forks = _forks

    @property
    def is_here(self) -> bool:
        """Whether this is that process."""
        return self._forks == _forks

    def check(self) -> None:
        """Refuse another one.

        Raises:
            ForkedProcessError: it was forked from the one.
        """
        if self._forks != _forks:
            raise ForkedProcessError()
