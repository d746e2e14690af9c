"""Bugs in what starts and continues runs without people: schedules, limits and messages."""

from __future__ import annotations

from tests.lab.bugs.shape import Bug, Cases, Node

_SCHEDULES, _PLACES, _MESSAGES = "_engine/runs/schedules.py", "_engine/runs/admission.py", "_store/messages.py"
_CONFORMANCE = "tests/conformance/test_embedded.py::test_the_embedded_engine_keeps_the_sentence"

BUGS = (
    Bug(
        "the run of a tick has any id",
        "two runs start for one tick of a schedule",
        _SCHEDULES,
        "id=Tick(schedule.name, tick).run_id",
        "id=starts._ids.run_id(tick)",
        Node(f"{_CONFORMANCE}[a_backfill_starts_each_tick_once-lingering]"),
        r"assert .* in \[",
    ),
    Bug(
        "a tick is started beside a run that has not ended",
        "two nightly imports work at the same time",
        _SCHEDULES,
        "[run for run in stored if run.key not in keys]",
        "[run for run in stored if run.key not in keys and transaction.state(run.key).attempt == 0]",
        Cases("simulation", 50),
        r"began before \w+ had ended",
    ),
    Bug(
        "ticks that nobody could start are forgotten",
        "nobody learns that runs are missing after an outage",
        "_lifecycle/schedules.py",
        "_replace(missed=schedule.missed + missed)",
        "_replace(missed=schedule.missed)",
        Cases("simulation", 10),
        r"schedule ticking had \d+ ticks",
    ),
    Bug(
        "a place is given twice",
        "two runs of a customer work although one at a time may",
        _PLACES,
        "self._taken_slots < max_slots",
        "self._taken_slots <= max_slots",
        Cases("simulation", 10),
        r"runs have a place in line",
    ),
    Bug(
        "a place is not passed on",
        "runs wait for ever for one that has ended",
        "_store/transaction.py",
        "state.placed_at is None or state.ended_at is not None",
        "state.placed_at is None and state.ended_at is None",
        Cases("simulation", 10),
        r"waits for nothing that anybody could see|do not come to an end",
    ),
    Bug(
        "more runs begin in a window than the limit lets",
        "a service locks its caller out",
        _PLACES,
        "return transaction.now - quota.per_ms * US_PER_MS",
        "return transaction.now - quota.per_ms * US_PER_MS // 2",
        Cases("simulation", 70),
        r"runs of line .* began within",
    ),
    Bug(
        "a message that came before its wait is lost",
        "an order is paid and never shipped",
        _MESSAGES,
        "    _deliver_next(transaction, transaction.state(key), request, 0 if has_put_back else after)\n",
        "",
        Cases("simulation", 8),
        r"runs do not come to an end",
    ),
    Bug(
        "a message reaches nobody who waits for it",
        "an order is paid and never shipped",
        _MESSAGES,
        "for request in reversed(transaction.waits_for(topic))",
        "for request in transaction.waits_for(topic)[:0]",
        Cases("simulation", 8),
        r"runs do not come to an end",
    ),
    Bug(
        "a message that is sent again counts again",
        "an order is paid twice",
        _MESSAGES,
        "ids = (None, None) if message.id is None else _sent_as_values(message)",
        "ids = None, None",
        Node(f"{_CONFORMANCE}[the_same_message_again_counts_once-lingering]"),
        r"send\(.word., .one., id=.m1.\) is False",
    ),
    Bug(
        "a webhook reads past an event",
        "nobody is told that a run failed",
        "_services/webhooks/outbox.py",
        'transaction.try_execute("move_webhook", name, batch.cursor, batch.next_cursor)',
        'transaction.try_execute("move_webhook", name, batch.cursor, batch.next_cursor + 1)',
        Cases("deliveries", 20),
        r"run \d+: received \[",
    ),
    Bug(
        "what a dead server was sending is never due again",
        "nobody is told that a run failed",
        "_services/webhooks/outbox.py",
        "delivery.tries, now + CLAIM_US)",
        "delivery.tries, None)",
        Cases("deliveries", 50),
        r"were given up",
    ),
    Bug(
        "a message that failed counts as told",
        "an approver never hears of a request",
        "_services/notifications/dispatcher.py",
        "[*left_out, *abandoned]",
        "[*settlements, *abandoned]",
        Node(
            "tests/services/notifications/test_notifications.py::test_a_failing_channel_is_tried_for_a_day_and_holds_up_nobody"
        ),
        r"assert \d+ > 20",
    ),
    Bug(
        "two servers have an address at the same time",
        "people get every message twice",
        "_services/notifications/outbox.py",
        "if is_paused or not",
        "if not",
        Node("tests/services/notifications/test_notifications.py::test_two_servers_send_one_message"),
        r"assert 2 == 1",
    ),
)
