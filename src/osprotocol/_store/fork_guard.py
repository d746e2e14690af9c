"""`ForkGuard`: keeps a forked child from using the connections of its parent."""

from __future__ import annotations

from osprotocol._foundation.platform import after_any_fork, notice_fork
from osprotocol.errors import ForkedProcessError

_forks = 0


def _forked() -> None:
    global _forks
    _forks += 1


after_any_fork(_forked)
"""Counting forks saves each check a system call for the process id."""


class ForkGuard:
    """Remembers the process that created it."""

    def __init__(self) -> None:
        notice_fork()
        self._forks = _forks

    @property
    def is_here(self) -> bool:
        """Whether this is still that process."""
        return self._forks == _forks

    def check(self) -> None:
        """Check that this is still that process.

        Raises:
            ForkedProcessError: it is a forked child.
        """
        if self._forks != _forks:
            raise ForkedProcessError()
