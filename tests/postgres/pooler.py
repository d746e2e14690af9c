"""`Pooler`: PgBouncer in transaction mode in front of a server."""

import os
import shutil
import signal
import subprocess
import tempfile
import threading
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.postgres.server import free_port, wait_for_port

PGBOUNCER = shutil.which("pgbouncer", path=f"{os.environ.get('PATH', '')}:/usr/sbin")

_SETTINGS = """\
[databases]
postgres = host=127.0.0.1 port={server} user={role}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_type = any
pool_mode = transaction
default_pool_size = 4
server_login_retry = 1
"""


class Pooler:
    """Each transaction is on any of four connections; nothing that a session sets lasts.

    Args:
        server: port of the server on this machine.
        role: as which it connects to the server.
    """

    def __init__(self, server: int, role: str = "osp") -> None:
        self._role = role
        self._starting = threading.Lock()
        self.port = free_port()
        self._folder = Path(tempfile.mkdtemp(prefix="osp-pooler-"))
        self._folder.chmod(0o755)
        self._settings = self._folder / "pgbouncer.ini"
        self._write(server)
        self._process: subprocess.Popen[bytes] | None = None

    def _write(self, server: int) -> None:
        new = self._settings.with_suffix(f".{threading.get_ident()}")  # it may be read at any moment
        new.write_text(_SETTINGS.format(server=server, port=self.port, role=self._role), encoding="utf-8")
        new.replace(self._settings)

    @property
    def url(self) -> str:
        """Of the database behind it."""
        return f"postgresql://osp@127.0.0.1:{self.port}/postgres"

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, at: TracebackType | None) -> None:
        self.close()

    def start(self) -> None:
        """Start it, and wait until it answers."""
        assert PGBOUNCER is not None, "it is not installed"
        user = "postgres" if os.geteuid() == 0 else None  # it refuses to run as root
        with self._starting:
            self._process = subprocess.Popen([PGBOUNCER, "-q", self._settings], user=user, stderr=subprocess.DEVNULL)
            wait_for_port(self.port)

    def kill(self) -> None:
        """Cut all connections through it."""
        if self._process is not None:
            self._process.kill()
            self._process.wait()

    def close(self) -> None:
        """End it for good."""
        self.kill()
        shutil.rmtree(self._folder)

    def lead_to(self, server: int) -> None:
        """Send everybody to another server from now on."""
        self._write(server)
        with self._starting:  # the signal would end it before it has set its handler
            if self._process is not None:
                self._process.send_signal(signal.SIGHUP)
