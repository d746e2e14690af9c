"""The state machine of alerts, one transition at a time. Instants are in seconds here."""

from dataclasses import replace

import pytest

from osprotocol._foundation.clock import US_PER_S, to_datetime
from osprotocol._services.incidents.alerts import (
    Alert,
    AlertState,
    due_notifications,
    evaluate,
    mark_notified,
    transition,
)
from osprotocol._services.incidents.incident import Incident
from osprotocol._services.notifications.problems import OperatorProblem

BACKLOG = Incident("backlog", "default", 100, None, "warning", "100 runs wait", "add workers", "queues")
EASED = replace(BACKLOG, severity="info")
HUNG = replace(EASED, kind="hung")
STOPPED = replace(BACKLOG, kind="stopped", summary="1 run stopped")
FAILED = replace(BACKLOG, kind="failed")
CAUSE = replace(BACKLOG, kind="worker", effects=(BACKLOG,))


def alert(active_s, cleared_s=None, summary=None):
    return Alert(active_s * US_PER_S, None if cleared_s is None else cleared_s * US_PER_S, summary)


PENDING, INTERRUPTED = alert(0), alert(0, 100)
FIRING, RESOLVING = alert(0, None, BACKLOG.summary), alert(0, 100, BACKLOG.summary)

TRANSITIONS = {
    # The alert before, the incident, the instant of the check, and the alert afterwards.
    "nothing stays nothing": (None, None, 10, None),
    "a new incident is pending": (None, BACKLOG, 10, alert(10)),
    "pending stays until it is notified": (PENDING, BACKLOG, 900, PENDING),
    "pending stays at a low severity": (PENDING, EASED, 100, PENDING),
    "pending is interrupted": (PENDING, None, 100, INTERRUPTED),
    "a short gap is remembered": (INTERRUPTED, None, 129, INTERRUPTED),
    "a long gap deletes the alert": (INTERRUPTED, None, 130, None),
    "pending continues after a short gap": (INTERRUPTED, BACKLOG, 129, PENDING),
    "pending starts again after a long gap": (INTERRUPTED, BACKLOG, 130, alert(130)),
    "stopped runs are pending at first": (PENDING, STOPPED, 299, PENDING),
    "stopped runs fire silently": (PENDING, STOPPED, 300, alert(0, None, STOPPED.summary)),
    "stopped runs fire silently after a gap": (INTERRUPTED, STOPPED, 300, alert(0, None, STOPPED.summary)),
    "firing stays": (FIRING, BACKLOG, 100, FIRING),
    "firing clears": (FIRING, None, 100, RESOLVING),
    "firing eases": (FIRING, EASED, 100, RESOLVING),
    "a hung step does not ease": (FIRING, HUNG, 100, FIRING),
    "resolving stays until it is notified": (RESOLVING, None, 900, RESOLVING),
    "resolving stays at a low severity": (RESOLVING, EASED, 900, RESOLVING),
    "resolving fires again": (RESOLVING, BACKLOG, 900, FIRING),
}

NOTIFICATIONS = {
    # The alert, the incident, the instant, and the summaries that are due.
    "pending too briefly": (PENDING, BACKLOG, 299, []),
    "pending for five minutes": (PENDING, BACKLOG, 300, ["100 runs wait"]),
    "pending with newer runs": (PENDING, replace(BACKLOG, since=to_datetime(US_PER_S)), 300, []),
    "pending at a low severity": (PENDING, EASED, 300, []),
    "failed runs that are stored": (PENDING, FAILED, 300, []),
    "failed runs that are deleted": (PENDING, replace(FAILED, deleted=1), 300, ["100 runs wait"]),
    "interrupted": (INTERRUPTED, BACKLOG, 900, []),
    "firing never repeats": (FIRING, BACKLOG, 90_000, []),
    "resolving too briefly": (RESOLVING, EASED, 399, []),
    "resolving for five minutes": (RESOLVING, EASED, 400, ["Resolved: 100 runs wait"]),
}


def test_the_stored_fields_give_the_state():
    states = [stored.state for stored in (PENDING, INTERRUPTED, FIRING, RESOLVING)]
    assert states == [AlertState.PENDING, AlertState.INTERRUPTED, AlertState.FIRING, AlertState.RESOLVING]


def test_the_fields_keep_their_stored_order():
    assert list(Alert(active_at=1, cleared_at=2, notified_summary="sent")) == [1, 2, "sent"]


@pytest.mark.parametrize(("before", "incident", "now_s", "after"), TRANSITIONS.values(), ids=TRANSITIONS)
def test_a_check_moves_an_alert_as_the_table_says(before, incident, now_s, after):
    assert transition(before, incident, now_s * US_PER_S) == after


@pytest.mark.parametrize(("stored", "incident", "now_s", "summaries"), NOTIFICATIONS.values(), ids=NOTIFICATIONS)
def test_a_notification_is_due_as_the_table_says(stored, incident, now_s, summaries):
    notifications = due_notifications({incident.key: stored}, [incident], now_s * US_PER_S)
    assert [notification.summary for notification in notifications] == summaries


@pytest.mark.parametrize(
    ("before", "after"), [(PENDING, FIRING), (INTERRUPTED, RESOLVING), (FIRING, None), (RESOLVING, None)]
)
def test_a_sent_notification_fires_or_resolves_only_its_alert(before, after):
    sent = OperatorProblem(BACKLOG.summary, "", "", incident=BACKLOG.key)
    alerts = mark_notified({BACKLOG.key: before, "other": before}, [sent])
    assert (alerts.get(BACKLOG.key), alerts["other"]) == (after, before)


@pytest.mark.parametrize(("before", "after"), [(PENDING, INTERRUPTED), (FIRING, FIRING)])
def test_an_effect_of_another_incident_keeps_only_a_notified_alert_active(before, after):
    assert evaluate({BACKLOG.key: before}, [CAUSE], 100 * US_PER_S) == {CAUSE.key: alert(100), BACKLOG.key: after}
