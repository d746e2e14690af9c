"""Section 8: approvals whose approvers may change what they approve."""

import asyncio
from decimal import Decimal
from typing import Annotated, Any

from pydantic import AfterValidator, BaseModel, Field, computed_field

from osprotocol.context import Context
from osprotocol.errors import InvalidAnswerError, RequestClosedError, RunFailedError, StaleRequestError
from osprotocol.execution import Execution
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.request import Approval
from osprotocol.protocol.run import RunStatus
from osprotocol.workflow import Workflow
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, Shaky, refused
from tests.conformance.scenarios.scenario import scenario


class Refund(BaseModel):
    """What is approved."""

    order: int
    amount: int = Field(ge=1)

    def model_post_init(self, context: Any) -> None:
        """Refuse what the schema does not know."""
        if self.amount == 13:
            raise ValueError("brings bad luck")


ASKED = Refund(order=7, amount=500)
LESS = Refund(order=7, amount=400)


def _asks(h: Harness, config: ApprovalConfig | None = None) -> Workflow[..., Refund | None]:
    async def flow(ctx: Context) -> Refund | None:
        approval = await ctx.wait_for_approval("Refund?", payload=ASKED, edit=Refund, config=config)
        return approval.value if approval.approved else None

    return h.define(flow)


async def _changed_by_ann(h: Harness, config: ApprovalConfig) -> Execution[Refund | None]:
    execution = await h.start(_asks(h, config))
    await execution.approve(value=LESS, by="ann")
    return execution


@scenario(8)
async def an_approval_gives_the_approved_value(h: Harness) -> None:
    """With edit, approval.value is the payload as its type when nobody changed it, and None after a rejection."""
    execution = await h.start(_asks(h))
    (request,) = execution.requests
    assert (request.schema_, request.original) == (Refund.model_json_schema(), None)
    await execution.approve()
    assert await h.result(execution) == ASKED
    execution = await h.start(_asks(h))
    await execution.reject()
    assert await h.result(execution) is None


@scenario(8)
async def an_approver_may_change_the_value(h: Harness) -> None:
    """approve(value=...) approves that value; the request says who changed it, and what it was."""
    execution = await h.start(_asks(h))
    closed = await execution.approve("too much", value={"order": 7, "amount": 400}, by="ann")
    assert (closed.status, closed.payload, closed.original) == ("approved", LESS.model_dump(), ASKED.model_dump())
    assert [(one.by, one.approved, one.changed) for one in closed.responses] == [("ann", True, True)]
    assert await h.result(execution) == LESS
    (changed,) = [event for event in await h.events(execution) if event.type == "request.changed"]
    assert (changed.data["by"], changed.data["payload"]) == ("ann", LESS.model_dump())


@scenario(8)
async def votes_count_for_one_version(h: Harness) -> None:
    """A change begins a new revision with another digest: earlier votes do not count, and everybody votes again."""
    execution = await h.start(_asks(h, ApprovalConfig(required_approvals=2, reject_threshold=2)))
    first = await execution.approve(by="ann")
    first = await execution.reject(by="eve")
    changed = await first.approve(value=LESS, by="bob")
    assert (changed.status, changed.revision, changed.payload) == ("open", 2, LESS.model_dump())
    assert changed.digest != first.digest
    assert [response.by for response in changed.responses] == ["bob"]
    assert (await changed.approve(by="eve")).status == "approved"
    assert await h.result(execution) == LESS


@scenario(8)
async def a_vote_on_an_earlier_version_is_refused(h: Harness) -> None:
    """A vote that saw an earlier version is refused, and so is one that does not say which version it means."""
    config = ApprovalConfig(required_approvals=2)
    execution = await h.start(_asks(h, config))
    (before,) = execution.requests
    await execution.approve(value=LESS, by="ann")
    with refused(StaleRequestError):
        await before.approve(by="bob")
    with refused(StaleRequestError):
        await execution.approve(by="bob")
    with refused(StaleRequestError):
        await execution.reject(by="bob")
    assert await h.status(execution) is RunStatus.AWAITING
    await execution.approve(by="bob", seen=execution.requests[0].seen)
    assert await h.result(execution) == LESS


