"""The webhook outbox: pending deliveries, their claims, and the rules for retrying them.

An event is first in the journal beyond the webhook's cursor, then a pending *delivery*, and then delivered, which
deletes the row. Each step is one commit, so a crash repeats at most one try. The deliveries of one run are sent in
order, one at a time.

`dispatcher.py` calls `advance`, sends the deliveries that it returns, and passes the results to the next call. A
process *claims* a delivery by raising its `tries` and postponing it for a minute; after that, any process may claim it.
The `tries` also act as a fence: a failure or release from an expired claim changes nothing in the delivery's row.
"""

from collections.abc import Callable, Sequence
from itertools import compress
from typing import Final, NamedTuple

from osprotocol._foundation.clock import US_PER_S
from osprotocol._services.background import SendResult, backoff_us
from osprotocol._services.journal_cursor import Batch, end_of_journal
from osprotocol._store.consumers import WEBHOOK_RETENTION_US, Webhook
from osprotocol._store.directory import Query
from osprotocol._store.transaction import Transaction

CLAIM_US: Final = 60 * US_PER_S
"""How long a claim lasts, which is longer than any try takes."""
RETRY_WINDOW_US: Final = 5 * 86_400 * US_PER_S
"""How long failures are retried.

After that, a delivery is abandoned if the endpoint accepted others meanwhile. If it accepted none, the webhook is
switched off.
"""
BATCH_SIZE: Final = 20
MAX_PENDING: Final = 1_000
"""The most pending deliveries of one webhook. Further events wait in the journal."""
_OUTAGE_FAILURES: Final = 20
"""After this many consecutive failures the endpoint counts as down, and is probed with one delivery at a time."""
_PROBE_INTERVAL_US: Final = 300 * US_PER_S
"""The pause between probes. It is short, because the endpoint may be up and only reject the latest deliveries."""
_OFF_REASON: Final = "nothing was accepted for 5 days; the last problem: {problem}"


class Delivery(NamedTuple):
    """A row of ``deliveries``: one event to post to one webhook.

    Attributes:
        event: the id of the event in the journal.
        run: the key of the event's run.
        id: the id that the endpoint sees, which is the same on each try and from each process.
        at: the instant of the event.
        tries: how often the delivery has been claimed.
        failing_since: when this delivery first failed; None if it has not.
        next_at: when the next try is due; None once the delivery is abandoned.
        problem: why the last try failed.
    """

    event: int
    run: int
    id: str
    at: int
    body: str
    tries: int = 0
    failing_since: int | None = None
    next_at: int | None = 0
    problem: str | None = None


DeliveryResults = Sequence[tuple[Delivery, SendResult]]


def find_webhook(fetch: Query, name: str) -> Webhook | None:
    """Return the webhook with this name, or None."""
    rows = fetch("find_webhook", name)
    return Webhook._make(rows[0]) if rows else None


def advance(
    transaction: Transaction,
    name: str,
    results: DeliveryResults,
    batch: Batch[Delivery] | None,
    random: Callable[[], float],
) -> tuple[Webhook | None, list[Delivery]]:
    """Record the results of the last tries, add new deliveries, and claim those that are due.

    Args:
        transaction: the one transaction for all three steps.
        name: the webhook's name.
        results: the deliveries that this process had claimed, each with its result.
        batch: what this process has read from the journal. It is dropped if another process has moved the cursor.
        random: returns a number from 0 to 1, for the jitter.

    Returns:
        The webhook, or None if it was deleted, and the claimed deliveries. Nothing is added or claimed for a webhook
        that is deleted or switched off.
    """
    webhook = find_webhook(transaction.rows, name)
    if webhook is not None and results:
        _record_results(transaction, webhook, results, random)
        # The results may have paused the webhook or switched it off.
        webhook = find_webhook(transaction.rows, name)
    if webhook is None or webhook.off_at is not None:
        return webhook, []
    if batch is not None and transaction.try_execute("move_webhook", name, batch.cursor, batch.next_cursor):
        for delivery in batch.items:
            transaction.execute(
                "add_delivery",
                name,
                delivery.event,
                delivery.run,
                delivery.id,
                delivery.at,
                delivery.body,
                transaction.now,
            )
    return webhook, _claim_due_deliveries(transaction, webhook)


def _claim_due_deliveries(transaction: Transaction, webhook: Webhook) -> list[Delivery]:
    """Claim the due deliveries for this process, and return those that no other process has claimed first."""
    now = transaction.now
    if webhook.next_at > now:
        return []
    limit = 1 if webhook.failures >= _OUTAGE_FAILURES else BATCH_SIZE
    due = list(map(Delivery._make, transaction.rows("due_deliveries", webhook.name, now, limit)))
    claims = [(webhook.name, delivery.run, delivery.event, delivery.tries, now + CLAIM_US) for delivery in due]
    # Each statement raises the row's `tries`, but only if that is still as read above.
    claimed = compress(due, transaction.try_execute_many("claim_delivery", claims))
    return [delivery._replace(tries=delivery.tries + 1) for delivery in claimed]


