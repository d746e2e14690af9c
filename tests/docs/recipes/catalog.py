"""Each recipe of the guides with its user's goal, and why the other examples with steps need none."""

from collections.abc import Callable
from dataclasses import KW_ONLY, dataclass
from typing import Any

from osprotocol.testing import Message
from tests.docs.recipes.world import World


@dataclass(frozen=True)
class Recipe:
    """One run of an example.

    Attributes:
        example: the ID in the mark of its block.
        workflow: the name of the workflow or task to start.
        addition: code that the example leaves to the reader.
        has_cleanup: its goal must also hold, without a retry, for a run that fails or is cancelled.
        before_retry: removes the cause of a failure that the example shows.
        checks_before_retry: the page says to check for the effect before retrying a step that raised.
        is_endless: its run never completes, but waits for more messages.
    """

    example: str
    workflow: str
    arguments: tuple[Any, ...]
    goal: Callable[[World], bool]
    _: KW_ONLY
    addition: str = ""
    messages: tuple[Message, ...] = ()
    has_cleanup: bool = False
    before_retry: Callable[[World], None] = lambda world: None
    checks_before_retry: bool = False
    is_endless: bool = False

    def __str__(self) -> str:
        return f"{self.example}, {self.workflow}({', '.join(map(str, self.arguments))})"


def once(*effects: str) -> Callable[[World], bool]:
    return lambda world: world.has_once(*effects)


def returns(result: object) -> Callable[[World], bool]:
    return lambda world: world.result == result


def is_unlocked(world: World) -> bool:
    return not world.still_has("locked", undo="released")


def ships_under_the_lock(world: World) -> bool:
    """The order is shipped, never without the lock, and the lock is free in the end."""
    is_locked, was_locked = False, []
    for effect in world.effects:
        if effect.startswith(("locked", "released")):
            is_locked = effect.startswith("locked")
        elif effect == "ship(7)":
            was_locked.append(is_locked)
    return bool(was_locked) and all(was_locked) and not is_locked


def is_booked_once(world: World) -> bool:
    with world.page.engine.connect() as connection:
        return bool(connection.exec_driver_sql("SELECT amount FROM entries").all() == [(120,)])


def has_every_row(world: World) -> bool:
    return set(world.imported) == set(world.row_ids)


def _messages(name: str, *values: object) -> tuple[Message, ...]:
    return tuple(Message(name, value) for value in values)


_PAY = """
@workflow
async def pay(ctx: Context, order: int) -> None:
    await ctx.step(charge, order)
"""
# A retry compares the object of a method, and the world's changes. The real `print` has none.
_PRINT = """
print_in_world = print

def print(*words: object) -> None:
    print_in_world(*words)
"""
_CHECKED_OUT = once("charged 7", "ship(7)")
_BOTH_SHIPPED = once("ship(7)", "ship(8)")

