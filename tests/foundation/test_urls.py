"""URLs as other libraries spell them, and wrong ones, of whose password nothing is ever shown."""

import logging
import random
import socket
import traceback
from pathlib import Path
from urllib.parse import quote

import pytest
from psycopg.conninfo import conninfo_to_dict
from pydantic import AnyUrl, HttpUrl, PostgresDsn
from sqlalchemy import URL, make_url

from osprotocol._foundation.urls import is_postgres, path_of, text_of
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.queries import Queries
from osprotocol.cli import main
from osprotocol.connect import _warn_of_root, connect, shown_url
from osprotocol.errors import InvalidOptionError, OSProtocolError, StoreError

PIECES = ("Zqx", "Wvk", "Jyf", "Qzj")
SPECIAL = (*"@/#?%:&=+ []\\'\";,ü", "%zz", "%ff", "%00", "%40", "://", "\n", "\udcff")
FORMS = (
    "postgresql://app:{password}@{place}/shop",
    "postgresql+asyncpg://app:{password}@{place}/shop?ssl=require&schema=runs",
    "postgres://me@corp:{password}@{place}/shop?sslmod=x",
    "postgresql://app:{password}@{place}x/shop",
    "postgresql://app:{password}@[::1/shop",
    "postgresql://app@{place}/shop?password={password}",
    "postgresql://app@{place}/shop?sslpassword={password}&schema=Bad",
    "postgresql://app@{place}/shop?passwrd={password}",
    "postgresql://app@{place}/shop&password={password}",
    "postgresql://app@{place}/shop?sslmode=require?password={password}",
    "postgresql://app@{place}/shop?listen=postgresql://app:{password}@{place}/shop",
    "postgresql:///app:{password}@{place}/shop",
    "postgresql:/app:{password}@{place}/shop",
    "postgresql:app:{password}@{place}/shop",
    "postgresql//app:{password}@{place}/shop",
    "postgersql://app:{password}@{place}/shop",
    " 'postgresql://app:{password}@{place}/shop'",
    "jdbc:postgresql://{place}/shop?user=app&password={password}",
    "app:{password}@{place}/shop",
    "sqlite://app:{password}@{place}/shop",
    "sqlite+pysqlcipher://:{password}@/runs.db",
    "host=127.0.0.1 user=app password={password} dbname=shop",
    "Server=127.0.0.1;User Id=app;Password={password};",
    "http://app:{password}@{place}",
    "https://app:{password}@{place}x/",
    "http:/app:{password}@{place}",
    "http://{place}/?password={password}",
)


@pytest.fixture
def place():
    """A port of ours at which nothing listens."""
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{held.getsockname()[1]}"


def password_from(dice):
    return "".join("".join(dice.choices(SPECIAL, k=dice.randrange(3))) + piece for piece in PIECES)


def pieces_in(text):
    return [piece for piece in PIECES if piece.lower() in text.lower()]


def settings_of(url):
    return conninfo_to_dict(parse_address(url).url)


def stays_at(place, url):
    """Whether nothing but our own port is tried for a URL."""
    try:
        found = settings_of(url) if is_postgres(url) else None
    except Exception:  # noqa: BLE001 - it is rejected before any connection
        return True
    return found is None or f"{found.get('host')}:{found.get('port')}" == place


