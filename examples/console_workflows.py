"""The workflows of an invented company. console_samples.py creates a week of their runs for `make serve`.

They read the commits and documents of this checkout, and write to .osp/console/files. Nothing leaves the machine.
"""

import asyncio
import html
import json
import os
import re
import sqlite3
from contextlib import closing
from datetime import date, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Any, Literal

from pydantic import AnyUrl, BaseModel, Field
from release_notes import git

from osprotocol import Context, Retry, TerminalError, current_step, step, task, workflow

ROOT = Path(__file__).resolve().parent.parent
FOLDER = Path(os.environ.get("CONSOLE_SAMPLES", ROOT / ".osp" / "console"))
FILES = FOLDER / "files"


def file_for_writing(name: str) -> Path:
    FILES.mkdir(parents=True, exist_ok=True)
    return FILES / name


# ------------------------------------------------------------------------------------------- an invoice to pay

LIMIT = Decimal(1_000)


class Line(BaseModel):
    text: str = Field(min_length=1, max_length=200)
    quantity: int = Field(ge=1, le=10_000)
    price: float = Field(ge=0, le=1_000_000)


class Invoice(BaseModel):
    supplier: str = Field(min_length=1, max_length=120)
    number: str = Field(min_length=1, max_length=40, description="As printed on the invoice")
    total: float = Field(gt=0, le=1_000_000)
    currency: Literal["EUR", "CHF", "USD"] = "EUR"
    iban: str = Field(title="IBAN", pattern=r"^[A-Z]{2}[0-9]{2}[A-Z0-9 ]{10,34}$", description="The supplier's account")
    due: date
    lines: list[Line] = Field(min_length=1, max_length=50)


class Payment(BaseModel):
    invoice: str
    amount: str
    entry: int


def money(amount: float | Decimal, currency: str) -> str:
    return f"{Decimal(str(amount)):,.2f} {currency}"


def shown(invoice: Invoice) -> dict[str, Any]:
    """The invoice as its approvers see it."""
    lines = [[line.text, line.quantity, money(line.price, invoice.currency)] for line in invoice.lines]
    return {
        "supplier": invoice.supplier,
        "invoice": invoice.number,
        "total": money(invoice.total, invoice.currency),
        "account": invoice.iban,
        "due": invoice.due.isoformat(),
        "lines": [dict(zip(("text", "quantity", "price"), line, strict=True)) for line in lines],
    }


@step
def check_invoice(invoice: Invoice) -> str:
    """Check that the lines add up to the total, and that the IBAN is valid."""
    total = sum((Decimal(str(line.price)) * line.quantity for line in invoice.lines), Decimal(0))
    if total != Decimal(str(invoice.total)):
        shown = money(total, invoice.currency)
        raise TerminalError(f"the lines add up to {shown}, the invoice says {money(invoice.total, invoice.currency)}")
    plain = invoice.iban.replace(" ", "")
    digits = "".join(str(int(character, 36)) for character in plain[4:] + plain[:4])
    if int(digits) % 97 != 1:
        raise TerminalError(f"Invalid IBAN: ask {invoice.supplier} to confirm {invoice.iban}")
    return "the total is correct, and the IBAN is valid"


@step
def enter_payment(invoice: Invoice, approvers: list[str]) -> int:
    """Add one line to the ledger, even if the step is repeated. Returns its number."""
    key = current_step().idempotency_key
    with closing(sqlite3.connect(file_for_writing("ledger.db"))) as ledger, ledger:
        ledger.execute("CREATE TABLE IF NOT EXISTS payments (key TEXT UNIQUE, number TEXT, total TEXT, agreed_by TEXT)")
        row = (key, invoice.number, str(invoice.total), ", ".join(approvers))
        ledger.execute("INSERT OR IGNORE INTO payments VALUES (?, ?, ?, ?)", row)
        number: int = ledger.execute("SELECT rowid FROM payments WHERE key = ?", (key,)).fetchone()[0]
    return number


@workflow(title="Invoice {invoice.number} from {invoice.supplier}")
async def pay_invoice(ctx: Context, invoice: Invoice) -> Payment:
    """Check an invoice and enter its payment. Amounts of 1,000 or more need two approvals."""
    amount = money(invoice.total, invoice.currency)
    ctx.report_progress(0, 3, "checking the invoice")
    ctx.log(await ctx.step(check_invoice, invoice))
    approvers: list[str] = []
    if Decimal(str(invoice.total)) >= LIMIT:
        ctx.report_progress(1, 3, "waiting for two approvals")
        approval = await ctx.wait_for_approval(
            f"Pay {amount} to {invoice.supplier}?",
            required=2,
            timeout=timedelta(days=3),
            payload=shown(invoice),
        )
        approval.require()
        approvers = [response.by for response in approval.responses]
    ctx.report_progress(2, 3, "entering the payment")
    entry = await ctx.step(enter_payment, invoice, approvers)
    ctx.report_progress(3, 3, f"entered as payment {entry}")
    return Payment(invoice=invoice.number, amount=amount, entry=entry)


