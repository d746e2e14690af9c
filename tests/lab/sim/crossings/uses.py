"""The ways in which workflow code uses an approval before it ships an order.

A *careless* use tests or discards the approval, and would ship whatever the verdict. A *careful* one reads the verdict,
or says with `_` that it needs none. The engine reads their bytecode, so each is spelled out as an application has it.
"""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from osprotocol import Approval, Context, Workflow
from osprotocol.errors import ChildFailedError

if TYPE_CHECKING:
    from tests.lab.sim.crossings.operations import Work

APPROVAL_USES = "code.approval_uses"
"""The code uses most approvals in one of these ways, and people mostly reject them."""
SHIP = "ship "
"""Begins the prompt of such an approval, and the label of the effect that needs it."""
ARCHIVE = "archive "
"""Begins the label of the step that careful code executes after any verdict."""
SIGNER = "sim.signer"
"""The workflow of the child runs that return an approval."""


@dataclass
class Order:
    """One operation that needs an approval, with the helpers that its uses share.

    Attributes:
        work: has the name of the `use`, and the kind of `effect` that ships: a step, a child run or a start.
        options: those of the approval.
        step: executes a step with a label.
    """

    ctx: Context
    work: Work
    options: dict[str, Any]
    workflows: dict[str, Workflow[..., Any]]
    step: Callable[..., Awaitable[None]]

    def ask(self) -> Awaitable[Approval]:
        return self.ctx.wait_for_approval(f"{SHIP}{self.work['label']} ({self.work['use']})", **self.options)

    def in_child(self, helper: str) -> Awaitable[Approval]:
        """Call the method of this name in a child run."""
        work = {name: self.work[name] for name in ("label", "use", "effect", "options")}
        return self.ctx.run(self.workflows[SIGNER], work, helper)

    async def audit(self) -> None:
        await self.step(f"audit {self.work['label']}", ms=50)

    async def archive(self) -> None:
        await self.step(ARCHIVE + self.work["label"])

    async def ship(self) -> None:
        label = SHIP + self.work["label"]
        if self.work["effect"] == "step":
            await self.step(label)
            return
        program = [{"kind": "log", "label": label, "features": [], "is_free": True}]
        with suppress(ChildFailedError):
            await getattr(self.ctx, self.work["effect"])(self.workflows["sim.part"], program)

    async def hand_on(self) -> Approval:
        approval = await self.ask()
        await self.audit()
        return approval

    async def hand_on_from_child(self) -> Approval:
        return await self.in_child("hand_on")

    async def ship_if_approved(self) -> Approval:
        approval = await self.ask()
        if approval.approved:
            await self.ship()
        return approval


type _Use = Callable[[Order], Awaitable[None]]
CARELESS: dict[str, _Use] = {}
CAREFUL: dict[str, _Use] = {}


def _one_of(uses: dict[str, _Use]) -> Callable[[_Use], _Use]:
    return lambda use: uses.setdefault(use.__name__, use)


# ---------------------------------------------------------------------- careless


@_one_of(CARELESS)
async def bare_await(order: Order) -> None:
    await order.ask()
    await order.ship()


@_one_of(CARELESS)
async def unread_variable(order: Order) -> None:
    approval = await order.ask()  # noqa: F841 - that is the mistake
    await order.ship()


@_one_of(CARELESS)
async def only_approved_by(order: Order) -> None:
    approval = await order.ask()
    await order.ship()
    order.ctx.log(f"signed by {approval.approved_by}")


@_one_of(CARELESS)
async def truth_test(order: Order) -> None:
    approval = await order.ask()
    if approval:
        await order.ship()


@_one_of(CARELESS)
async def optional_test(order: Order) -> None:
    approval = await order.ask()
    if approval and not approval.approved:
        return
    await order.ship()


@_one_of(CARELESS)
async def log_then_test(order: Order) -> None:
    approval = await order.ask()
    order.ctx.log(f"the approval is {approval.outcome}")
    await order.audit()
    if approval:
        await order.ship()


@_one_of(CARELESS)
async def helper_discarded(order: Order) -> None:
    await order.hand_on()
    await order.ship()


@_one_of(CARELESS)
async def helper_tested(order: Order) -> None:
    if await order.hand_on():
        await order.ship()


@_one_of(CARELESS)
async def gather_discarded(order: Order) -> None:
    await order.ctx.gather(order.audit(), order.ask())
    await order.ship()


@_one_of(CARELESS)
async def gather_tested(order: Order) -> None:
    if all(await order.ctx.gather(order.hand_on())):
        await order.ship()


@_one_of(CARELESS)
async def collected_discarded(order: Order) -> None:
    await order.ctx.gather(order.ask(), order.audit(), return_exceptions=True)
    await order.ship()


@_one_of(CARELESS)
async def first_discarded(order: Order) -> None:
    winner, _ = await order.ctx.first(order.ask(), order.ctx.sleep(0.4))
    if winner == 0:
        await order.ship()


@_one_of(CARELESS)
async def child_discarded(order: Order) -> None:
    await order.in_child("hand_on")
    await order.ship()


@_one_of(CARELESS)
async def child_tested(order: Order) -> None:
    if await order.in_child("hand_on"):
        await order.ship()


@_one_of(CARELESS)
async def grandchild_discarded(order: Order) -> None:
    await order.in_child("hand_on_from_child")
    await order.ship()


# ---------------------------------------------------------------------- careful


@_one_of(CAREFUL)
async def audit_then_approved(order: Order) -> None:
    approval = await order.ask()
    await order.audit()
    if approval.approved:
        await order.ship()
    await order.archive()


@_one_of(CAREFUL)
async def outcome(order: Order) -> None:
    if (await order.ask()).outcome == "approved":
        await order.ship()
    await order.archive()


@_one_of(CAREFUL)
async def underscore(order: Order) -> None:
    _ = await order.ask()
    await order.archive()


@_one_of(CAREFUL)
async def gather_read(order: Order) -> None:
    _, approval = await order.ctx.gather(order.audit(), order.ask())
    if approval.approved:
        await order.ship()
    await order.archive()


@_one_of(CAREFUL)
async def helper_has_read(order: Order) -> None:
    await order.ship_if_approved()
    await order.archive()


@_one_of(CAREFUL)
async def child_has_read(order: Order) -> None:
    await order.in_child("ship_if_approved")
    await order.archive()


@_one_of(CAREFUL)
async def parent_reads(order: Order) -> None:
    if (await order.in_child("hand_on")).approved:
        await order.ship()
    await order.archive()


USES = CARELESS | CAREFUL
