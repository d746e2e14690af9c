"""A customer's runs with a marker in every kind of value, and a search for it in every table of a database."""

import re
from contextlib import closing, suppress
from dataclasses import dataclass
from types import SimpleNamespace

import apsw
import httpx2
import psycopg
from psycopg import sql
from pydantic import BaseModel

from osprotocol import Context, Limit, current_step, step, task, workflow
from osprotocol.errors import ChildFailedError, StepFailedError
from tests.processes.waiting import until_it

MARKER = "Zebrastripe"
ACME = {"customer": "acme"}


def marked(place):
    """Return the marker of a place. It is one word, so that an index of words keeps it whole."""
    return f"{MARKER}{place.replace(' ', '0')}9"


TYPED_PLACES = {
    *("input", "input over http", "result", "large result", "step result", "step argument", "step model"),
    *("step dataclass", "map item", "undo argument", "checkpoint", "state", "stream", "receipt", "undo receipt"),
    *("child input", "child result", "child receipt", "failed child input", "task input", "started input"),
    *("started receipt", "chapter input", "chapter receipt", "payload", "edit", "answer", "message"),
    *("dataclass message", "unread message", "call", "reply", "exception"),
}
"""Where `live_through` puts a value of the type that it is given."""
TEXT_PLACES = {"title", "step title", "log", "progress", "error", "question", "reason", "label", "key", "http answer"}
"""Where `leave_text` puts plain text that is deleted with its run."""


def define(text_type, encrypt, sessions):
    """Return the customer's workflows and models. Their personal data has the type `text_type`."""
    is_repaired = SimpleNamespace(value=False)

    class Note(BaseModel):
        text: text_type

    @dataclass
    class Slip:
        text: text_type

    @step
    def look_up(place: str, times: int = 1) -> text_type:
        current_step().send(Note(text=marked("stream")))
        return marked(place) * times

    @step(transaction=sessions)
    def book(place: str) -> text_type:
        return marked(place)

    @step
    def refuse(text: text_type, note: Note | None = None, slip: Slip | None = None) -> None:
        raise ConnectionError("the bank is down")

    @step
    def ship(text: text_type) -> None:
        if not is_repaired.value:
            current_step().save_checkpoint(encrypt(marked("checkpoint")))
            raise ConnectionError("the carrier is down")

    @step
    def recall(text: text_type) -> None:
        if not is_repaired.value:
            raise ConnectionError("the carrier is down")

    @step(raises=(LookupError,))
    def decline() -> None:
        error = LookupError("declined")
        error.note = Note(text=marked("exception"))
        raise error

    @task
    def refuse_task(text: text_type) -> None:
        raise ConnectionError("the bank is down")

    @workflow
    async def child(ctx: Context, text: text_type) -> text_type:
        await ctx.step(book, "child receipt")
        return marked("child result")

    @workflow
    async def failing_child(ctx: Context, note: Note) -> None:
        await ctx.step(refuse, note.text)

    @workflow
    async def started(ctx: Context, text: text_type, is_first_chapter: bool = True) -> None:
        await ctx.step(book, "started receipt" if is_first_chapter else "chapter receipt")
        if is_first_chapter:
            await ctx.continue_with(marked("chapter input"), False)

    @workflow
    async def conversation(ctx: Context, text: text_type) -> text_type:
        ctx.publish(note=Note(text=marked("state")))
        await ctx.wait_for_approval("Pay?", payload=Note(text=marked("payload")), edit=Note)
        await ctx.wait_for_input("Any note?", Note)
        await ctx.wait_for_message("note", Note)
        await ctx.wait_for_message("slip", Slip)
        (await ctx.wait_for_call("ask", Note)).reply(Note(text=marked("reply")))
        await ctx.wait_for_message("never")
        return text

    @workflow
    async def order(ctx: Context, text: text_type) -> text_type:
        await ctx.step(look_up, "step result")
        await ctx.step(look_up, "large result", 5_000)
        await ctx.run(child, marked("child input"))
        await ctx.start(started, marked("started input"))
        with suppress(StepFailedError):
            await ctx.step(
                refuse, marked("step argument"), Note(text=marked("step model")), Slip(marked("step dataclass"))
            )
        await ctx.map(refuse, [marked("map item")], return_exceptions=True)
        await ctx.map(refuse_task, [marked("task input")], return_exceptions=True)
        with suppress(LookupError):
            await ctx.step(decline)
        with suppress(ChildFailedError):
            await ctx.run(failing_child, Note(text=marked("failed child input")))
        async with ctx.saga() as saga:
            saga.undo(book, "undo receipt")
            await ctx.step(book, "receipt")
            await ctx.step(ship, text)
        return marked("result")

    @workflow
    async def shipment(ctx: Context) -> None:
        async with ctx.saga() as saga:
            saga.undo(recall, marked("undo argument"))
            await ctx.map(refuse, [marked("map item")], finish=True)

    @workflow
    async def for_all_customers(ctx: Context) -> str:
        return await ctx.start(order.with_options(labels=ACME), marked("input"))

    return SimpleNamespace(**locals())


