"""`ForkGuard`: keeps a forked child from using the database connections of its parent.

A child inherits the parent's sockets and file descriptors, and using or closing them would break the parent's
connections. So each store creates a guard, and checks it before it touches a connection.
"""

from osprotocol._foundation.platform import after_any_fork, check_for_fork
from osprotocol.errors import ForkedProcessError

_forks = 0
"""How many forks lie between the process that imported this module and the current one."""


def _count_fork() -> None:
    global _forks
    _forks += 1


# The hook runs in the child.
after_any_fork(_count_fork)
"""Counting forks saves each check a system call for the process id."""


class ForkGuard:
    """Detects whether the current process is the one that created this object."""

    def __init__(self) -> None:
        # A fork from C code skips Python's hooks, so count any such fork first.
        check_for_fork()
        self._forks = _forks

    @property
    def is_same_process(self) -> bool:
        """Whether the current process is the one that created the guard."""
        return self._forks == _forks

    def check(self) -> None:
        """Check that the current process is the one that created the guard.

        Raises:
            ForkedProcessError: the current process is a forked child of that one.
        """
        if self._forks != _forks:
            raise ForkedProcessError()
