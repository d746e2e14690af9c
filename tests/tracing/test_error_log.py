"""What background loops log of their errors."""

import pytest

from osprotocol._tracing import error_log
from osprotocol._tracing.error_log import ErrorLog


def fail(errors: ErrorLog, error: Exception, problem: str = "cannot work") -> None:
    with errors.guard(problem):
        raise error


def test_each_cause_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    errors = ErrorLog()
    for number in range(3):
        fail(errors, ValueError(f"try {number}"))
        fail(errors, ValueError("other"))
        fail(errors, KeyError("other"))
        fail(errors, ValueError("other"), "cannot rest")
    assert [line.splitlines()[0] for line in caplog.messages] == [
        "cannot work: ValueError: try 0",
        "cannot work: ValueError: other",
        "cannot work: KeyError: 'other'",
        "cannot rest: ValueError: other",
    ]


def test_a_cause_is_logged_again_only_after_it_was_gone(caplog, monkeypatch) -> None:
    errors = ErrorLog()
    monkeypatch.setattr(error_log, "monotonic_s", iter([0, 500, 1_000, 2_000]).__next__)
    for expected in (1, 1, 1, 2):
        fail(errors, ValueError("down"))
        assert len(caplog.messages) == expected


@pytest.mark.parametrize(
    "text", ["postgresql://app:hunter2@db/runs", "POST https://example.org/hook/hunter2 failed", "password=hunter2"]
)
def test_secrets_are_not_logged(caplog: pytest.LogCaptureFixture, text: str) -> None:
    fail(ErrorLog(), ValueError(text))
    assert "ValueError" in caplog.text
    assert "hunter2" not in caplog.text


def test_a_loop_with_credentials_logs_type_and_stack_only(caplog: pytest.LogCaptureFixture) -> None:
    fail(ErrorLog(handles_credentials=True), ValueError("hunter2"))
    assert "ValueError" in caplog.text
    assert "in fail" in caplog.text
    assert "hunter2" not in caplog.text
