"""The messages between a worker and its step process, and how they are framed.

The worker sends a `CallRequest` for each try of a step with ``process=True``, or an exception to stop the current one.
The process sends back a `ProcessEvent` for each thing that happens. The worker answers only the kind ``callback_url``.

Each message is a pickle, preceded by its length in eight bytes. Unpickling is safe because only these two processes
have the sockets.
"""

import os
import pickle
import struct
from collections.abc import Callable
from typing import Any, Literal, NamedTuple, TypeAlias

from osprotocol._client.current import Target
from osprotocol._lifecycle.state import Starters
from osprotocol._runtime.processes.django_setup import DjangoSetup

_LENGTH = struct.Struct("!Q")
_READ_BYTES = 262_144

EventKind: TypeAlias = Literal[
    "began", "returned", "raised", "record", "log", "progress", "spend", "checkpoint", "part", "wait", "callback_url"
]


class ProcessEvent(NamedTuple):
    """A message from a step process.

    `child.py` sends the first three kinds, and `reporting.py` the others. `_runtime/core/pools/session.py` handles them
    all, so a new kind needs a case there. Events are never stored, and both processes run the same release. A *packed*
    value is one that `exceptions.py` has prepared, so that it arrives even if pickle rejects it.

    The `details` of each kind are:

    - ``began``: none. The function is about to be called.
    - ``returned``: the serialized result and a list of each `Loss` in it, or none for a request with `only_loads`.
    - ``raised``: a `PackedError`.
    - ``record``: the packed fields of a `logging` record, and the packed dict that was logged or None.
    - ``log``: the packed message and the packed fields of `current_step().log`.
    - ``progress``: the current count, the total and the message.
    - ``spend``: the cost, from `parts_of` in `protocol/budget.py`, and the number of tokens.
    - ``checkpoint``, ``part``: the JSON of a checkpoint or of streamed output.
    - ``wait``: the id of a run, and whether the step is waiting for it.
    - ``callback_url``: the packed name. Only this kind gets an answer, which is ``(url, packed error)``.

    Attributes:
        call_number: the `CallRequest.number` of the call that it concerns; None for a log record from outside a call.
    """

    kind: EventKind
    call_number: int | None
    details: tuple[Any, ...]


class ModuleSource(NamedTuple):
    """Where the worker has loaded a module from.

    Attributes:
        import_name: the name in the module's spec; None for a script. With ``python -m``, it differs from the module's
            name in `sys.modules`.
        file: the path of the module's file.
    """

    import_name: str | None
    file: str


class Environment(NamedTuple):
    """The state that a step process copies from its worker before each call.

    Attributes:
        directory: the working directory; None if it was deleted.
        variables: `os.environ`.
        path: `sys.path`.
        argv: `sys.argv`.
        log_levels: the level of each logger that has one, by name. The root logger's name is empty.
        log_disabled: the level that was passed to `logging.disable`.
        own_logging: the lowest level that the logs of runs store, and the names of the application's packages.
        logs_warnings: whether `logging.captureWarnings` is on.
        django: the worker's Django configuration; None without Django.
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


class CallRequest(NamedTuple):
    """A request to execute one try of a step.

    The user's objects are only in `payload`, which is unpickled separately, so reading a request cannot fail.

    Attributes:
        number: counts the calls of this process from 1. Events use it to refer to their call.
        name: the name of the step.
        attempt: the number of the try, from 1. It is unrelated to the class `Attempt`.
        idempotency_key: the step's idempotency key.
        payload: the function, its codec, its arguments and the hooks, from `dump_call`.
        modules: the modules that the payload refers to, by name.
        environment: the worker's current state.
        starters: who started the step's run.
        span: the context of the step's span and the attributes for its children; None if the worker does not trace.
        run_id: the id of the step's run.
        labels: the labels of the step's run, as JSON.
        target: the worker's database.
        only_loads: whether to only import what the payload refers to, without calling the function.
        checkpoint: the JSON of the step's checkpoint, if it has one.
        checkpoint_conflict: why the step's options rule out a checkpoint, if they do.
        exits_after_saves: the number of checkpoints after which the process exits, so that `testing.verify` can
            simulate a crash.
    """

    number: int
    name: str
    attempt: int
    idempotency_key: str
    payload: bytes
    modules: dict[str, ModuleSource]
    environment: Environment
    starters: Starters
    span: tuple[str | None, dict[str, Any]] | None
    run_id: str
    labels: str
    target: Target | None
    only_loads: bool = False
    checkpoint: str | None = None
    checkpoint_conflict: str | None = None
    exits_after_saves: int | None = None


def frame(message: object) -> bytes:
    """Return a message as it is sent: its length, followed by its pickle."""
    data = pickle.dumps(message, pickle.HIGHEST_PROTOCOL)
    return _LENGTH.pack(len(data)) + data


def write_all(descriptor: int, data: bytes) -> None:
    """Write all of `data` to a blocking socket."""
    rest = memoryview(data)
    while rest:
        rest = rest[os.write(descriptor, rest) :]


class MessageReader:
    """Reads framed messages from a blocking socket.

    Args:
        descriptor: the socket's file descriptor.
        wait: is called before each read from the socket. It returns False if no more data will come, which counts as
            the end of the stream.
    """

    def __init__(self, descriptor: int, wait: Callable[[], bool] = lambda: True) -> None:
        self._descriptor = descriptor
        self._wait = wait
        self._buffer = bytearray()

    def read(self) -> Any:
        """Return the next message.

        Raises:
            EOFError: the other process has ended or closed the socket, or `wait` has returned False.
        """
        [length] = _LENGTH.unpack(self._read_exactly(_LENGTH.size))
        return pickle.loads(self._read_exactly(length))  # noqa: S301 - from our own process

    def _read_exactly(self, size: int) -> bytearray:
        """Return exactly the next `size` bytes. Anything that was read beyond them stays in the buffer."""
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