async def request_of(run, kind):
    """Wait until a run has an open request of this kind."""

    async def is_open():
        await run.refresh()
        return any(request.kind == kind for request in run.requests)

    await until_it(is_open)


async def post(served, path, key, /, **body):
    await served.token_of("ann")
    _, secret = await served.services.tokens.add("ann", "test", ("operator", "approver"), by="tests")
    headers = {"Authorization": f"Bearer {secret}", "Idempotency-Key": key}
    async with httpx2.AsyncClient(base_url=f"{served.url}/api/v1", trust_env=False) as http:
        return (await http.post(path, json=body, headers=headers)).raise_for_status().json()


async def live_through(client, served, code):
    """Fill `TYPED_PLACES` through a failure, a saga, a retry, a fork and an approval. One run is left waiting."""
    shipment = await code.shipment.with_options(labels=ACME).start()
    await request_of(shipment, "attention")
    order = await client.get(await (await code.for_all_customers.start()).result)
    assert await order.wait() == "failed"
    code.is_repaired.value = True
    await shipment.respond("retry")
    assert await shipment.wait() == "failed"
    retry = await order.retry()
    assert await retry.result == marked("result")
    assert await (await retry.fork("1")).result == marked("result")
    for run in (await client.runs(workflow=code.started.name)).items:
        assert await (await client.get(run.id)).wait() == "completed"

    start = {"workflow": code.conversation.name, "input": {"text": marked("input over http")}}
    run = await client.get((await post(served, "/runs", "start", **start, options={"labels": ACME}))["id"])
    await request_of(run, "approval")
    await run.approve(value=code.Note(text=marked("edit")), by="bob")
    await request_of(run, "input")
    await run.respond(code.Note(text=marked("answer")), by="bob")
    await run.send("unread", code.Note(text=marked("unread message")))
    await run.send("note", code.Note(text=marked("message")))
    await run.send("slip", code.Slip(marked("dataclass message")))
    await run.call("ask", code.Note(text=marked("call")))


async def leave_text(client, served):
    """Fill `TEXT_PLACES`, and the places that outlive a run."""

    @step(title="Call {name}")
    def call(name: str) -> None:
        current_step().report_progress(1, 2, marked("progress"))
        raise ConnectionError(marked("error"))

    @workflow(title="Complaint of {name}", limit=Limit(starts=10, per=3_600, key=lambda name: marked("limit key")))
    async def complaint(ctx: Context, name: str) -> None:
        ctx.log(marked("log"))
        ctx.report_progress(1, 2, marked("progress"))
        await ctx.wait_for_input(marked("question"))
        await ctx.wait_for_approval("Call back?")
        await ctx.wait_for_message("paid", key=marked("message key"))
        await ctx.step(call, marked("step title"))

    run = await complaint.with_options(labels=ACME | {"name": marked("label")}, key=marked("key")).start(
        marked("title")
    )
    await request_of(run, "input")
    await post(served, f"/runs/{run.id}/respond", marked("header"), value=marked("http answer"))
    await request_of(run, "approval")
    await run.approve(marked("reason"), by="bob")
    await post(served, "/messages", "send", name="paid", key=marked("message key"), value=marked("keyed message"))
    assert await run.wait() == "failed"
    await client.schedule("yearly", "0 0 1 1 *", client.create_run(complaint, marked("schedule input")))


def _rows_by_table(url):
    """Read every table in the catalog of a SQLite file, or of a PostgreSQL database."""
    if not url.startswith("postgresql"):
        with closing(apsw.Connection(url)) as file:
            tables = file.execute("SELECT name FROM sqlite_schema WHERE type = 'table'").fetchall()
            return {table: file.execute(f'SELECT * FROM "{table}"').fetchall() for (table,) in tables}
    with psycopg.connect(url) as database:
        catalog = "SELECT schemaname, tablename FROM pg_tables WHERE schemaname !~ '^(pg_|information_schema)'"
        select = sql.SQL("SELECT * FROM {}").format
        return {
            table: database.execute(select(sql.Identifier(schema, table))).fetchall()
            for schema, table in database.execute(catalog).fetchall()
        }


def tables_by_place(*urls):
    """Search whole databases for the marker, in any letter case. A marker that was cut short has the place "?"."""
    found = {}
    for url in urls:
        for table, rows in _rows_by_table(url).items():
            # `repr` shows the ASCII in a blob. PostgreSQL has decompressed its values, and we compress none.
            for place in re.findall(rf"{MARKER}(?:([a-z0]+)9)?", repr(rows), re.IGNORECASE):
                found.setdefault(place.lower().replace("0", " ") or "?", set()).add(table)
    return found