@scenario(8)
async def the_same_value_is_the_same_version(h: Harness) -> None:
    """Who approves with the value that is asked about approves that version; the same again changes nothing."""
    execution = await _changed_by_ann(h, ApprovalConfig(required_approvals=2))
    before = await h.types(execution)
    again = await execution.approve(value=LESS, by="ann")
    assert (again.revision, await h.types(execution)) == (2, before)
    closed = await execution.approve(value=LESS, by="bob")
    assert (closed.status, closed.revision) == ("approved", 2)
    assert await h.result(execution) == LESS


@scenario(8)
async def a_late_change_is_refused(h: Harness) -> None:
    """After the decision nobody changes the value, not even who decided."""
    execution = await _changed_by_ann(h, ApprovalConfig())
    closed = (await h.client.requests(open=False, run_id=execution.id)).items[0]
    with refused(RequestClosedError) as caught:
        await execution.approve(value=ASKED, by="ann", request_id=closed.id)
    assert (caught.error.outcome, caught.error.closed_by) == ("approved", "ann")
    assert await h.result(execution) == LESS


@scenario(8)
async def an_invalid_change_is_refused_with_every_path(h: Harness) -> None:
    """A change that does not fit is refused with 422 and each field's path, and nothing changes."""
    execution = await h.start(_asks(h))
    before = await h.types(execution)
    with refused(InvalidAnswerError) as caught:
        await execution.approve(value={"order": "x", "amount": 0})
    assert caught.error.http_status == 422
    assert {path for path, _ in caught.error.problems} == {"$.order", "$.amount"}
    assert await h.types(execution) == before
    assert execution.requests[0].payload == ASKED.model_dump()


@scenario(8)
async def without_edit_nobody_changes_the_payload(h: Harness) -> None:
    """An approval that was asked without edit takes no other value."""

    @h.workflow
    async def flow(ctx: Context) -> bool:
        return (await ctx.wait_for_approval("go?", payload=1)).approved

    execution = await h.start(flow)
    with refused(InvalidAnswerError):
        await execution.approve(value=2)
    await execution.approve(value=1)
    assert await h.result(execution) is True


@scenario(8)
async def the_worker_has_the_last_word_on_a_change(h: Harness) -> None:
    """A change that fits the schema but not the type is refused by the worker, which asks about the payload again."""
    execution = await h.start(_asks(h))
    await execution.approve(value={"order": 7, "amount": 13})
    assert await h.status(execution) is RunStatus.AWAITING
    (request,) = execution.requests
    assert (request.revision, request.payload, request.original) == (3, ASKED.model_dump(), None)
    assert "bad luck" in (request.message or "")
    await request.approve()
    assert await h.result(execution) == ASKED


@scenario(8, CLOCK)
async def silence_approves_no_change(h: Harness) -> None:
    """With auto_approve_on_timeout, a value that somebody changed is not approved when the request expires."""
    config = ApprovalConfig(required_approvals=2, timeout_ms=5_000, auto_approve_on_timeout=True)
    untouched, changed = await h.start(_asks(h, config)), await _changed_by_ann(h, config)
    await h.advance(5)
    assert await h.result(untouched) == ASKED
    assert await h.result(changed) is None


@scenario(8)
async def a_json_schema_stands_for_a_type(h: Harness) -> None:
    """edit takes a JSON Schema where there is no type; the value is plain JSON then."""

    @h.workflow
    async def flow(ctx: Context) -> object:
        schema = {"type": "object", "properties": {"to": {"type": "string", "minLength": 2}}}
        return (await ctx.wait_for_approval("Send?", payload={"to": "ann"}, edit=schema)).value

    execution = await h.start(flow)
    with refused(InvalidAnswerError):
        await execution.approve(value={"to": "b"})
    await execution.approve(value={"to": "bob"})
    assert await h.result(execution) == {"to": "bob"}


