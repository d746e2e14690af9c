"""Bugs in `ctx.saga`."""

from tests.lab.bugs.shape import Bug, Cases, Node

_SAGAS = Cases("sagas", 20)

BUGS = (
    Bug(
        "undos run oldest first",
        "the customer is refunded before the parcel is recalled",
        "_runtime/operations/sagas/block.py",
        "undo.order, reverse=True)",
        "undo.order)",
        _SAGAS,
        r"is not the newest of",
    ),
    Bug(
        "an inner block keeps its undos",
        "the trip fails, and its hotel stays booked",
        "_runtime/operations/sagas/supervisor.py",
        "block.outer.undos.extend(block.undos)",
        "pass",
        _SAGAS,
        r"and never ran|is not the newest of",
    ),
    Bug(
        "undos do not wait for the work of their block",
        "a slow charge goes through after its refund",
        "_runtime/operations/sagas/rollback.py",
        "await self._await_end_of(self._unfinished_in_body)",
        "pass",
        _SAGAS,
        r"was at work|before the end of its child",
    ),
    Bug(
        "a retry begins a block at its old positions",
        "the bank ignores the second charge, and the refunded order is shipped",
        "_runtime/operations/sagas/saga.py",
        "attempt.history.saga_branch_at(position)",
        "1",
        _SAGAS,
        r"belongs to undone work",
    ),
    Bug(
        "a rollback's request about running work stays open",
        "the refund waits for a person, although the slow charge has long ended",
        "_runtime/operations/sagas/rollback.py",
        "self._ask(question, lambda: find_work() is None)",
        "self._ask(question)",
        _SAGAS,
        r"do not come to an end.*The rollback waits for",
    ),
    Bug(
        "the end of a block does not look for a stored cancel",
        "the order is cancelled in time, and stays charged",
        "_runtime/operations/sagas/saga.py",
        "if self._may_miss_cancel(block):",
        "if False:",
        Node("tests/lab/test_mishaps.py::test_the_rules_hold_in_a_mishap[event.cancel_at_end]"),
        r"after its cancel was stored",
    ),
)
