"""`Proxy`: a way to a server that can be cut at the worst moment."""

import contextlib
import socket
import threading
from types import TracebackType
from typing import Self

_BYTES = 65_536


class Proxy:
    """Passes everything on between clients and a server, until it is told to cut.

    Args:
        port: of the server on this machine.
    """

    def __init__(self, port: int) -> None:
        self._server = port
        self._listening = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listening.getsockname()[1]
        self._cuts, self._passing = "", 0
        self.has_cut = False
        self.flowing = threading.Event()  # clear it, and all connections hang
        self.flowing.set()
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self._listening.close()

    def lose_next(self, what: str, passing: int = 0) -> None:
        """Cut the connection on which the next ``question`` comes, before the server has it, or the next ``answer``.

        So many are passed on before.
        """
        self._cuts, self._passing = what, passing

    def _accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client, _ = self._listening.accept()
                server = socket.create_connection(("127.0.0.1", self._server))
                for source, target, what in ((client, server, "question"), (server, client, "answer")):
                    threading.Thread(target=self._pass_on, args=(source, target, what), daemon=True).start()

    def _pass_on(self, source: socket.socket, target: socket.socket, what: str) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(_BYTES):
                self.flowing.wait()
                if self._cuts == what:
                    self._passing -= 1
                    if self._passing < 0:
                        self._cuts, self.has_cut = "", True
                        break
                target.sendall(data)
        for one in (source, target):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
            one.close()
