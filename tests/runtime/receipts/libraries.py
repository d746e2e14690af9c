"""An application's table of entries, written through SQLAlchemy, its async form or Django."""

import asyncio
from contextlib import contextmanager

import sqlalchemy
from sqlalchemy.engine import make_url

from osprotocol import current_step, step

INSERT = "INSERT INTO entries (tag) VALUES ('{}')"


class Alchemy:
    def __init__(self, url):
        from sqlalchemy.orm import sessionmaker

        self.transaction = sessionmaker(sqlalchemy.create_engine(url))

    def step(self, body, **options):
        """A transactional step whose body gets the session."""
        return step(transaction=self.transaction, name="book", **options)(
            lambda *args: body(current_step().transaction, *args)
        )

    def insert(self, session, tag):
        session.execute(sqlalchemy.text(INSERT.format(tag)))

    def after_commit(self, session, function):
        sqlalchemy.event.listen(session, "after_commit", lambda _: function())

    def savepoint(self, session):
        return session.begin_nested()

    def roll_back(self, session):
        session.rollback()

    def wait_until_given_up(self):
        current_step().cancelled.wait()


class AsyncAlchemy(Alchemy):
    def __init__(self, url):
        from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

        url = url.replace("sqlite:", "sqlite+aiosqlite:")
        self.transaction = async_sessionmaker(create_async_engine(url, poolclass=sqlalchemy.NullPool))

    def step(self, body, **options):
        async def book(*args):
            return await current_step().transaction.run_sync(body, *args)

        return step(transaction=self.transaction, **options)(book)

    def wait_until_given_up(self):
        sqlalchemy.util.await_only(asyncio.Event().wait())


class Django(Alchemy):
    transaction = "books"

    def __init__(self, url):
        import django
        from django.conf import settings

        at = make_url(url)
        database = {
            "ENGINE": f"django.db.backends.{at.get_backend_name().replace('sqlite', 'sqlite3')}",
            "NAME": at.database,
        }
        database |= {"USER": at.username, "HOST": at.host, "PORT": at.port}
        settings.configure(DATABASES={"default": {}, "books": database})
        django.setup()

    def insert(self, connection, tag):
        with connection.cursor() as cursor:
            cursor.execute(INSERT.format(tag))

    def after_commit(self, connection, function):
        connection.on_commit(function)

    def savepoint(self, connection):
        from django.db import transaction

        return transaction.atomic("books")

    def roll_back(self, connection):
        connection.set_rollback(True)


LIBRARIES = {"sqlalchemy": Alchemy, "async-sqlalchemy": AsyncAlchemy, "django": Django}


@contextmanager
def connected(url):
    """A connection of its own, which sees only what is committed."""
    with sqlalchemy.create_engine(url, poolclass=sqlalchemy.NullPool).begin() as connection:
        yield lambda sql: connection.execute(sqlalchemy.text(sql))
