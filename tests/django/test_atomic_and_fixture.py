"""Starts inside ``atomic()``, and the fixture `osp` with pytest-django, on SQLite."""

import pytest

from tests.blocking.programs import check_django_suite
from tests.django.store import python


@pytest.mark.slow
def test_the_suite_of_a_django_project_passes(tmp_path):
    check_django_suite(tmp_path)


@pytest.mark.slow
def test_tasks_are_executed_under_manage_py_test(tmp_path):
    done = python(tmp_path, "-m", "django", "test", "tests.django.store.cases")
    assert done.returncode == 0, done.stderr
    assert "Ran 9 tests" in done.stderr
