"""What to do when PostgreSQL refuses a connection."""

from collections.abc import Iterator

import psycopg
import pytest

from osprotocol._postgres.connections.connection import _describe_connect_error
from tests.certificates import server_context
from tests.postgres.conftest import BINARIES
from tests.postgres.server import Server, free_port
from tests.postgres.stores import refusal, sql


@pytest.mark.parametrize(
    "reason",
    [
        "sorry, too many clients already",
        "remaining connection slots are reserved for non-replication superuser connections",
        "remaining connection slots are reserved for roles with the SUPERUSER attribute",
    ],
)
def test_a_full_server_needs_more_connections(reason: str) -> None:
    assert "raise max_connections" in _describe_connect_error(
        psycopg.OperationalError(f"connection failed: FATAL:  {reason}")
    )


def after_tries(*reasons: str) -> str:
    lines = [f'connection to server at "db", port 5432 failed: FATAL:  {reason}' for reason in reasons]
    return _describe_connect_error(psycopg.OperationalError("\n".join(lines)))


def test_a_rejected_token_is_named_although_the_try_without_tls_came_last() -> None:
    line = after_tries('PAM authentication failed for user "app"', 'pg_hba.conf rejects connection for user "app"')
    assert line == 'cannot connect (PAM authentication failed for user "app"); check the user and its credentials'


def test_no_reason_in_another_language_is_dropped() -> None:
    line = after_tries("Passwort-Authentifizierung fehlgeschlagen", "kein pg_hba.conf-Eintrag")
    assert "Passwort-Authentifizierung fehlgeschlagen" in line


@pytest.fixture(scope="module")
def tls_port(server: Server, tmp_path_factory: pytest.TempPathFactory) -> Iterator[int]:
    """The port of a server that requires TLS, as Amazon RDS does. `server` skips the test if there is none."""
    with psycopg.connect(server.url) as connection:
        has_tls = connection.execute("SHOW ssl_library").fetchone() != ("",)
    if not has_tls:
        pytest.skip("this PostgreSQL was built without TLS")
    certificate = tmp_path_factory.mktemp("tls") / "server.pem"
    server_context(certificate)
    with Server(BINARIES) as own:
        sql(own, "CREATE ROLE app LOGIN PASSWORD 'right'")
        own.require_tls(certificate)
        yield own.port


@pytest.mark.postgres
@pytest.mark.parametrize("sslmode", ["allow", "prefer", "require"])
def test_a_wrong_password_is_named_on_a_server_that_requires_tls(tls_port: int, sslmode: str) -> None:
    line = refusal(f"postgresql://app:wrong@127.0.0.1:{tls_port}/postgres?sslmode={sslmode}")
    assert '(password authentication failed for user "app"); check the password' in line


@pytest.mark.postgres
def test_a_wrong_password_is_named_although_the_last_host_is_down(tls_port: int) -> None:
    line = refusal(f"postgresql://app:wrong@127.0.0.1:{tls_port},127.0.0.1:{free_port()}/postgres")
    assert '(password authentication failed for user "app"); check the password' in line


@pytest.mark.postgres
def test_a_missing_password_is_named_on_a_server_that_requires_tls(tls_port: int) -> None:
    assert "no password supplied); check the password" in refusal(f"postgresql://app@127.0.0.1:{tls_port}/postgres")


@pytest.mark.postgres
def test_a_url_that_turns_tls_off_is_told_so(tls_port: int) -> None:
    line = refusal(f"postgresql://app:right@127.0.0.1:{tls_port}/postgres?sslmode=disable")
    assert "no encryption); check the user and sslmode" in line
