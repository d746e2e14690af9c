"""Warnings about the consequences of remedies: what a retry, a fork or an accept repeats, skips or keeps.

A remedy can repeat a side effect, such as a payment. So each error, prompt, hint or help text that suggests a remedy
quotes its warning from here, and they all say the same. Each warning is a lowercase clause without a period, to be
embedded in a sentence.

To *accept* is to answer the attention request that a run opens when its code no longer matches its journal, so that the
run continues.
"""

from typing import Final

RETRY: Final = (
    "a retry keeps completed steps that no saga has rolled back, "
    "and executes the others again, even if they have had their effect"
)
"""For a retry of a run, in general."""
RETRY_AGAIN: Final = "another retry may do the same work twice"
"""For ``retry(again=True)`` of a run that has been retried already."""
FORK: Final = (
    "a fork executes all later steps again with new idempotency keys, even at_most_once ones, "
    "and keeps the earlier ones, even if a cleanup has undone them"
)
NEW_RUN: Final = "a new run does all the work again, even at_most_once steps and what preceded the saga"
"""For starting over, when a run's saga prevents a retry."""
ANOTHER_KEY: Final = "another key does all the work again, even what has finished under this one"
"""For using another idempotency key."""
ACCEPT_UNDO: Final = "a rollback then executes the new call, with the idempotency key of the old one"
"""For accepting an undo that differs from the recorded undo."""
ACCEPT: Final = "the call is then skipped, so any new arguments have no effect"
"""For accepting the recorded result of a call that has changed."""
IGNORE_CHANGES: Final = "the call with the new value is skipped, and the old result stays"
"""For the option that makes a replay ignore a changed value of a step."""
ACCEPT_AFTER_CRASH: Final = (
    "if an edit has moved or replaced the interrupted step, it runs again with another idempotency key"
)
"""For continuing with changed code after a worker was lost during a step."""
CONTINUE: Final = "steps without a recorded result then run, even if they have run before"
"""For continuing a run whose steps were interrupted, for example by crashes or by the restore of a backup."""
BACKFILL: Final = "a backfill uses today's rule, so it repeats periods that ran at other times under an earlier one"
FORCE: Final = "force skips the rest of the cleanup"
"""For a forced cancel of a run that is cleaning up, outside a saga."""
FORCE_IN_SAGA: Final = "force skips all remaining undos, and the run cannot be retried"
"""For a forced cancel of a run that is in a saga."""
RETRY_SAGA: Final = "all steps of the saga run again, with new idempotency keys"
"""For a retry that repeats one saga. `RETRY_SAGAS` is the plural."""
RETRY_SAGAS: Final = "all steps of these sagas run again, with new idempotency keys"
RETRY_WITHOUT_SAGA: Final = (
    "a retry keeps completed steps, and executes the others again, even if they have had their effect"
)
"""The short form of `RETRY`, which leaves out sagas. The console's template ``_run_detail.html`` reads it."""