# ---------------------------------------------------------------------------------------- an article to publish


class Article(BaseModel):
    file: str = Field(pattern=r"^[\w/-]+\.md$", max_length=200, description="A Markdown file of this project")


class Publication(BaseModel):
    title: str = Field(min_length=3, max_length=80)
    summary: str = Field(min_length=10, max_length=400, description="Two sentences for the overview page")
    publish_on: date = Field(description="Publication date")
    audience: Literal["everybody", "customers", "staff"]
    channels: list[Literal["website", "newsletter", "intranet"]] = Field(min_length=1)
    priority: int = Field(default=3, ge=1, le=5, description="1 is the most urgent")
    comments: bool = Field(description="May readers comment?")
    contact: str = Field(json_schema_extra={"format": "email"}, max_length=120)
    source: AnyUrl | None = Field(default=None, description="Original address, if this is a reprint")


class Text(BaseModel):
    title: str
    words: int
    text: str


@step
def read_article(file: str) -> Text:
    path = (ROOT / file).resolve()
    if not path.is_relative_to(ROOT) or not path.is_file():
        raise TerminalError(f"{file} is not a file of this project")
    text = path.read_text(encoding="utf-8")
    title = next((line.lstrip("# ") for line in text.splitlines() if line.startswith("#")), path.stem)
    return Text(title=title, words=len(text.split()), text=text)


@step
def check_links(file: str, text: str) -> int:
    """Check that every linked file exists. Returns the number of links."""
    links = re.findall(r"\]\(([^)#:]+\.md)[^)]*\)", text)
    missing = [link for link in links if not ((ROOT / file).parent / link).is_file()]
    if missing:
        raise TerminalError(f"{file} has broken links: {', '.join(missing)}")
    return len(links)


@step
def write_page(details: Publication, text: str) -> str:
    target = file_for_writing(re.sub(r"[^a-z0-9]+", "-", details.title.lower()) + ".html")
    body = "".join(f"<p>{html.escape(part)}</p>\n" for part in text.split("\n\n"))
    head = f"<!doctype html><meta charset=utf-8><title>{html.escape(details.title)}</title>"
    target.write_text(f"{head}\n<h1>{html.escape(details.title)}</h1>\n{body}", encoding="utf-8")
    return target.name


@workflow(title="Publish {article.file}")
async def publish_article(ctx: Context, article: Article) -> str:
    """Read an article, ask how to publish it, have it approved, write its page."""
    text = await ctx.step(read_article, article.file)
    ctx.report_progress(1, 4, f"{text.words} words read")
    links = await ctx.step(check_links, article.file, text.text)
    ctx.report_progress(2, 4, f"{links} link{'' if links == 1 else 's'} checked")
    details = await ctx.wait_for_input(f"How should “{text.title}” be published?", Publication)
    ctx.report_progress(3, 4, "waiting for the editor")
    shown = {**details.model_dump(mode="json"), "words": text.words, "text": text.text}
    question = f"Publish “{details.title}” for {details.audience}?"
    (await ctx.wait_for_approval(question, timeout=timedelta(days=7), payload=shown)).require()
    page = await ctx.step(write_page, details, text.text)
    ctx.report_progress(4, 4, "published")
    return page


# ------------------------------------------------------------------------------------------------ data to move


class Move(BaseModel):
    target: str = Field(default="commits", pattern=r"^[a-z_]{1,40}$", description="Name of the new table")
    at_once: int = Field(default=1, ge=1, le=100, description="Commits in one batch")
    pause_ms: int = Field(default=3_000, ge=0, le=60_000, description="Pause between batches")
    simulate_locks: bool = Field(default=True, description="Every fifth batch finds the table locked, and is retried")


class TargetBusyError(Exception):
    """A temporary error, which is worth a retry."""


def rows_of(hashes: list[str]) -> list[list[str]]:
    log = git(str(ROOT), "log", "--no-walk=unsorted", "-z", "--format=%H%x1f%an%x1f%aI%x1f%s", *hashes, "--")
    return [line.split("\x1f", 3) for line in log.strip("\0\n").split("\0")]


