"""Files and links in the payload of an approval."""

import asyncio
from hashlib import sha256
from typing import Any

from pydantic import BaseModel

from osprotocol import File, Link
from osprotocol.context import Context
from osprotocol.errors import AttachmentNotFoundError, InvalidAnswerError, StaleRequestError
from tests.conformance.scenarios.harness import CRASH, Harness, refused
from tests.conformance.scenarios.scenario import scenario

SCAN = File(b"\x89PNG\r\n\x1a\n" + bytes(range(256)) * 6_000, "scan.png")
NOTE = File(b"paid in full", "note.txt", "text/plain")
ORDER = Link("https://erp.example.com/orders/17", "Order 17")


class Invoice(BaseModel):
    amount: int
    scan: File
    order: Link | None = None
    more: list[File] = []
    anything: Any = NOTE


@scenario(8, CRASH)
async def a_file_is_read_as_it_was_attached(h: Harness) -> None:
    """A file in a payload may exceed the limit for payloads. The request has its digest, and gives its content."""
    empty = File(b"", "empty")

    async def scan() -> File:
        return SCAN

    @h.workflow
    async def flow(ctx: Context) -> bool:
        payload = {"files": [await ctx.step(scan), empty], "order": ORDER}
        return (await ctx.wait_for_approval("Pay?", payload=payload)).approved

    execution = await h.start(flow)
    await h.restart()
    execution = await h.again(execution)
    [request] = execution.requests
    described = {"$file": "scan.png", "type": "image/png", "size": 1_536_008, "sha256": sha256(SCAN.data).hexdigest()}
    assert request.payload["files"][0] == described
    assert request.payload["order"] == {"$link": "https://erp.example.com/orders/17", "label": "Order 17"}
    assert (await request.read_file("scan.png")).data == SCAN.data
    assert await request.read_file(empty.sha256) == empty
    await request.approve()
    assert await h.result(execution) is True


@scenario(8, CRASH)
async def a_vote_is_for_the_content_of_a_file(h: Harness) -> None:
    """A request about a file of the same name and size but other content takes no vote meant for the first."""

    @h.workflow
    async def flow(ctx: Context, file: File) -> None:
        await ctx.wait_for_approval("Pay?", payload=file)

    first, second = [await h.start(flow, File(data, "invoice.txt")) for data in (b"500", b"900")]
    with refused(StaleRequestError):
        await second.approve(seen=first.requests[0].seen)


@scenario(8, CRASH)
async def an_edit_keeps_the_files(h: Harness) -> None:
    """The approved value has its files and links again, with a type and without, also on replay."""
    got: list[Any] = []

    @h.workflow
    async def flow(ctx: Context) -> None:
        invoice = Invoice(amount=500, scan=SCAN, order=ORDER, more=[NOTE])
        typed = await ctx.wait_for_approval("Pay?", payload=invoice, edit=Invoice)
        plain = await ctx.wait_for_approval("Book?", payload={"note": NOTE, "order": ORDER}, edit={"type": "object"})
        got.append((typed.value, plain.value))
        await ctx.wait_for_approval("Done?")

    execution = await h.start(flow)
    await execution.approve(value={**execution.requests[0].payload, "amount": 450, "more": []})
    await h.settle()
    await execution.approve(value={"note": NOTE, "order": ORDER, "account": 7})
    await h.settle()
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    await h.result(execution)
    assert len(got) >= 2
    wanted = (Invoice(amount=450, scan=SCAN, order=ORDER), {"note": NOTE, "order": ORDER, "account": 7})
    assert all(one == wanted for one in got)


@scenario(8)
async def an_edit_cannot_replace_a_file(h: Harness) -> None:
    """Approvers cannot put in a file that the run did not ask about."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("Pay?", payload=Invoice(amount=500, scan=NOTE), edit=Invoice)

    execution = await h.start(flow)
    for other in (File(b"unpaid", "note.txt", "text/plain"), {"$file": "note.txt", "data": "eA=="}):
        with refused(InvalidAnswerError):
            await execution.approve(value={"amount": 500, "scan": other})


@scenario(8)
async def a_description_alone_opens_no_file(h: Harness) -> None:
    """Data that describes the file of another run does not give access to it."""

    @h.workflow
    async def owner(ctx: Context) -> None:
        await ctx.wait_for_approval("Pay?", payload=NOTE)

    @h.workflow
    async def other(ctx: Context, payload: dict[str, Any]) -> None:
        await ctx.wait_for_approval("Pay?", payload=payload)

    copied = await h.start(other, (await h.start(owner)).requests[0].payload)
    with refused(AttachmentNotFoundError):
        await copied.requests[0].read_file("note.txt")


@scenario(8)
async def the_file_of_a_gate_goes_with_it_to_a_retry(h: Harness) -> None:
    """A gate can have a file. A retry that asks again has it too, even after the first run was deleted."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_input("Name?")

    first = await h.start(flow)
    gate = asyncio.create_task(first.wait_for_approval("Continue?", payload={"scan": SCAN}))
    await h.until(lambda: len(first.requests) == 2)
    await first.cancel()
    await asyncio.gather(gate, return_exceptions=True)
    await h.settle()
    second = await first.retry()
    [again] = await h.client.requests(kind="approval")
    await second.cancel()
    await h.settle()
    await h.client.delete(first.id)
    assert again.run_id == second.id
    assert await again.read_file("scan.png") == SCAN
