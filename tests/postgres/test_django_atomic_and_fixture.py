"""Starts inside ``atomic()``, and the fixture `osp` with pytest-django, on PostgreSQL."""

import psycopg

from tests.blocking.programs import check_django_suite


def test_the_suite_of_a_django_project_passes_and_its_databases_are_dropped(server, tmp_path):
    check_django_suite(tmp_path, server.url)
    with psycopg.connect(server.url) as connection:
        assert not connection.execute("SELECT datname FROM pg_database WHERE datname ^@ 'test_shop_'").fetchall()
