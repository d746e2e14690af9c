"""Creates the week of sample runs that `make serve` shows in the console.

    python examples/console_samples.py
    osp serve --db .osp/console/runs.db examples/console_samples.py examples/release_notes.py

The workflows of console_workflows.py really run, on a virtual clock that starts a week ago and skips the idle time.
Every run has the label sample=yes. Without git commits, as in an unpacked archive, there are fewer samples.
"""

import argparse
import asyncio
import heapq
import logging
import random
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

from console_workflows import (
    FILES,
    FOLDER,
    LIMIT,
    ROOT,
    Article,
    Invoice,
    Line,
    Move,
    Publication,
    ReportInput,
    activity_report,
    move_history,
    pay_invoice,
    publish_article,
    write_receipt,
)
from release_notes import ReleaseInput, release_notes, resolves

from osprotocol import Execution, RunOptions, RunStatus, connect, testing
from osprotocol.errors import OSProtocolError

DATABASE = FOLDER / "runs.db"
FINISHED = FOLDER / "finished"
"""Written last, so that an interrupted start is not mistaken for a whole week."""

MINUTE = timedelta(minutes=1)
HOUR = timedelta(hours=1)
DAY = timedelta(days=1)
WEEK = 7 * DAY
FRESH_FOR = 12 * HOUR

# --------------------------------------------------------------------------------------------- what people do

MARIA = "Maria Sommer"
JONAS = "Jonas Weber"
ARTICLE = Publication(
    title="How approvals work",
    summary="Who may answer a request, and what happens when nobody does.",
    publish_on=(datetime.now(UTC) + WEEK).date(),
    audience="everybody",
    channels=["website", "newsletter"],
    comments=True,
    contact="editor@example.org",
)

Story = AsyncIterator[timedelta]
"""What happens to one run. It yields the time that passes before its next action."""


async def until(execution: Execution[Any], condition: Callable[[], object]) -> None:
    """Wait until the condition holds, or the run has ended."""
    if not condition():
        async for _ in execution.events():
            if condition():
                return


async def until_asked(execution: Execution[Any]) -> None:
    await until(execution, lambda: execution.requests)


def time_to_answer(execution: Execution[Any]) -> timedelta:
    return random.Random(execution.id).randint(8, 70) * MINUTE


async def left_alone(execution: Execution[Any]) -> Story:
    await until_asked(execution)
    yield timedelta(0)


async def approved_once(execution: Execution[Any]) -> Story:
    await until_asked(execution)
    yield time_to_answer(execution)
    await execution.approve("Matches our order, and everything has arrived.", by=MARIA)


async def approved_twice(execution: Execution[Any]) -> Story:
    async for delay in approved_once(execution):
        yield delay
    yield 17 * MINUTE
    await execution.approve("Within budget.", by=JONAS)
    await execution.wait()


async def published(execution: Execution[Any]) -> Story:
    await until_asked(execution)
    yield time_to_answer(execution)
    await execution.respond(ARTICLE.model_dump(mode="json"), by=MARIA)
    await until_asked(execution)
    yield 2 * HOUR
    await execution.approve("Reads well.", by=JONAS)
    await execution.wait()


async def sent_back(execution: Execution[Any]) -> Story:
    await until_asked(execution)
    yield time_to_answer(execution)
    await execution.respond({**ARTICLE.model_dump(mode="json"), "title": "Retries explained"}, by=MARIA)
    await until_asked(execution)
    yield HOUR
    await execution.reject("Please shorten the part about timeouts.", by=JONAS)
    await execution.wait()


async def paused(execution: Execution[Any]) -> Story:
    await until(execution, lambda: execution.progress.current >= 6)
    yield timedelta(0)
    await execution.pause("On hold until the backup has finished.", by=JONAS)


async def cancelled(execution: Execution[Any]) -> Story:
    await until(execution, lambda: execution.progress.current >= 3)
    yield timedelta(0)
    await execution.cancel("Wrong table.", by=MARIA)
    await execution.wait()


async def asleep(execution: Execution[Any]) -> Story:
    await until(execution, lambda: execution.progress.current >= 2)
    yield timedelta(0)


# --------------------------------------------------------------------------------------------------- the week

