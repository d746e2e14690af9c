"""Alerts: the state machine that decides when a destination is notified of an incident, and of its resolution.

Each check finds the current incidents anew, so without a memory it would notify of the same incident again, and of
every short peak. An *alert* is that memory, for one incident and one destination (an address that subscribes to
problems). As in Prometheus, an alert is first pending, then firing, and finally resolved. A destination gets one
notification when the alert fires and one when it is resolved; notifications never repeat.

An `Incident` is what `rules.py` finds in one check. It has *eased* if it is still found, but at a harmless level. A
notification is an `OperatorProblem`.

`IncidentWatch` in watch.py calls `evaluate` after each check, on every server. Only the server that has claimed a
destination then sends its `due_notifications`, and calls `mark_notified` if that succeeds.
"""

from collections.abc import Callable, Mapping, Sequence
from enum import Enum, auto
from typing import Final, NamedTuple

from osprotocol._foundation.clock import US_PER_S, from_datetime
from osprotocol._services.incidents.incident import MIN_PROBLEM_DURATION, Incident
from osprotocol._services.notifications.problems import OperatorProblem, alerts_setting, forget
from osprotocol._services.settings import read_setting
from osprotocol._store.directory import Query
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode_or, encode

_FIRE_AFTER_US: Final = round(MIN_PROBLEM_DURATION.total_seconds()) * US_PER_S
"""How long an incident must last before the destination is notified: five minutes."""
_RESOLVE_AFTER_US: Final = _FIRE_AFTER_US
"""How long the incident of a firing alert must stay away before the alert is resolved."""
_RESET_AFTER_US: Final = 30 * US_PER_S
"""How long the incident of a pending alert must stay away before its five minutes start again.

Shorter gaps are ignored, because a worker that keeps crashing is back now and then.
"""


class AlertState(Enum):
    """The state of an alert. It is derived from the stored fields of `Alert`, and is not stored itself."""

    PENDING = auto()
    """The incident is present, and the destination has not been notified."""
    INTERRUPTED = auto()
    """The incident has disappeared before the destination was notified, but may be back in a moment."""
    FIRING = auto()
    """The incident is present, and the destination has been notified."""
    RESOLVING = auto()
    """The incident has disappeared or eased, and the destination has not been notified of the resolution."""


class Alert(NamedTuple):
    """What is remembered of one incident for one destination. It is stored as a JSON list, so keep the fields' order.

    Attributes:
        active_at: when a check first saw the incident.
        cleared_at: when a check first missed the incident; None while the incident is present.
        notified_summary: the incident's summary when the alert fired, which the notification of the resolution quotes;
            None until the alert fires.
    """

    active_at: int
    cleared_at: int | None = None
    notified_summary: str | None = None

    @property
    def is_notified(self) -> bool:
        """Whether the destination knows of the incident."""
        return bool(self.notified_summary)

    @property
    def state(self) -> AlertState:
        """The state that the fields stand for."""
        if self.is_notified:
            return AlertState.FIRING if self.cleared_at is None else AlertState.RESOLVING
        return AlertState.PENDING if self.cleared_at is None else AlertState.INTERRUPTED

    def is_clear_for(self, duration_us: int, now: int) -> bool:
        """Return whether the incident has stayed away for at least this long."""
        return self.cleared_at is not None and now - self.cleared_at >= duration_us

    def cleared(self, now: int) -> Alert:
        """Return the alert after a check that missed its incident. The instant of the first such check is kept."""
        return self._replace(cleared_at=now) if self.cleared_at is None else self


Alerts = Mapping[str, Alert]
"""The alerts of one destination, by `Incident.key`."""


def transition(alert: Alert | None, incident: Incident | None, now: int) -> Alert | None:
    """Return an alert after one check. `incident` is None if the check did not find it, and None is also "no alert".

    | State before              | Incident present      | Incident absent |
    |---------------------------|-----------------------|-----------------|
    | no alert                  | PENDING               | no alert        |
    | PENDING                   | PENDING               | INTERRUPTED     |
    | INTERRUPTED, under 30 s   | PENDING               | INTERRUPTED     |
    | INTERRUPTED, 30 s or more | PENDING, starting now | no alert        |
    | FIRING, RESOLVING         | FIRING                | RESOLVING       |

    There are two exceptions. In the last row, an incident that has eased counts as absent. And a PENDING or INTERRUPTED
    alert of stopped runs becomes FIRING without a notification, once the incident is present and five minutes old.

    The other transitions need a notification, and are in `mark_notified`.
    """
    if alert is None:
        return None if incident is None else Alert(active_at=now)
    if alert.state in (AlertState.FIRING, AlertState.RESOLVING):
        is_present = incident is not None and not _has_eased(incident)
        return alert._replace(cleared_at=None) if is_present else alert.cleared(now)
    is_reset = alert.is_clear_for(_RESET_AFTER_US, now)
    if incident is None:
        return None if is_reset else alert.cleared(now)
    # The kind "stopped" is about runs that wait for attention.
    if incident.kind == "stopped" and _has_lasted(incident, alert, now):
        # Each stopped run had a notification of its own, so only the resolution remains to be sent.
        return Alert(alert.active_at, notified_summary=incident.summary)
    return Alert(active_at=now) if is_reset else alert._replace(cleared_at=None)


