"""The backend of `django.tasks` gives the results of Django's own `ImmediateBackend`."""

import pytest

from tests.django.store import facts_of

pytestmark = pytest.mark.slow

SUCCESSFUL = [
    "add", "echo", "large", "nothing", "add_later", "look_around", "send", "other queue", "elsewhere",
]  # fmt: skip
FAILED = ["fail", "wrong arguments", "not_json", "fail_later"]


@pytest.fixture(scope="module")
def facts(tmp_path_factory):
    return facts_of("backend", tmp_path_factory.mktemp("store"))


@pytest.mark.parametrize("call", SUCCESSFUL + FAILED)
def test_a_task_has_the_result_and_signals_that_it_has_on_the_immediate_backend(facts, call):
    assert facts["default"][call] == facts["immediate"][call]
    assert facts["default"][call]["status"] == ("FAILED" if call in FAILED else "SUCCESSFUL")
    assert len(facts["default"][call]["signals"]) == 3


def test_a_number_as_key_becomes_text_as_in_json(facts):
    assert facts["default"]["by_number"]["value"] == "{'1': 'one'}"


def test_a_result_changes_when_it_is_refreshed(facts):
    assert facts["refreshed"] == ["READY", 42, "READY", "SUCCESSFUL", 42]


def test_a_task_that_was_interrupted_has_its_second_attempt_on_the_next_worker(facts):
    assert facts["interrupted"] == ["RUNNING", 2, 2]


def test_async_code_enqueues_and_reads(facts):
    assert facts["async"] == [2, "SUCCESSFUL"]


def test_run_after_is_the_start_time_of_the_run(facts):
    assert facts["later"] == ["READY", 0, None, True]


def test_a_cancelled_task_has_failed(facts):
    status, error, text = facts["cancelled"]
    assert (status, error, "not needed" in text) == ("FAILED", "RunCancelledError", True)


def test_a_run_that_a_release_started_in_another_queue_finishes(facts):
    assert facts["copy"] == ["completed", "mail"]


def test_another_queue_uses_the_same_workflow(facts):
    assert facts["queues"] == ["tests.django.store.tasks.add"] * 2


def test_only_the_whole_id_of_a_task_finds_a_result(facts):
    assert [text.split(":")[0] for text in facts["unknown"]] == ["TaskResultDoesNotExist"] * 5
    assert facts["mismatch"].startswith("TaskResultMismatch")


def test_a_higher_priority_goes_first(facts):
    assert facts["priority"] == [100, 1, 0, -1, -100]


def test_the_current_step_has_the_name_and_the_arguments_of_the_task(facts):
    assert facts["itself"] == ["tests.django.store.tasks.itself", {"a": 1, "b": 2}]


def test_a_task_of_the_backport_has_its_signals_classes_and_errors(tmp_path):
    assert facts_of("backport", tmp_path) == {"signals": 3, "classes": True, "caught": True}


def test_an_argument_that_is_not_json_is_rejected_as_by_django(facts):
    assert facts["not json"].startswith("TypeError: Unsupported type")


def test_the_stored_path_of_an_exception_is_not_imported(facts):
    assert facts["stored path"] == [
        "ValueError: 'this.Error' is not an exception that this process has imported",
        False,
    ]


def test_a_wrong_option_of_the_backend_is_rejected(facts):
    assert [text.startswith("ImproperlyConfigured: TASKS['default']") for text in facts["settings"]] == [True] * 4


def test_a_task_exists_in_its_transaction_and_after_a_commit_but_not_after_a_rollback(facts):
    committed, rolled_back = facts["atomic"]
    assert (committed, rolled_back.split(":")[0]) == (None, "TaskResultDoesNotExist")


def test_a_prune_follows_a_task_that_a_task_enqueued_on_commit(facts):
    assert facts["pruned"] == 2
