"""A connection of Django's that dies fails only the steps that were using it."""

import pytest

from tests.django.store import facts_of


def played(server, folder, threads, *, max_age, **options):
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "osp", "CONN_MAX_AGE": max_age}
    database |= {"HOST": "127.0.0.1", "PORT": server.port, "OPTIONS": {"application_name": "store", **options}}
    facts = facts_of("connections", folder, str(threads), DATABASES={"default": database})
    assert facts["peak"] == threads
    assert facts["dead"] == ["failed"] + [1] * 2 * threads
    assert facts["dead async"] == ["failed", 1, "failed"]  # the last one had a cursor of that connection
    return facts


def test_steps_work_again_after_persistent_connections_have_died(server, tmp_path):
    assert played(server, tmp_path, 10, max_age=None)["query"] == [[1], [1], 0]


def test_a_pool_bounds_the_threads_loses_its_dead_connections_and_is_closed_when_idle(server, tmp_path):
    pytest.importorskip("psycopg_pool", reason="`make test-django-newest` installs it")
    assert played(server, tmp_path, 4, max_age=0, pool=True)["after the pool"] == [1]