def evaluate(alerts: Alerts, incidents: Sequence[Incident], now: int) -> Alerts:
    """Return the alerts of a destination after a check that found these incidents."""
    cause_by_key = {incident.key: incident for incident in incidents}
    effect_by_key = {effect.key: effect for incident in incidents for effect in incident.effects}
    evaluated = {}
    # Visit each current incident and each existing alert once. An incident that is only an effect starts no alert.
    for key in dict.fromkeys([*cause_by_key, *alerts]):
        alert, incident = alerts.get(key), cause_by_key.get(key)
        # Once its cause is found, an incident is listed only as an effect of that cause. That does not resolve it.
        if incident is None and alert is not None and alert.is_notified:
            incident = effect_by_key.get(key)
        if (next_alert := transition(alert, incident, now)) is not None:
            evaluated[key] = next_alert
    return evaluated


def _has_eased(incident: Incident) -> bool:
    """Return whether an incident is back at a normal level: a busy day always has some retries and some backlog.

    The severity ``info`` does not prove that if the work is paused, since a pause cures nothing, or if a step hangs,
    since its retry may hang again.
    """
    # A lane has the statistics of one workflow in one queue.
    is_paused = any(lane.pauses for lane in incident.lanes)
    return incident.severity == "info" and incident.kind != "hung" and not is_paused


def _has_lasted(incident: Incident, alert: Alert, now: int) -> bool:
    """Return whether both the alert and the incident's own `since` are at least five minutes old.

    Neither is enough alone. The runs may have been waiting before the incident began. And on a busy day, every check
    may find the incident, but each time with other runs.
    """
    since = from_datetime(incident.since) if incident.since else 0
    return now - max(alert.active_at, since) >= _FIRE_AFTER_US


def due_notifications(alerts: Alerts, incidents: Sequence[Incident], now: int) -> list[OperatorProblem]:
    """Return the notifications that a destination should get: of alerts that fire, and then of resolved alerts."""
    firing = [_notification_of(incident) for incident in incidents if _is_due(alerts.get(incident.key), incident, now)]
    resolved = [
        OperatorProblem(f"Resolved: {alert.notified_summary}", detail="", path="", incident=key, is_resolved=True)
        for key, alert in alerts.items()
        if alert.state is AlertState.RESOLVING and alert.is_clear_for(_RESOLVE_AFTER_US, now)
    ]
    return firing + resolved


def _is_due(alert: Alert | None, incident: Incident, now: int) -> bool:
    """Return whether an alert is pending, and its incident is serious and old enough for a notification."""
    if alert is None or alert.state is not AlertState.PENDING or incident.severity == "info":
        return False
    # Each failed or stopped run has a notification of its own, unless the run has been deleted. `deleted` counts such
    # runs.
    is_notified_by_run = incident.kind in ("failed", "stopped") and not incident.deleted
    return not is_notified_by_run and _has_lasted(incident, alert, now)


def _notification_of(incident: Incident) -> OperatorProblem:
    effects = [f"As a result: {effect.summary}." for effect in incident.effects]
    advice = " ".join([*effects, f"What to do: {incident.remedy}."])
    return OperatorProblem(incident.summary, incident.detail, incident.path, incident=incident.key, advice=advice)


def mark_notified(alerts: Alerts, notifications: Sequence[OperatorProblem]) -> Alerts:
    """Return the alerts of a destination after these notifications have been sent to it.

    PENDING becomes FIRING, and a RESOLVING alert is resolved and deleted. A check may have changed an alert while its
    notification was being sent. So INTERRUPTED becomes RESOLVING, and an alert that is FIRING again is deleted too.
    """
    summary_by_key = {notification.incident: notification.summary for notification in notifications}
    # An alert that was already notified and is in `notifications` has been resolved, so the loop leaves it out.
    remaining = {}
    for key, alert in alerts.items():
        if key not in summary_by_key:
            remaining[key] = alert
        elif not alert.is_notified:
            remaining[key] = alert._replace(notified_summary=summary_by_key[key])
    return remaining


def read_alerts(fetch: Query, address: str) -> Alerts:
    """Return the stored alerts of a destination. `address` is its `Destination.id`.

    They are one JSON object in the settings table. If that cannot be decoded, there are no alerts.
    """
    fields_by_key = decode_or(read_setting(fetch, alerts_setting(address)) or "{}", dict, {})
    return {key: Alert._make(fields) for key, fields in fields_by_key.items()}


def update_alerts(transaction: Transaction, address: str, change: Callable[[Alerts], Alerts]) -> None:
    """Apply `change` to the stored alerts of a destination, under a lock, and delete the setting if none remain."""
    # Servers of the previous release take the lock by this name too.
    transaction.lock("episodes")
    if alerts := change(read_alerts(transaction.rows, address)):
        fields_by_key = {key: list(alert) for key, alert in alerts.items()}
        transaction.execute("put_setting", alerts_setting(address), encode(fields_by_key))
    else:
        forget(transaction, address)
