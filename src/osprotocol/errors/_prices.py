"""What each remedy repeats, skips or keeps. Every text that advises one takes its price from here."""

from typing import Final

RETRY: Final = (
    "a retry keeps completed steps that no saga has rolled back, "
    "and executes the others again, even if they have had their effect"
)
RETRY_AGAIN: Final = "another retry may do the same work twice"
FORK: Final = (
    "a fork executes all later steps again with new idempotency keys, even at_most_once ones, "
    "and keeps the earlier ones, even if a cleanup has undone them"
)
NEW_RUN: Final = "a new run does all the work again, even at_most_once steps and what preceded the saga"
ANOTHER_KEY: Final = "another key does all the work again, even what has finished under this one"
ACCEPT_UNDO: Final = "a rollback then executes the new call, with the idempotency key of the old one"
ACCEPT: Final = "the call is then skipped, so any new arguments have no effect"
IGNORE_CHANGES: Final = "the call with the new value is skipped, and the old result stays"
ACCEPT_AFTER_CRASH: Final = (
    "if an edit has moved or replaced the interrupted step, it runs again with another idempotency key"
)
CONTINUE: Final = "steps without a recorded result then run, even if they have run before"
BACKFILL: Final = "a backfill uses today's rule, so it repeats periods that ran at other times under an earlier one"
FORCE_IN_SAGA: Final = "force skips all remaining undos, and the run cannot be retried"
RETRY_SAGA: Final = "all steps of the saga run again, with new idempotency keys"
RETRY_SAGAS: Final = "all steps of these sagas run again, with new idempotency keys"
RETRY_WITHOUT_SAGA: Final = (
    "a retry keeps completed steps, and executes the others again, even if they have had their effect"
)
