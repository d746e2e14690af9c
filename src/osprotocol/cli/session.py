"""`Session`: the options that all commands share, and the connection and output that depend on them.

`registry.py` builds a session from ``--db``, ``--env-file`` and ``--json``, and passes it to each command as the first
argument. The session's *address* is a SQLite file, a PostgreSQL URL, or the URL of an osprotocol server.
"""

import os
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.env_file import unread_url_advice
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.platform import check_sqlite, raise_descriptor_limit, system
from osprotocol._foundation.urls import address_in_environment, is_postgres, is_server, path_of, without_line_end
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import clean, is_terminal, to_json, write, write_table
from osprotocol.client import Client
from osprotocol.connect import connect_hooked, shown_url
lazy from osprotocol._engine.engine import EmbeddedEngine
lazy from osprotocol._services.services import Services
lazy from osprotocol._sqlite.database import find_database
lazy from osprotocol.cli.log_output import keep_log_handler


@dataclass(frozen=True, slots=True)
class Session:
    """The settings that all commands share.

    Attributes:
        url: the value of ``--db`` or ``--url``. With None, `connect` uses ``OSP_URL``, or else the nearest
            ``.osp/runs.db``.
        json: whether to print JSON instead of text.
        env_files: the values of ``--env-file``. Their variables are already in the environment.
    """

    url: str | None = field(default=None, repr=False)
    json: bool = False
    env_files: tuple[str, ...] = ()

    @property
    def address(self) -> str | None:
        """The path or URL from the command line or ``OSP_URL``; None if neither has one."""
        return without_line_end(self.url or "") or address_in_environment()

    @property
    def redacted_address(self) -> str:
        """The address without its password; empty if there is no address."""
        return shown_url(self.address) if self.address else ""

    @property
    def location(self) -> str:
        """The absolute path of the file, or the URL without its password."""
        return clean(self.database() or self.redacted_address)

    @property
    def command_prefix(self) -> str:
        """The start of a suggested command: ``osp``, with the options that lead to the same database."""
        words = ["osp"]
        readable_again = [path for path in self.env_files if _is_ordinary_file(path)]
        for path in readable_again:
            words += ["--env-file", system.quote(path)]
        # The address may have come from an env file that cannot be read again, such as a pipe.
        may_lose_address = len(readable_again) < len(self.env_files)
        if self.url or (may_lose_address and self.address):
            words += ["--db", system.quote(self.redacted_address)]
        return " ".join(words)

    @property
    def is_remote(self) -> bool:
        """Whether the address is a server's. Its workers then execute the runs, and this process is a client."""
        return is_server(self.address or "")

    @property
    def is_postgres(self) -> bool:
        """Whether the address is a PostgreSQL database, which several machines can share."""
        return is_postgres(self.address or "")

    @property
    def interactive(self) -> bool:
        """Whether the user can be prompted: standard input and standard error are terminals, and ``--json`` is off."""
        return not self.json and is_terminal(sys.stdin) and is_terminal(sys.stderr)

    def database(self) -> Path | None:
        """Return the path of the SQLite file, whether or not it exists; None if the address is not a file."""
        address = self.address
        if address is None:
            return find_database(Path.cwd())
        if self.is_remote or self.is_postgres or "\x00" in address:
            return None
        check_sqlite()
        return Path(path_of(address)).absolute()

    def no_database_error(self, path: Path, advice: str) -> CommandError:
        """Return the error for a database file that does not exist.

        If a ``.env`` file that was not loaded names another database, the error says so instead of giving `advice`.
        """
        if not self.url:
            advice = unread_url_advice(Path.cwd(), path) or advice
        return CommandError(f"no database at {path}; {advice}", "no-database", ExitCode.NOT_FOUND)

    @asynccontextmanager
    async def connect(self, *, worker: bool = False, create: bool = False, **settings: Any) -> AsyncIterator[Client]:
        """Open a client for the duration of one command.

        Args:
            worker: whether this process also executes runs.
            create: whether to create a missing database file. Otherwise a missing file is a `CommandError`.
            **settings: passed on to `connect_hooked`.
        """
        path = None if create else self.database()
        if path is not None and not path.exists():
            raise self.no_database_error(path, "'osp run' creates one, or choose another one with --db")
        # Change the limit on open files only if `osp` is the program of this process, and not called from another.
        if worker and process_exit.is_ours:
            raise_descriptor_limit()
        async with connect_hooked(self.url, worker=worker, **settings) as client:
            # Commands that the engine suggests in its messages must reach the same database.
            engine_of(client).notices.command = self.command_prefix
            if worker:
                keep_log_handler()  # The lifespans have run.
            yield client

    @asynccontextmanager
    async def services(
        self, *, create: bool = False, alternative: str | None = "the server's settings page"
    ) -> AsyncIterator[Services]:
        """Open the database's services, such as accounts and webhooks, for one command.

        Args:
            create: as in `connect`.
            alternative: what the error for a server's address suggests besides ``--db``; None for nothing else.

        Raises:
            CommandError: the address is a server's, and not a database.
        """
        if self.is_remote:
            advice = "use --db on the server's machine" + ("" if alternative is None else f", or {alternative}")
            raise CommandError(f"{self.redacted_address!r} is a server, but this command needs its database; {advice}")
        async with self.connect(create=create) as client:
            yield services_of(client)

    def write(self, value: Any, text: object) -> None:
        """Print a result: `value` as JSON with ``--json``, and otherwise `text`."""
        write(to_json(value) if self.json else clean(text))

    def write_list[T](
        self, items: Sequence[T], titles: Sequence[str], row: Callable[[T], Sequence[object]], empty_message: str
    ) -> None:
        """Print each item as a line of JSON with ``--json``, and otherwise as a row of a table.

        Args:
            items: the items to list.
            titles: the column titles.
            row: returns the cells of an item.
            empty_message: shown in a terminal when there are no items.
        """
        if self.json:
            for item in items:
                write(to_json(item))
        else:
            write_table(titles, [row(item) for item in items], empty_message)


def _is_ordinary_file(path: str) -> bool:
    """Return whether another process can read the same file, unlike a pipe or a descriptor of this process."""
    return os.path.isfile(path) and not path.startswith(("/dev/fd/", "/dev/stdin", "/proc/self/"))


def embedded_engine_of(client: Client) -> EmbeddedEngine:
    """Return the engine of a client that is connected to a database, not to a server."""
    engine = engine_of(client)
    assert isinstance(engine, EmbeddedEngine), "the command must reject the address of a server first"
    return engine


def services_of(client: Client) -> Services:
    """Return the services of the database that a client is connected to."""
    return Services(embedded_engine_of(client).database)