@scenario(8)
async def edit_needs_a_payload_that_fits(h: Harness) -> None:
    """Without a payload, with one that is not of the type, and with a schema that is none, the code gets an error."""

    @h.workflow
    async def flow(ctx: Context, payload: object, edit: dict[str, object] | None) -> None:
        await ctx.wait_for_approval("Refund?", payload=payload, edit=edit or Refund)

    for payload, edit, told in (
        (None, None, "needs a payload"),
        ({"order": 7}, None, "$.amount: Field required"),
        ({"order": 7}, {"type": "thing"}, "is not a JSON Schema: $.type"),
    ):
        error = await h.error(await h.start(flow, payload, edit), RunFailedError)
        assert told in error.message, error


@scenario(8, CRASH)
async def a_change_survives_a_crash(h: Harness) -> None:
    """The open version and its votes survive a crash, and a replay gives the code the value that was approved."""
    values = []

    @h.workflow
    async def flow(ctx: Context) -> None:
        config = ApprovalConfig(required_approvals=2)
        values.append((await ctx.wait_for_approval("Refund?", payload=ASKED, edit=Refund, config=config)).value)
        await ctx.wait_for_approval("go?")

    execution = await h.start(flow)
    await execution.approve(value=LESS, by="ann")
    await h.restart()
    execution = await h.again(execution)
    await execution.requests[0].approve(by="bob")
    await h.settle()
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    await h.result(execution)
    assert len(values) >= 2
    assert all(value == LESS for value in values)


