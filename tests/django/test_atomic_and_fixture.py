"""Starts inside ``atomic()``, and the fixture `osp` with pytest-django, on SQLite."""

import pytest

from tests.blocking.programs import check_django_suite


@pytest.mark.slow
def test_the_suite_of_a_django_project_passes(tmp_path):
    check_django_suite(tmp_path)