def _record_results(
    transaction: Transaction, webhook: Webhook, results: DeliveryResults, random: Callable[[], float]
) -> None:
    """Delete the deliveries that arrived, reschedule the others, and update the webhook's series of failures.

    A *series* is the webhook's consecutive failures, of any deliveries. Successes are recorded first and end the
    series, so a failure in the same batch starts a new one. A failed delivery is retried after a backoff, except in
    these cases:

    - The endpoint says that it is gone: the webhook is switched off.
    - The delivery is exhausted, and has been failing since before the series began, so others were accepted meanwhile:
      the delivery is abandoned.
    - The series is exhausted: the webhook is switched off.

    *Exhausted* means that there were many failures, over at least `RETRY_WINDOW_US`; see `_is_exhausted`.
    """
    name, now = webhook.name, transaction.now
    failures, series_since, paused_until = webhook.failures, webhook.failing_since, webhook.next_at
    has_delivered = _delete_delivered(transaction, name, results)
    if has_delivered and series_since is not None:
        # The endpoint has recovered, so retry at once what first failed during the series.
        transaction.execute("hurry_deliveries", name, series_since, now)
        failures, series_since, paused_until = 0, None, 0
    for delivery, result in results:
        if result.problem is None:
            continue
        failures += 1
        if series_since is None:
            # After a success in the same batch, the series starts a microsecond later than this delivery's own failure,
            # so that `predates_series` holds: a rejection while others were accepted is not an outage.
            series_since = now + 1 if has_delivered else now
        delivery_failing_since = now if delivery.failing_since is None else delivery.failing_since
        predates_series = delivery_failing_since < series_since
        due_at: int | None = now + max(backoff_us(delivery.tries, random), result.wait_us)
        if result.is_gone:
            switch_off(transaction, name, result.problem)
        elif predates_series and _is_exhausted(delivery.tries, now - delivery_failing_since):
            due_at = None  # abandons the delivery
            failures, series_since = 0, None
        elif _is_exhausted(failures, now - series_since):
            switch_off(transaction, name, _OFF_REASON.format(problem=result.problem))
        row_key = name, delivery.run, delivery.event, delivery.tries
        transaction.execute("fail_delivery", *row_key, delivery_failing_since, due_at, result.problem)
        if failures >= _OUTAGE_FAILURES:
            paused_until = max(paused_until, now + _PROBE_INTERVAL_US)
        if result.wait_us:  # A requested wait applies to the whole webhook, not only to this delivery.
            paused_until = max(paused_until, now + result.wait_us)
    if (failures, series_since, paused_until) != (webhook.failures, webhook.failing_since, webhook.next_at):
        transaction.execute("note_failures", name, failures, series_since, paused_until)
        # Delete the abandoned deliveries that have been listed for long enough.
        transaction.execute("forget_deliveries", name, now - WEBHOOK_RETENTION_US)


def _delete_delivered(transaction: Transaction, webhook_name: str, results: DeliveryResults) -> bool:
    """Delete the deliveries that arrived, and return whether there were any."""
    delivered = [delivery for delivery, result in results if result.problem is None]
    for delivery in delivered:
        transaction.execute("delete_delivery", webhook_name, delivery.run, delivery.event)
    return bool(delivered)


def _is_exhausted(failures: int, failing_us: int) -> bool:
    """Return whether to give up. Elapsed time alone is not enough: nothing is tried while no server runs."""
    return failures >= _OUTAGE_FAILURES and failing_us >= RETRY_WINDOW_US


def release(transaction: Transaction, name: str, claimed: Sequence[Delivery]) -> None:
    """Release the claims of a process that stops, so that others need not wait for them to expire."""
    for delivery in claimed:
        transaction.execute("release_delivery", name, delivery.run, delivery.event, delivery.tries, transaction.now)


def switch_off(transaction: Transaction, name: str, reason: str) -> bool:
    """Stop delivering to a webhook, which keeps its cursor and pending deliveries. Return whether it was on."""
    if not transaction.try_execute("stop_webhook", name, transaction.now, reason):
        return False
    transaction.audit("webhook.off", None, None, {"webhook": name, "reason": reason}, by="osprotocol")
    return True


def switch_on(transaction: Transaction, name: str) -> None:
    """Resume a webhook, and make its pending deliveries due now."""
    transaction.execute("resume_webhook", name)
    transaction.execute("restart_deliveries", name, transaction.now)


def skip_to_end(transaction: Transaction, webhook: Webhook) -> None:
    """Drop a webhook's deliveries and skip its unread events."""
    transaction.execute("delete_deliveries", webhook.name)
    transaction.execute("move_webhook", webhook.name, webhook.cursor, end_of_journal(transaction))


def rewind(transaction: Transaction, webhook: Webhook, cursor: int) -> None:
    """Deliver the events after a cursor again, including abandoned ones."""
    cursor = min(cursor, webhook.cursor)
    transaction.execute("move_webhook", webhook.name, webhook.cursor, cursor)
    transaction.execute("revive_deliveries", webhook.name, cursor, transaction.now)
