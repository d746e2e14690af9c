"""A contender of the folders `tasks` and `queues`, and the empty store that it gets."""

import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import NamedTuple

from suite import environments, relay, servers
from suite.part import Plan
from suite.places import SOURCE
from suite.turns import Program
from tests.releases.catalog import is_in_history, shared_checkout


class Setup(NamedTuple):
    """What is run as ``python -m MODULE SUBJECT URL SCALE FOLDER [ARGUMENT...]``.

    Attributes:
        server: None for a SQLite file.
        delay_ms: What a relay adds to each round trip to the server.
        result_server: A second server, whose URL is the last argument.
        release: The git revision of osprotocol, if not this checkout.
        polls: See `Program`.
    """

    module: str
    subject: str
    server: str | None = None
    delay_ms: int = 0
    environment: str = environments.OUR_ENVIRONMENT
    arguments: tuple[str, ...] = ()
    result_server: str | None = None
    release: str | None = None
    polls: bool = False

    def obstacle(self) -> str | None:
        """Why it cannot be measured on this machine."""
        for server in (self.server, self.result_server):
            if server and not servers.is_installed(server):
                return f"`{server}` is not installed"
        if self.release and not is_in_history(self.release):
            return f"git does not have {self.release}"
        return None

    @contextmanager
    def program(self, plan: Plan, stores: servers.Servers) -> Iterator[Program]:
        """Its command, with stores that last as long as the context."""
        python = environments.ensure(self.environment)
        source = shared_checkout(self.release) / "src" if self.release else SOURCE
        environments.compile_once(source)
        with tempfile.TemporaryDirectory(dir=plan.folder, ignore_cleanup_errors=True) as folder, ExitStack() as stack:
            url = self._url(stack, stores, self.server) if self.server else f"{folder}/runs.db"
            command = [python, "-m", self.module, self.subject, url, plan.scale, folder, *self.arguments]
            if self.result_server:
                command.append(self._url(stack, stores, self.result_server))
            yield Program(command, self.polls, source)

    def _url(self, stack: ExitStack, stores: servers.Servers, server: str) -> str:
        address = stack.enter_context(stores.empty(server))
        port = stack.enter_context(relay.Relay(address.port, self.delay_ms)).port if self.delay_ms else address.port
        return address.template.format(port)


def left_out(setup_by_title: dict[str, Setup]) -> list[str]:
    """A remark for each that cannot be measured on this machine."""
    obstacles = {title: setup.obstacle() for title, setup in setup_by_title.items()}
    return [f"Left out: {title}, because {obstacle}." for title, obstacle in obstacles.items() if obstacle]