IBAN = "DE89 3704 0044 0532 0130 00"
MISTYPED_IBAN = "DE89 3704 0044 0532 0130 01"
LINE_BY_SUPPLIER = {
    "Sample Paper": Line(text="Copy paper, box of 5", quantity=6, price=30.75),
    "Sample Software": Line(text="License, one year", quantity=3, price=240),
    "Sample Freight": Line(text="Pallet shipment", quantity=14, price=118.5),
    "Sample Packaging": Line(text="Shipping boxes, pack of 100", quantity=40, price=62),
}
DESKS = [Line(text="Height-adjustable desk", quantity=16, price=649), Line(text="Delivery", quantity=1, price=180)]
ORDERS_BY_HOUR = (1, 1, 0, 0, 1, 1, 1, 1, 1, 2, 2, 3, 4, 3, 2, 2, 2, 3, 4, 4, 3, 2, 1, 1)
INVOICE_HOURS = (9, 10, 11, 14, 15)
NEED_COMMITS = (move_history, activity_report, release_notes)


@dataclass(frozen=True)
class Sample:
    starts_at: datetime
    workflow: Any
    argument: object
    story: Callable[[Execution[Any]], Story] = left_alone


def invoice(supplier: str, lines: list[Line], received_at: datetime, iban: str = IBAN) -> Invoice:
    total = float(sum(Decimal(str(line.price)) * line.quantity for line in lines))
    due = (received_at + 2 * WEEK).date()
    number = f"R-{received_at:%d%H%M}"
    return Invoice(supplier=supplier, number=number, total=total, iban=iban, due=due, lines=lines)


