"""What a worker and its step process tell each other, over sockets that only these two have."""

from __future__ import annotations

import os
import pickle
import struct
from collections.abc import Callable
from typing import Any, NamedTuple, TypeAlias

from osprotocol._client.current import Target
from osprotocol._runtime.processes.django_setup import DjangoSetup

_LENGTH = struct.Struct("!Q")
_READ_BYTES = 262_144

Event: TypeAlias = tuple[Any, ...]
"""From a step process: what happened, the number of the call or None, and the details. The kinds:

``began``, ``returned`` and ``raised`` for the function, ``record`` for `logging`, and ``log``, ``progress``, ``spend``,
``checkpoint``, ``part``, ``wait`` and ``callback_url`` for `current_step()`. Only the last one gets an answer.
"""


class Module(NamedTuple):
    """Where the worker has a module from.

    Attributes:
        import_name: differs from its name in `sys.modules` for ``python -m``; None for a script.
    """

    import_name: str | None
    file: str


class Environment(NamedTuple):
    """What a step process takes over from its worker before each call.

    Attributes:
        directory: the working directory; None if it was deleted.
        log_levels: of the loggers that have one.
        log_disabled: the level of `logging.disable`.
        own_logging: the lowest level that runs store, and the packages of the application.
        logs_warnings: as after `logging.captureWarnings`.
    """

    directory: str | None
    variables: dict[str, str]
    path: list[str]
    argv: list[str]
    log_levels: dict[str, int]
    log_disabled: int
    own_logging: tuple[int, set[str]]
    logs_warnings: bool
    django: DjangoSetup | None


class Request(NamedTuple):
    """One try of a step. It holds nothing of the user's but `payload`, so reading it cannot fail.

    Attributes:
        payload: the function, its codec, its arguments and the hooks, from `dump_call`.
        modules: those that the payload names.
        starters: those of the step's run.
        span: the context of the step's span and the attributes for its children, if the worker traces.
        target: the worker's database.
        checkpoint: the JSON of the step's checkpoint, if it has one.
        checkpoint_conflict: why the options of the step rule one out, if they do.
        exits_after_saves: see `RunningStep`.
        only_loads: the process imports what the payload names, and does not call the function.
    """

    number: int
    name: str
    attempt: int
    idempotency_key: str
    payload: bytes
    modules: dict[str, Module]
    environment: Environment
    starters: tuple[str, ...]
    span: tuple[str | None, dict[str, Any]] | None
    run_id: str
    labels: str
    target: Target | None
    only_loads: bool = False
    checkpoint: str | None = None
    checkpoint_conflict: str | None = None
    exits_after_saves: int | None = None


def frame(message: object) -> bytes:
    """A message as it is sent."""
    data = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
    return _LENGTH.pack(len(data)) + data


def write(descriptor: int, data: bytes) -> None:
    """Send all of a frame."""
    rest = memoryview(data)
    while rest:
        rest = rest[os.write(descriptor, rest) :]


class Reader:
    """Reads messages from a blocking socket.

    Args:
        descriptor: of the socket.
        wait: is called before each read, and returns False if nothing more will come.
    """

    def __init__(self, descriptor: int, wait: Callable[[], bool] = lambda: True) -> None:
        self._descriptor = descriptor
        self._wait = wait
        self._buffer = bytearray()

    def read(self) -> Any:
        """The next message.

        Raises:
            EOFError: the other process has ended, or closed the socket.
        """
        [length] = _LENGTH.unpack(self._take(_LENGTH.size))
        return pickle.loads(self._take(length))  # noqa: S301 - from our own process

    def _take(self, size: int) -> bytearray:
        while len(self._buffer) < size:
            try:
                data = os.read(self._descriptor, _READ_BYTES) if self._wait() else b""
            except ConnectionError:
                data = b""
            if not data:
                raise EOFError
            self._buffer += data
        taken = self._buffer[:size]
        del self._buffer[:size]
        return taken