@pytest.mark.slow
def test_no_repr_error_or_traceback_has_a_part_of_a_password(place, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    dice = random.Random(1)
    for form in FORMS * 60:
        url, told = form.format(password=password_from(dice), place=place), []
        try:
            told += [repr(connect(url)), shown_url(url)]
            address = parse_address(url)
            told.append(repr(address))
            if stays_at(place, url):
                Connection(address, Queries(address.schema))
        except OSProtocolError as error:
            told += [repr(error), *traceback.format_exception(error)]
        assert not pieces_in("".join(told)), ascii(url)


def test_no_command_prints_or_logs_a_part_of_a_password(place, tmp_path, monkeypatch, capsys, caplog):
    monkeypatch.chdir(tmp_path)
    caplog.set_level(logging.DEBUG)
    dice = random.Random(2)
    lines = ("list --db URL", "doctor --json --db URL", "migrate --url URL", "user list --db URL", "move x.db URL")
    misplaced = ("list --db x.db --url URL", "list URL", "workflows URL", "move URL x.db", "URL")
    for form in FORMS:
        for line in (*dice.sample(lines, 2), dice.choice(misplaced)):
            url = form.format(password=password_from(dice), place=place)
            if stays_at(place, url):
                with pytest.raises(SystemExit) as ended:
                    main([url if word == "URL" else word for word in line.split()])
                assert ended.value.code
                assert not pieces_in("".join(capsys.readouterr()) + caplog.text), ascii((line, url))
    assert not list(tmp_path.iterdir())


def test_what_may_be_a_password_or_a_database_is_used_but_not_shown(place):
    address = parse_address(f"postgresql://app:a@{place}/Zqx@Wvk")
    with pytest.raises(StoreError, match="write @ as %40") as told:
        Connection(address, Queries(address.schema))
    assert conninfo_to_dict(address.url)["dbname"] == "Zqx@Wvk"
    assert not pieces_in("".join(traceback.format_exception(told.value)))


@pytest.mark.parametrize("password", ["p@ss", "a/b", "1/2", "a#b", "a?b", "100%", "a b+c", "a:b", "ü&=", "@/?#%"])
def test_a_password_is_the_same_escaped_unescaped_and_in_a_url_object(password):
    made = URL.create("postgresql+psycopg2", "app", password, "db", 5433, "shop")
    typed = [f"postgresql://app:{text}@db:5433/shop" for text in (password, quote(password, safe=""))]
    expected = {"user": "app", "password": password, "host": "db", "port": "5433", "dbname": "shop"}
    assert [settings_of(url) for url in (text_of(made), *typed)] == [expected] * 3


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ("sslmode=require&supa=base-pooler.x&pgbouncer=true", {"sslmode": "require"}),
        ("ssl=verify-full&prepared_statement_cache_size=0", {"sslmode": "verify-full"}),
        ("ssl=true&timeout=3", {"sslmode": "require", "connect_timeout": "3"}),
        ("host=a:5432&host=b:5433", {"host": "a,b", "port": "5432,5433"}),
        ("host=a,b&port=1,2", {"host": "a,b", "port": "1,2"}),
        ("host=/cloudsql/project:region:db", {"host": "/cloudsql/project:region:db"}),
        ("unix_sock=/run/postgresql/.s.PGSQL.5433", {"host": "/run/postgresql", "port": "5433"}),
        ("user=me@corp&password=a@b", {"user": "me@corp", "password": "a@b"}),
        ("options=-c+work_mem%3D8MB", {"options": "-c work_mem=8MB"}),
    ],
)
def test_the_parameters_of_other_drivers_become_those_of_libpq(query, expected):
    assert settings_of(f"PostgreSQL+asyncpg:///shop?{query}") == {"dbname": "shop", **expected}


@pytest.mark.parametrize(
    "query",
    [
        "host=a:5432&host=b:5433",
        "host=/cloudsql/project:region:db",
        "port=5433&user=me@corp&database=a%26b",
        "service=x",
    ],
)
def test_the_shown_url_leads_to_the_same_database(query):
    url = f"postgresql:///shop?{query}&schema=runs"
    shown = shown_url(f"{url}&password=Zqx")
    assert (settings_of(shown), parse_address(shown).schema) == (settings_of(url), "runs")


def test_an_ambiguous_url_shows_no_parameters():
    assert shown_url("postgresql://app:12/Zqx@Wvk?host=Jyf") == "postgresql://..."


@pytest.mark.parametrize("url", ["postgresql://", "postgres://u@[::1]:5,b:6/d", "postgresql://%2Frun%2Fpg/a%20b"])
def test_a_url_of_libpq_keeps_its_meaning(url):
    assert settings_of(url) == conninfo_to_dict(url)


@pytest.mark.parametrize("url", ["sqlite+pysqlite:///x.db", "sqlite+aiosqlite:///./a/x.db", "sqlite+pysqlite:////x.db"])
def test_a_sqlite_url_with_a_driver_means_what_it_does_in_sqlalchemy(url):
    assert path_of(url) == make_url(url).database


@pytest.mark.parametrize(
    ("kind", "url"),
    [(PostgresDsn, "postgresql+asyncpg://app:p%40ss@a:5,b:6/shop?sslmode=require"), (HttpUrl, "https://runs.example/")],
)
def test_a_url_of_pydantic_means_what_its_text_does(kind, url):
    assert text_of(kind(url)) == url


@pytest.mark.parametrize("prefix", ["sqlite://", "sqlite+pysqlite:///"])
async def test_a_file_in_a_url_of_pydantic_is_not_escaped(prefix, tmp_path):
    async with connect(AnyUrl(f"{prefix}{tmp_path}/my rüns.db"), worker=False):
        assert (tmp_path / "my rüns.db").exists()


def test_three_slashes_are_absolute_as_text_and_relative_in_a_url_object():
    assert Path(path_of("sqlite:///x.db")) == Path("/x.db")
    assert path_of(text_of(make_url("sqlite:///x.db"))) == "x.db"


@pytest.mark.parametrize("url", ["sqlite+aiosqlite://", "sqlite+pysqlite:///:memory:", "sqlite+pysqlite:///x?mode=ro"])
def test_a_sqlite_url_without_a_plain_file_is_rejected(url):
    with pytest.raises(InvalidOptionError, match="must name a file"):
        connect(url)


def test_only_a_new_entry_in_the_root_folder_gets_a_warning(caplog, tmp_path):
    for address in ("sqlite:///no-such.db", "sqlite:///./no-such/x.db", f"sqlite://{tmp_path}/x.db", "sqlite:////x.db"):
        _warn_of_root(address, Path(path_of(address)))
    assert [message.rpartition(" ")[2] for message in caplog.messages] == ["sqlite:no-such.db", "sqlite:./no-such/x.db"]
