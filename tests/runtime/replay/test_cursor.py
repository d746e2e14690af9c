from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.reader import read_journal
from tests.runtime.rig import completed, events_of


def test_outcomes_come_in_the_order_of_the_journal():
    cursor = ReplayCursor(read_journal(events_of(completed("1.2.1"), completed("1.1.1"))))
    cursor.advance()
    assert (cursor.last_delivered.position, cursor.expected.position) == ("1.2.1", "1.1.1")


def test_a_pass_catches_up_only_by_claiming_the_open_operations():
    history = read_journal(events_of(("sleep.started", "1", "sleep", "5", "{}")))
    cursor = ReplayCursor(history)
    cursor.expect(dict(history.recorded))
    assert (cursor.is_over, cursor.is_caught_up) == (True, False)
    cursor.claim("1")
    assert cursor.is_caught_up


def test_a_pass_does_not_move_another():
    history = read_journal(events_of(completed("1")))
    ReplayCursor(history).advance()
    assert ReplayCursor(history).next_position == "1"