@scenario(8)
async def a_retry_keeps_the_changed_value(h: Harness) -> None:
    """A retry does not ask again, and goes on with the value that was approved."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> Refund:
        approval = await ctx.wait_for_approval("Refund?", payload=ASKED, edit=Refund)
        await ctx.step(shaky.step)
        return approval.value

    execution = await h.start(flow)
    await execution.approve(value=LESS)
    await h.error(execution, RunFailedError)
    assert await h.result(await execution.retry()) == LESS


@scenario(8)
async def a_fork_asks_about_the_payload_again(h: Harness) -> None:
    """A fork that has to ask again asks about what the code asked, not about what people made of it."""

    @h.workflow
    async def flow(ctx: Context) -> Refund:
        config = ApprovalConfig(approvers=["ann", "bob"], required_approvals=2)
        approval = await ctx.wait_for_approval("Refund?", payload=ASKED, edit=Refund, config=config)
        await ctx.step(h.note, "paid")
        return approval.value

    execution = await h.start(flow)
    changed = await execution.approve(value=LESS, by="ann")
    await changed.approve(by="bob")
    assert await h.result(execution) == LESS
    forked = await execution.fork("note")
    await h.status(forked)
    (request,) = forked.requests
    assert (request.payload, request.revision) == (ASKED.model_dump(), 1)
    await forked.approve(by="ann")
    await forked.approve(by="bob")
    assert await h.result(forked) == ASKED


@scenario(8, CRASH)
async def code_that_would_lose_a_change_stops(h: Harness) -> None:
    """Code that no longer lets people change the payload stops where they approved something else."""

    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("Refund?", payload=ASKED, edit=Refund)
        await ctx.wait_for_approval("go?")

    async def rewritten(ctx: Context) -> None:
        await ctx.wait_for_approval("Refund?", payload=ASKED)
        await ctx.wait_for_approval("go?")

    changed, untouched = [await h.start(h.define(flow, name="refunding")) for _ in range(2)]
    await changed.approve(value=LESS)
    await untouched.approve()
    await h.settle()
    changed = await h.redeploy(changed, rewritten)
    untouched = await h.again(untouched)
    await changed.approve()
    await untouched.approve()
    await h.result(untouched)
    assert await h.status(changed) is RunStatus.AWAITING
    assert [request.kind for request in changed.requests] == ["attention"]


@scenario(8)
async def a_gate_gives_the_approved_value(h: Harness) -> None:
    """execution.wait_for_approval takes edit too, and gives the value to who asked."""

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.wait_for_input("first?")
        return await ctx.step(h.note, "end")

    execution = await h.start(flow)

    async def decide() -> Refund:
        return (await execution.wait_for_approval("Refund?", payload=ASKED, edit=Refund)).value

    gate = asyncio.create_task(decide())
    await h.until(lambda: len(execution.requests) == 2)
    await execution.approve(value=LESS)
    assert await gate == LESS
    await execution.respond("x")
    assert await h.result(execution) == "end"


@scenario(8)
async def a_rejected_approval_can_be_returned_with_its_type(h: Harness) -> None:
    """An `Approval[T]` that was not approved has no value, and can be the result of a workflow all the same."""

    @h.workflow
    async def flow(ctx: Context) -> Approval[Refund]:
        return await ctx.wait_for_approval("Pay?", payload=Refund(order=1, amount=5), edit=Refund)

    execution = await h.start(flow)
    await execution.reject()
    result = await h.result(execution)
    assert (result.outcome, result.value) == ("rejected", None)


class Line(BaseModel):
    """Its validator changes the amount each time that it runs."""

    name: str
    gross: Annotated[int, AfterValidator(lambda net: net * 2)]


class Bill(BaseModel):
    note: str
    lines: list[Line]


@scenario(8, CRASH)
async def an_untouched_field_is_not_validated_twice(h: Harness) -> None:
    """The code gets the values that people saw, with and without an edit of other fields, also on replay."""
    got: list[Any] = []

    @h.workflow
    async def flow(ctx: Context) -> None:
        bill = Bill(note="", lines=[Line(name=name, gross=net) for name, net in (("a", 1), ("b", 10), ("c", 100))])
        values = [(await ctx.wait_for_approval("Pay?", payload=bill, edit=Bill)).value for _ in range(2)]
        got.append([[line.gross for line in value.lines] for value in values])
        await ctx.wait_for_approval("Done?")

    execution = await h.start(flow)
    await execution.approve()
    await h.settle()
    await execution.approve(value={"note": "no a", "lines": [{"name": "b", "gross": 20}, {"name": "C", "gross": 200}]})
    await h.settle()
    await h.restart()
    execution = await h.again(execution)
    await execution.approve()
    await h.result(execution)
    assert len(got) >= 2
    assert all(one == [[2, 20, 200], [20, 200]] for one in got)


class Order(BaseModel):
    price: Decimal
    quantity: int
    currency: str = "EUR"

    @computed_field
    @property
    def amount(self) -> Decimal:
        return self.price * self.quantity


async def orders(h: Harness, **options: Any) -> Execution[Any]:
    """A run that asks about two orders, and returns their amounts."""

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        payload = [Order(price=price, quantity=1, currency="JPY") for price in (500, 7)]
        approval = await ctx.wait_for_approval("Order?", payload=payload, edit=list[Order], **options)
        return [str(order.amount) for order in approval.value]

    return await h.start(flow)


@scenario(8)
async def an_edit_leaves_no_stale_computed_field(h: Harness) -> None:
    """The next approver is not shown the old value of a field that the type computes, and can name the same edit."""
    execution = await orders(h, required=2)
    first, second = execution.requests[0].payload
    edit = [{**first, "quantity": 190}, second]
    changed = await execution.approve(value=edit, by="ann")
    assert [order["amount"] for order in changed.payload] == ["(computed after approval)", "7"]
    await execution.approve(value=edit, by="bob")
    assert await h.result(execution) == ["95000", "7"]
    assert not [line for line in await h.log(execution) if "something else" in line]


@scenario(8)
async def an_edit_back_restores_a_computed_field(h: Harness) -> None:
    """With its inputs as they were, the payload is the one that the run asked about."""
    execution = await orders(h, required=2)
    asked = execution.requests[0].payload
    changed = await execution.approve(value=[{**asked[0], "quantity": 190}, asked[1]], by="ann")
    again = await changed.approve(value=[{**changed.payload[0], "quantity": 1}, asked[1]], by="bob")
    assert (again.payload, again.original) == (asked, None)


@scenario(8)
async def the_log_says_what_the_type_made_of_an_edit(h: Harness) -> None:
    """A default for a field that was left out is named, and so is a field that the type ignores."""
    execution = await orders(h)
    await execution.approve(value=[{"price": "500", "quantity": 1, "quantiy": 2}])
    await h.result(execution)
    [line] = [line for line in await h.log(execution) if "something else" in line]
    assert "Currency: (not set) → EUR" in line
    assert "Quantiy: 2 → (not set)" in line
