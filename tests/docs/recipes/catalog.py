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
        example: its name in `pages.EXAMPLES`.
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

REINDEX = Recipe("workers: Stop a sync step's thread", "reindex", ([1, 2],), once("indexing 1", "indexing 2"))
IMPORT = Recipe("retries-and-timeouts: Resume a long step from a checkpoint", "import_orders", ("tea",), has_every_row)
BATCHES = Recipe(
    "messages: Process items in batches",
    "indexer",
    (),
    once("indexed 1", "indexed 2", "indexed 3"),
    messages=(*_messages("changed", 1, 2), Message("changed", 3, after=20)),
    is_endless=True,
)
RATE_LIMIT = Recipe("schedules: Stay below an API's rate limit", "ship", (7,), once("paid 7"))
FAIRNESS = Recipe("schedules: Fairness between tenants", "push", ("ann", 1), once("pushed ann 1"))
TIME_ZONE = Recipe("schedules: Schedule in a time zone", "close_books", (), once("closed 2025-12-31"), addition=_PRINT)
RECIPES = (
    REINDEX,
    IMPORT,
    BATCHES,
    RATE_LIMIT,
    FAIRNESS,
    TIME_ZONE,
    Recipe("concepts: Make a step idempotent", "pay", (7,), once("paid 7"), addition=_PAY),
    Recipe(
        "concepts: Make a step idempotent (2)", "pay", (7,), once("paid 7"), addition=_PAY, checks_before_retry=True
    ),
    Recipe("concepts: Run steps in parallel", "ship_all", ([7, 8],), _BOTH_SHIPPED),
    Recipe("concepts: Run steps in parallel", "express", (7,), _CHECKED_OUT),
    Recipe("concepts: Wait for the first of several operations", "ship_unless_withdrawn", (7,), once("ship(7)")),
    Recipe("concepts: Child workflows", "renew_subscription", (7,), _CHECKED_OUT),
    Recipe("concepts: Release a lock", "ship_locked", (7,), ships_under_the_lock),
    Recipe("concepts: Release a lock", "ship_locked", (8,), is_unlocked, has_cleanup=True),
    Recipe("concepts: Release a lock", "ship_locked", (13,), is_unlocked, has_cleanup=True),
    Recipe("concepts: Code that creates asyncio tasks", "ship_batch", ([7, 8],), _BOTH_SHIPPED),
    Recipe("flask: Start a run from a view", "refund", ("A7", 5), once("pay_back(A7, 5)")),
    Recipe(
        "messages: Receive a series", "collect", (100,), returns("paid off"), messages=_messages("installment", 60, 40)
    ),
    Recipe(
        "messages: Keep a run for months (continue-as-new)",
        "loyalty",
        (0,),
        returns(120),
        messages=_messages("purchase", 30, 40, 50),
    ),
    Recipe("on-call: Hung steps", "export_orders", ([1, 2],), once("exported 1", "exported 2")),
    Recipe(
        "retries-and-timeouts: Choose the delays and the errors to retry (2)",
        "pay",
        (7,),
        once("paid 7"),
        addition=_PAY,
    ),
    Recipe("retries-and-timeouts: Retry a run", "checkout", (), once("call(bank)", "call(warehouse)")),
    Recipe(
        "retries-and-timeouts: Partial failures in a fan-out",
        "recall",
        (["ann", "bob"],),
        once("notified ann", "notified bob"),
        before_retry=lambda world: world.page.unreachable.clear(),
    ),
    Recipe("tasks: Debounce", "announce_price", ("tea", 3), once("tea 3"), addition=_PRINT),
    Recipe("tasks: Start a run from a workflow", "checkout", (7,), once("send_receipt(7)")),
    Recipe("transactions: Transactional steps", "pay", (120,), is_booked_once),
    Recipe("tutorial: Write a workflow", "checkout", (7, 5), once("charge(7, 5)", "ship(7)", "send_receipt(7)")),
)

EXAMPLES_BY_EXCUSE = {
    "its steps are empty, or only compute a value": (
        "README: osprotocol",
        "changing-code: Ignore a changed argument",
        "changing-code: Keep both paths with a patch",
        "changing-code: Rename a step or a workflow",
        "cli: The terminal: `osp`",
        "engines: Where is the default database?",
        "human-in-the-loop: Attach files and links",
        "notebooks: Execute runs in the kernel (2)",
        "notebooks: Execute runs in the kernel (3)",
        "notebooks: Execute runs in the kernel (4)",
        "processes: Steps in processes",
        "progress: Titles",
        "retention: Delete runs automatically",
        "retries-and-timeouts: Choose the delays and the errors to retry",
        "retries-and-timeouts: Timeouts",
        "schedules: Drop a run that is late",
        "schedules: Run a periodic task with cron",
        "schedules: Start many runs",
        "schedules: When the limit is reached",
        "sync-client: The sync client",
        "values: Catch a step's exception by its type",
        "values: Step arguments",
        "values: Store a custom class with a codec",
        "values: Supported types",
        "values: Values and serialization",
    ),
    "it only reports on a run: logs, spans, streams, costs or alerts": (
        "budgets: Limit the cost of a run",
        "hooks: Callbacks",
        "hooks: Hooks",
        "logging: Logging",
        "streaming: Drop the text of a failed attempt",
        "streaming: Stream tokens from a step",
        "tracing: Add your own spans",
    ),
    "a recipe of its page imports and runs it": (
        "concepts: Steps",
        "tasks: Tasks",
        "tutorial: Retry a failure",
        "tutorial: Run a task in the background",
    ),
    "a step after an approval, like the recipe of flask.md": (
        "changing-code: Keep both paths with a patch (2)",
        "concepts: How replay works",
        "fastapi: Start and approve runs from endpoints",
        "testing: Testing workflows",
    ),
    "a step after a sleep, like the debounce of tasks.md": ("concepts: Sleep for minutes or days",),
    "a loop in a task, like the recipe of on-call.md": ("progress: Report progress (2)",),
    "a plain task, like those of the tutorial's recipe": (
        "pausing: Pause from Python",
        "retries-and-timeouts: Retry a step with exponential backoff",
        "troubleshooting: A task is not running, or a run stays pending",
        "workers: Route tasks to a queue",
        "workers: Wait for another task without a deadlock",
    ),
    "it needs a server, or an application of Celery, Django or Flask": (
        "celery: Replace a chain, group or chord",
        "django: Django's tasks framework",
        "django: Start a background task from a view",
        "flask: Use the application context in steps",
        "incoming-webhooks: Callback URLs",
        "transactions: Transactional steps (2)",
    ),
    "tests/docs/test_batch_scripts.py interrupts, fails and retries it in a terminal": (
        "batch-scripts: Continue inside a large file",
        "batch-scripts: Write the script",
    ),
    "test_saga.py disturbs it, and also its rollback": ("sagas: Undo steps after a failure (compensation)",),
    "a trial cannot hold a process, so test_process_step.py disturbs it": ("processes: Kill a step that hangs",),
    "test_personal_data.py searches every table for what it leaves readable": (
        "retention: Encrypt a field",
        "retention: Erase a customer's data (GDPR)",
    ),
}
