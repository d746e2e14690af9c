"""The parts of a request's message outlast each other's changes."""

import pytest

from osprotocol._lifecycle.notices import PLAIN_VETO, Notice, parse_notice, restore_warning, veto_after_rejection

WARNING = restore_warning(0)


@pytest.mark.parametrize("veto", [None, PLAIN_VETO, veto_after_rejection("r-4", "bo", "No. Too much.\nAsk Ann.")])
@pytest.mark.parametrize("restored", [None, WARNING])
@pytest.mark.parametrize("problem", [None, "$.amount: too low. Try again."])
def test_a_notice_is_read_as_it_was_written(veto, restored, problem):
    notice = Notice(veto, restored, problem=problem)
    assert parse_notice(notice.text) == notice


def test_the_sentences_are_those_of_the_releases():
    assert Notice(PLAIN_VETO, WARNING, problem="$: odd").text == (
        "only a vote can approve this. $: odd. This database is a restored backup: "
        "this request may have been answered and acted on since 1970-01-01T00:00:00.000Z."
    )


def test_a_warning_is_not_shown_as_the_problem_of_an_answer():
    assert Notice(restored=WARNING).shown(is_reopened=True) == f"Note: {WARNING}"
