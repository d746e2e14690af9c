"""What happens to an expense: somebody else approves it, it is booked once, and its owner gets a mail."""

from datetime import timedelta
from decimal import Decimal
from uuid import UUID

from django.contrib.auth.models import User
from pydantic import BaseModel

from claims.models import FINANCE, Booking, Expense
from claims.tasks import PATIENTLY, tell_owner
from osprotocol import Context, File, step, workflow


class Claim(BaseModel):
    """What an approver sees. A vote counts for exactly this, the content of the receipt included."""

    expense: UUID
    owner: str
    purpose: str
    amount: Decimal
    receipt: File


@step(retry=PATIENTLY)
def load(pk: UUID) -> tuple[Claim, list[str]]:
    expense = Expense.objects.select_related("owner").get(pk=pk)
    receipt = File(expense.receipt, expense.receipt_name)
    owner = expense.owner.username
    claim = Claim(expense=pk, owner=owner, purpose=expense.purpose, amount=expense.amount, receipt=receipt)
    approvers = User.objects.filter(groups__name=FINANCE, is_active=True).values_list("username", flat=True)
    if not approvers:
        raise LookupError(f"the group {FINANCE} has no members")  # the step is retried until it has one
    return claim, list(approvers)


@step(transaction="default", retry=PATIENTLY)
def book(pk: UUID, amount: Decimal, approved_by: str) -> None:
    Booking.objects.create(expense_id=pk, amount=amount, approved_by=approved_by)
    Expense.objects.filter(pk=pk).update(status=Expense.Status.BOOKED)


@step(retry=PATIENTLY)
def close(pk: UUID, status: str) -> None:
    Expense.objects.filter(pk=pk).update(status=status)


@workflow
async def reimburse(ctx: Context, pk: UUID) -> str:
    claim, approvers = await ctx.step(load, pk)
    approval = await ctx.wait_for_approval(
        f"Pay {claim.amount} EUR to {claim.owner}?",
        payload=claim,
        approvers=approvers,
        four_eyes=True,
        timeout=timedelta(days=30),
    )
    if approval.approved:
        await ctx.step(book, pk, claim.amount, approval.approved_by)
    else:
        await ctx.step(close, pk, approval.outcome)
    await ctx.start(tell_owner, pk)
    return approval.outcome
