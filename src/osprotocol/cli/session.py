"""What every command knows: which database, and whether it talks JSON."""

from __future__ import annotations

import os
import sys
from collections.abc import AsyncIterator, Callable, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.env_file import unread_url_advice
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.platform import check_sqlite, raise_descriptor_limit, system
from osprotocol._foundation.urls import address_in_environment, is_postgres, is_server, path_of, without_line_end
from osprotocol.cli.exits import CommandError, ExitCode
from osprotocol.cli.output import clean, is_terminal, to_json, write, write_table
from osprotocol.client import Client
from osprotocol.connect import connect_hooked, shown_url

if TYPE_CHECKING:
    from osprotocol._engine.engine import EmbeddedEngine
    from osprotocol._services.services import Services

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Session:
    """The settings that all commands share.

    Attributes:
        url: from ``--db`` or ``--url``; None leaves it to `connect` (``OSP_URL``, else the nearest ``.osp/runs.db``).
        json: whether to print the wire form.
        env_files: from ``--env-file``. Their variables are already in the environment.
    """

    url: str | None = field(default=None, repr=False)
    json: bool = False
    env_files: tuple[str, ...] = ()

    @property
    def address(self) -> str | None:
        """The URL that was given on the command line or in ``OSP_URL``."""
        return without_line_end(self.url or "") or address_in_environment()

    @property
    def shown(self) -> str:
        """That URL without its password; empty if there is none."""
        return shown_url(self.address) if self.address else ""

    @property
    def location(self) -> str:
        """The absolute path of the file, or the URL without its password."""
        return clean(self.database() or self.shown)

    @property
    def command_prefix(self) -> str:
        """The beginning of a command that reaches the same database, for hints: ``osp``, with the options it needs."""
        words = ["osp"]
        readable_again = [path for path in self.env_files if _is_ordinary_file(path)]
        for path in readable_again:
            words += ["--env-file", system.quote(path)]
        may_lose_address = len(readable_again) < len(self.env_files)
        if self.url or (may_lose_address and self.address):
            words += ["--db", system.quote(self.shown)]
        return " ".join(words)

    @property
    def is_remote(self) -> bool:
        """Whether the address is a server's: its workers execute the runs, and this process only asks."""
        return is_server(self.address or "")

    @property
    def is_shared(self) -> bool:
        """Whether the address is a PostgreSQL database's, which several machines share."""
        return is_postgres(self.address or "")

    @property
    def interactive(self) -> bool:
        """Whether there is a person to ask: a terminal to read from and one to write to, and no ``--json``."""
        return not self.json and is_terminal(sys.stdin) and is_terminal(sys.stderr)

    def database(self) -> Path | None:
        """The database file, whether it exists or not; None when the address is not a file."""
        from osprotocol._sqlite.database import find_database

        address = self.address
        if address is None:
            return find_database(Path.cwd())
        if self.is_remote or self.is_shared or "\x00" in address:
            return None
        check_sqlite()
        return Path(path_of(address)).absolute()

    def no_database(self, path: Path, advice: str) -> CommandError:
        """Return the error for a database file that does not exist. A ``.env`` that names another replaces `advice`."""
        if not self.url:
            advice = unread_url_advice(Path.cwd(), path) or advice
        return CommandError(f"no database at {path}; {advice}", "no-database", ExitCode.NOT_FOUND)

    @asynccontextmanager
    async def connect(self, *, worker: bool = False, create: bool = False, **settings: Any) -> AsyncIterator[Client]:
        """A client for one command.

        Args:
            worker: whether this process also works on runs.
            create: whether a database is made where there is none; only commands that start runs do.
            **settings: go to `connect_hooked`.
        """
        path = None if create else self.database()
        if path is not None and not path.exists():
            raise self.no_database(path, "'osp run' creates one, or choose another one with --db")
        if worker and process_exit.is_ours:
            raise_descriptor_limit()
        async with connect_hooked(self.url, worker=worker, **settings) as client:
            engine_of(client).notices.command = self.command_prefix
            yield client

    @asynccontextmanager
    async def services(
        self, *, create: bool = False, alternative: str | None = "the server's settings page"
    ) -> AsyncIterator[Services]:
        """Open the services of the database for one command.

        Args:
            create: as in `connect`.
            alternative: what the error suggests besides ``--db``, if the address is a server's.
        """
        if self.is_remote:
            advice = "use --db on the server's machine" + ("" if alternative is None else f", or {alternative}")
            raise CommandError(f"{self.shown!r} is a server, but this command needs its database; {advice}")
        async with self.connect(create=create) as client:
            yield services_of(client)

    def write(self, value: Any, text: object) -> None:
        """Write a result: the value as JSON if that is wanted, else the text."""
        write(to_json(value) if self.json else clean(text))

    def write_list(
        self, items: Sequence[T], titles: Sequence[str], row: Callable[[T], Sequence[object]], nothing: str
    ) -> None:
        """Write a list: each item as a line of JSON, or as the row of a table.

        Args:
            items: what is listed.
            titles: of the columns.
            row: gives the cells of an item.
            nothing: said in a terminal when there are no items.
        """
        if self.json:
            for item in items:
                write(to_json(item))
        else:
            write_table(titles, [row(item) for item in items], nothing)


def _is_ordinary_file(path: str) -> bool:
    """Return whether another process can read the same file there, unlike a pipe or a descriptor of this one."""
    return os.path.isfile(path) and not path.startswith(("/dev/fd/", "/dev/stdin", "/proc/self/"))


def embedded_engine_of(client: Client) -> EmbeddedEngine:
    """Return the engine of a client that is connected to a database, not to a server."""
    from osprotocol._engine.engine import EmbeddedEngine

    engine = engine_of(client)
    assert isinstance(engine, EmbeddedEngine), "the command must reject the address of a server first"
    return engine


def services_of(client: Client) -> Services:
    """Return the services of the database that a client is connected to."""
    from osprotocol._services.services import Services

    return Services(embedded_engine_of(client).database)