@step
def list_commits() -> list[str]:
    return git(str(ROOT), "rev-list", "--reverse", "--max-count=300", "HEAD").split()


@step(retry=Retry(attempts=4, delay_ms=400, backoff="exponential"))
def move_batch(target: str, hashes: list[str], is_busy: bool) -> int:
    """Insert the batch, skipping rows that exist. Returns the table's row count."""
    if is_busy and current_step().attempt < 3:
        raise TargetBusyError(f"table {target} is locked by another user")
    with closing(sqlite3.connect(file_for_writing("history.db"))) as database, database:
        database.execute(f"CREATE TABLE IF NOT EXISTS {target} (hash TEXT PRIMARY KEY, author, day, subject)")
        database.executemany(f"INSERT OR IGNORE INTO {target} VALUES (?, ?, ?, ?)", rows_of(hashes))  # noqa: S608
        count: int = database.execute(f"SELECT count(*) FROM {target}").fetchone()[0]  # noqa: S608
    return count


@step
def drop_table(target: str) -> None:
    with closing(sqlite3.connect(file_for_writing("history.db"))) as database, database:
        database.execute(f"DROP TABLE IF EXISTS {target}")


@workflow(title="Copy the git history to table {move.target}")
async def move_history(ctx: Context, move: Move) -> int:
    """Copy this project's git history into a database table, in batches."""
    hashes = await ctx.step(list_commits)
    starts = range(0, len(hashes), move.at_once)
    try:
        for number, start in enumerate(starts, 1):
            batch = hashes[start : start + move.at_once]
            is_busy = move.simulate_locks and number % 5 == 0
            count = await ctx.step(move_batch, move.target, batch, is_busy)
            ctx.report_progress(start + len(batch), len(hashes), "commits copied")
            ctx.log(f"batch {number} of {len(starts)} copied", rows=count)
            await ctx.sleep(move.pause_ms / 1_000)
    except asyncio.CancelledError:
        await ctx.step(drop_table, move.target)
        ctx.log(f"table {move.target} dropped")
        raise
    return len(hashes)


# --------------------------------------------------------------------------------------------- a report to write


class Author(BaseModel):
    name: str
    commits: int
    days: int


class ReportInput(BaseModel):
    authors: int = Field(default=4, ge=1, le=20, description="How many of the most active authors")
    hours: int = Field(default=8, ge=0, le=168, description="Hours until the report is sent")


@step
def most_active(count: int) -> list[str]:
    lines = git(str(ROOT), "shortlog", "-sn", "HEAD").splitlines()
    return [line.split("\t", 1)[1] for line in lines[:count]]


@step
def count_commits(name: str) -> Author:
    days = git(str(ROOT), "log", "--fixed-strings", f"--author={name} <", "--format=%as", "HEAD").split()
    return Author(name=name, commits=len(days), days=len(set(days)))


@step
def newest_documents() -> list[str]:
    return [path.name for path in sorted((ROOT / "docs").glob("*.md"))]


@step
def write_report(authors: list[Author], documents: list[str]) -> str:
    target = file_for_writing("report.json")
    content = {"authors": [author.model_dump() for author in authors], "documents": documents}
    target.write_text(json.dumps(content, indent=2), encoding="utf-8")
    return target.name


@workflow
async def author_figures(ctx: Context, name: str) -> Author:
    """Count one author's commits."""
    return await ctx.step(count_commits, name)


@workflow(title="Activity report")
async def activity_report(ctx: Context, report: ReportInput) -> str:
    """Collect figures about authors and documents at the same time; send the report hours later."""
    names = await ctx.step(most_active, report.authors)
    ctx.report_progress(1, 3, f"{len(names)} authors found")
    authors, documents = await ctx.gather(ctx.map(author_figures, names), ctx.step(newest_documents))
    ctx.report_progress(2, 3, f"waiting {report.hours} h until the report is sent")
    await ctx.sleep(timedelta(hours=report.hours))
    name = await ctx.step(write_report, authors, documents)
    ctx.report_progress(3, 3, "sent")
    return name


# --------------------------------------------------------------------------------------------- a receipt to write


@task(retry=3, title="Receipt for sample order {order}")
def write_receipt(order: int) -> str:
    """Write the receipt for an order in the web shop."""
    target = file_for_writing(f"receipt-{order}.txt")
    target.write_text(f"Thank you for your order {order}.\n", encoding="utf-8")
    return target.name