def hours_of_week(now: datetime) -> list[datetime]:
    """The start of each hour before now, in local time."""
    return [(now - age * HOUR).astimezone() for age in range(WEEK // HOUR, 0, -1)]


def receipts(now: datetime) -> Iterator[Sample]:
    """The web shop is busiest at noon and in the evening."""
    dice = random.Random(1)
    order = 48_200
    for start in hours_of_week(now):
        orders = ORDERS_BY_HOUR[start.hour] + dice.randint(0, 1)
        for minute in sorted(dice.sample(range(58), orders)):
            order += 1
            yield Sample(start + minute * MINUTE, write_receipt, order)


def paid_invoices(now: datetime) -> Iterator[Sample]:
    """Invoices arrive in office hours, early enough to have been approved by now."""
    suppliers = list(LINE_BY_SUPPLIER)
    arrivals = [start for start in hours_of_week(now)[:-1] if start.hour in INVOICE_HOURS]
    for number, received_at in enumerate(arrivals):
        supplier = suppliers[number % len(suppliers)]
        bill = invoice(supplier, [LINE_BY_SUPPLIER[supplier]], received_at)
        story = approved_twice if bill.total >= LIMIT else left_alone
        yield Sample(received_at, pay_invoice, bill, story)


def special_cases(now: datetime) -> list[Sample]:
    """A run in each state that the routine work does not leave behind."""
    mistyped = invoice("Sample Software", [LINE_BY_SUPPLIER["Sample Software"]], now - 190 * MINUTE, MISTYPED_IBAN)
    furniture = invoice("Sample Furniture", DESKS, now - 125 * MINUTE, "GB82 WEST 1234 5698 7654 32")
    since = "HEAD~20" if resolves(str(ROOT), "HEAD~20") else None
    return [
        Sample(now - 5 * DAY, publish_article, Article(file="docs/human-in-the-loop.md"), published),
        Sample(now - 4 * DAY, activity_report, ReportInput(hours=0)),
        Sample(now - 2 * DAY, publish_article, Article(file="docs/retries-and-timeouts.md"), sent_back),
        Sample(now - 19 * HOUR, release_notes, ReleaseInput(str(ROOT), since, str(FILES))),
        Sample(now - 310 * MINUTE, move_history, Move(target="commits_old", pause_ms=300), cancelled),
        Sample(now - 290 * MINUTE, move_history, Move(target="commits_archive", pause_ms=300), paused),
        Sample(now - 190 * MINUTE, pay_invoice, mistyped),
        Sample(now - 125 * MINUTE, pay_invoice, furniture, approved_once),
        Sample(now - 50 * MINUTE, activity_report, ReportInput(), asleep),
        Sample(now - 25 * MINUTE, publish_article, Article(file="docs/concepts.md")),
    ]


def has_commits() -> bool:
    return resolves(str(ROOT), "HEAD")


# ------------------------------------------------------------------------------------------- playing the week

AS_SAMPLE: RunOptions[Any] = RunOptions(labels={"sample": "yes"}, inherited_labels=("sample",), by="Sample data")


async def play(sample: Sample) -> Story:
    execution = await sample.workflow.with_options(AS_SAMPLE).start(sample.argument)
    async for delay in sample.story(execution):
        yield delay
        if execution.status.is_final:  # a shallow clone, for example, has too few commits for a long copy
            return


async def keep_ticking(clock: testing.VirtualClock) -> None:
    """Move the clock while code executes, so that steps take time and short sleeps end. It never passes real time."""
    while True:
        await asyncio.sleep(0.001)
        clock.set(min(clock.moment + timedelta(milliseconds=20), datetime.now(UTC)))


async def play_all(samples: list[Sample], clock: testing.VirtualClock) -> None:
    """Interleave the stories in the order of time."""
    agenda = [(sample.starts_at, number, play(sample)) for number, sample in enumerate(samples)]
    heapq.heapify(agenda)
    while agenda:
        due_at, number, story = heapq.heappop(agenda)
        clock.set(max(clock.moment, due_at))
        delay = await anext(story, None)
        if delay is not None:
            heapq.heappush(agenda, (clock.moment + delay, number, story))


async def create_week(now: datetime) -> None:
    """Create the runs of the week before `now`."""
    samples = [*receipts(now), *paid_invoices(now), *special_cases(now)]
    if not has_commits():
        samples = [sample for sample in samples if sample.workflow not in NEED_COMMITS]
    clock = testing.VirtualClock(now - WEEK)
    async with testing.connect(path=DATABASE, clock=clock):
        ticking = asyncio.create_task(keep_ticking(clock))
        try:
            await play_all(samples, clock)
        finally:
            ticking.cancel()
    FINISHED.touch()


async def needs_new_week(now: datetime) -> bool:
    """Old samples would show an empty day and expired requests. A database that is in use stays as it is."""
    if not DATABASE.exists():
        return True
    if FINISHED.exists():
        age = now - datetime.fromtimestamp(FINISHED.stat().st_mtime, UTC)
        if age < FRESH_FOR:
            return False
    async with connect(DATABASE, worker=False) as client:
        return all(worker.status != "alive" for worker in await client.workers())


def put_old_samples_aside(now: datetime) -> None:
    """Keep the old database, since the visitor may have added runs to it."""
    FINISHED.unlink(missing_ok=True)
    paths = [*FOLDER.glob(f"{DATABASE.name}*"), *FOLDER.glob(FILES.name)]
    if not paths:
        return
    archive = FOLDER / "earlier" / f"{now:%Y-%m-%d-%H%M%S-%f}"
    archive.mkdir(parents=True)
    for path in paths:
        path.rename(archive / path.name)
    print(f"Moved the earlier samples to {archive}")


async def start_live_run() -> None:
    """Leave a run for the server to execute, so that every visit shows live progress."""
    async with connect(DATABASE, worker=False) as client:
        unfinished = await client.runs(workflow=move_history, status=[RunStatus.PENDING, RunStatus.IN_PROGRESS])
        if not unfinished.items:
            await move_history.with_options(AS_SAMPLE).start(Move(simulate_locks=False))


def is_unplanned(record: logging.LogRecord) -> bool:
    """Some samples fail on purpose. Their errors belong in the console, not in the terminal."""
    return getattr(record, "error_type", None) not in ("TerminalError", "TargetBusyError")


async def prepare_samples() -> None:
    logging.getLogger("osprotocol").addFilter(is_unplanned)
    FOLDER.mkdir(parents=True, exist_ok=True)
    now = datetime.now(UTC)
    if await needs_new_week(now):
        put_old_samples_aside(now)
        await create_week(now)
        print(f"Created a week of sample runs in {FOLDER}")
    else:
        print(f"Using the sample runs in {FOLDER}")
    if has_commits():
        await start_live_run()
    else:
        names = ", ".join(workflow.name for workflow in NEED_COMMITS)
        print(f"{ROOT} has no git commits, so there are no samples of {names}")


def main() -> int:
    argparse.ArgumentParser(description="Create a week of sample runs for the console.").parse_args()
    try:
        asyncio.run(prepare_samples())
    except (OSProtocolError, OSError) as error:
        print(f"console_samples: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    return 0


if __name__ == "__main__":
    sys.exit(main())
