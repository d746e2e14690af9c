"""Starts runs with Django's connection, and checks which exist. Arguments: a server, a schema, the world, the app."""

import os
import sys
from contextlib import nullcontext, suppress

import django
from django.conf import settings
from django.db import connection, transaction
from psycopg.conninfo import conninfo_to_dict

import osprotocol
from osprotocol import task, testing


@task(name="django_program.noop")
def noop() -> None:
    pass


def start() -> str:
    return noop.with_options(connection=connection).delay().id


def stored() -> set[str]:
    return {run.id for run in osprotocol.blocking().runs()}


def check_blocks() -> None:
    expected = {start()}
    with transaction.atomic():
        kept = start()
        with suppress(KeyError), transaction.atomic():
            start()
            raise KeyError
        assert stored() == expected
    assert stored() == expected | {kept}


def check_commit_by_hand() -> None:
    before = stored()
    transaction.set_autocommit(False)
    start()
    transaction.rollback()
    kept = start()
    with transaction.atomic():
        in_block = start()
    assert stored() == before
    transaction.commit()
    transaction.set_autocommit(True)
    assert stored() == before | {kept, in_block}


def main(url: str, schema: str, world: str, app: str) -> None:
    given = conninfo_to_dict(url)
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": given["dbname"]}
    database |= {name.upper(): given.get(name, "") for name in ("user", "host", "port", "password")}
    if world == "fixture on sqlite":
        database = {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}
    os.environ["OSP_URL"] = f"{url}?schema={schema}"
    apps = ["osprotocol.django"] if app == "with the app" else []
    settings.configure(DATABASES={"default": database}, INSTALLED_APPS=apps)
    django.setup()
    with nullcontext() if world == "real" else testing.blocking():
        check_blocks()
        if connection.vendor == "postgresql":
            check_commit_by_hand()


if __name__ == "__main__":
    main(*sys.argv[1:])
