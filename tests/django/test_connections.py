"""Django's connections are closed after steps and callbacks, with and without the app."""

import pytest

from tests.django.store import WITHOUT_APP, facts_of

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def without_app(tmp_path_factory):
    return facts_of("connections", tmp_path_factory.mktemp("store"), "10", **WITHOUT_APP)


@pytest.fixture(scope="module")
def with_app(tmp_path_factory):
    return facts_of("connections", tmp_path_factory.mktemp("store"), "13", OSP_THREADS=13)


def test_ten_steps_hold_a_connection_at_once(without_app):
    assert without_app["peak"] == 10


def test_a_setting_changes_the_number_of_threads(with_app):
    assert with_app["peak"] == 13


@pytest.mark.parametrize("step", ["query", "fail", "query_async", "return_coroutine", "stay_in_atomic"])
def test_no_connection_stays_open_after_a_step_and_the_next_step_works(without_app, with_app, step):
    assert without_app[step] == with_app[step] == [["failed" if step == "fail" else 1], [1], 0]


def test_a_checkpoint_is_rejected_only_inside_a_transaction(without_app):
    assert without_app["checkpoints"] == ["failed", 1]


def test_a_connection_that_is_shared_between_threads_stays_open(without_app):
    assert without_app["shared"] == [1, True]


def test_the_end_of_an_async_step_leaves_the_cursor_of_another_open(without_app):
    assert without_app["cursor"] == [[1, 1], 0]


def test_no_connection_stays_open_after_a_callback(without_app):
    assert without_app["async callback"] == [[1], 0]


def test_with_the_app_a_plain_callback_can_use_the_orm(with_app):
    assert with_app["plain callback"] == [[2], 0]


def test_a_step_process_has_the_models_and_databases_of_its_worker_and_keeps_no_connection(without_app, with_app):
    assert without_app["process"] == with_app["process"] == [[False, "store.Item", "as_in_a_test.db"]] * 2