REINDEX = Recipe("stop-a-thread", "reindex", ([1, 2],), once("indexing 1", "indexing 2"))
IMPORT = Recipe("checkpoint", "import_orders", ("tea",), has_every_row)
BATCHES = Recipe(
    "message-batches",
    "indexer",
    (),
    once("indexed 1", "indexed 2", "indexed 3"),
    messages=(*_messages("changed", 1, 2), Message("changed", 3, after=20)),
    is_endless=True,
)
RATE_LIMIT = Recipe("api-rate-limit", "ship", (7,), once("paid 7"))
FAIRNESS = Recipe("fairness", "push", ("ann", 1), once("pushed ann 1"))
TIME_ZONE = Recipe("time-zone", "close_books", (), once("closed 2025-12-31"), addition=_PRINT)
RECIPES = (
    REINDEX,
    IMPORT,
    BATCHES,
    RATE_LIMIT,
    FAIRNESS,
    TIME_ZONE,
    Recipe("idempotent-step", "pay", (7,), once("paid 7"), addition=_PAY),
    Recipe("at-most-once", "pay", (7,), once("paid 7"), addition=_PAY, checks_before_retry=True),
    Recipe("parallel-steps", "ship_all", ([7, 8],), _BOTH_SHIPPED),
    Recipe("parallel-steps", "express", (7,), _CHECKED_OUT),
    Recipe("race", "ship_unless_withdrawn", (7,), once("ship(7)")),
    Recipe("child-workflow", "renew_subscription", (7,), _CHECKED_OUT),
    Recipe("release-a-lock", "ship_locked", (7,), ships_under_the_lock),
    Recipe("release-a-lock", "ship_locked", (8,), is_unlocked, has_cleanup=True),
    Recipe("release-a-lock", "ship_locked", (13,), is_unlocked, has_cleanup=True),
    Recipe("host", "ship_batch", ([7, 8],), _BOTH_SHIPPED),
    Recipe("flask-view", "refund", ("A7", 5), once("pay_back(A7, 5)")),
    Recipe("message-series", "collect", (100,), returns("paid off"), messages=_messages("installment", 60, 40)),
    Recipe(
        "chapters",
        "loyalty",
        (0,),
        returns(120),
        messages=_messages("purchase", 30, 40, 50),
    ),
    Recipe("hung-step", "export_orders", ([1, 2],), once("exported 1", "exported 2")),
    Recipe(
        "retry-later",
        "pay",
        (7,),
        once("paid 7"),
        addition=_PAY,
    ),
    Recipe("retry-a-run", "checkout", (), once("call(bank)", "call(warehouse)")),
    Recipe(
        "partial-failures",
        "recall",
        (["ann", "bob"],),
        once("notified ann", "notified bob"),
        before_retry=lambda world: world.page.unreachable.clear(),
    ),
    Recipe("debounce", "announce_price", ("tea", 3), once("tea 3"), addition=_PRINT),
    Recipe("start-from-a-workflow", "checkout", (7,), once("send_receipt(7)")),
    Recipe("transactional-step", "pay", (120,), is_booked_once),
    Recipe("tutorial-workflow", "checkout", (7, 5), once("charge(7, 5)", "ship(7)", "send_receipt(7)")),
)

EXAMPLES_BY_EXCUSE = {
    "its steps are empty, or only compute a value": (
        "readme-workflow",
        "readme-task",
        "retry-a-step",
        "throttle",
        "ignore-changes",
        "patch-before",
        "rename",
        "cli-workflow",
        "attach-files-links",
        "notebook",
        "process-step",
        "retry-delays",
        "timeouts",
        "expires",
        "cron",
        "start-many",
        "when-full",
        "blocking-client",
        "catch-steps-exception-type",
        "step-arguments",
        "store-custom-class-codec",
        "values-serialization",
    ),
    "it only reports on a run: logs, spans, streams or alerts": (
        "callbacks",
        "hooks",
        "logging",
        "stream-tokens-step",
        "add-your-own-spans",
    ),
    "a recipe of its page imports and runs it": (
        "shop",
        "first-task",
        "tutorial-retry",
        "tutorial-task",
    ),
    "a step after an approval, like the recipe of flask.md": (
        "patch",
        "fastapi-app",
        "testing-workflows",
    ),
    "it is the workflow of the example `shop`, which recipes run": ("replay",),
    "its one effect is idempotent, and the tests on its page run it": ("database-session", "http-client"),
    "a step after a sleep, like the debounce of tasks.md": ("sleep",),
    "a loop in a task, like the recipe of on-call.md": ("report-progress",),
    "a plain task, like those of the tutorial's recipe": (
        "route-tasks-queue",
        "wait-for-another-task",
    ),
    "it needs a server, or an application of Celery, Django or Flask": (
        "celery-chord",
        "django-tasks-backend",
        "django-task",
        "flask-app-context",
        "callback-urls",
    ),
    "tests/docs/test_batch_scripts.py interrupts, fails and retries it in a terminal": (
        "batch-checkpoint",
        "batch-script",
    ),
    "test_saga.py disturbs it, and also its rollback": ("saga",),
    "a trial cannot hold a process, so test_process_step.py disturbs it": ("kill-a-step",),
    "test_personal_data.py searches every table for what it leaves readable": (
        "encrypt-a-field",
        "erase-a-customer",
    ),
}
