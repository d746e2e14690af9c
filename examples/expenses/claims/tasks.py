"""Mail has a queue of its own, so that a slow mail server holds up no booking."""

from uuid import UUID

from django.contrib.auth.models import User
from django.core.mail import send_mail

from claims.models import FINANCE, Expense
from osprotocol import Retry, task

PATIENTLY = Retry(12, delay_ms=250)
"""Outlasts a restart of the database or the mail server."""


@task(queue="mail", retry=PATIENTLY)
def tell_owner(pk: UUID) -> None:
    expense = Expense.objects.select_related("owner").get(pk=pk)
    text = f"{expense.amount} EUR for {expense.purpose}"
    send_mail(f"Your expense is {expense.status}", text, None, [expense.owner.email])


@task(queue="mail", retry=PATIENTLY, schedule="0 2 * * *", zone="Europe/Berlin")
def remind_finance() -> int:
    waiting = Expense.objects.filter(status=Expense.Status.WAITING).count()
    if waiting:
        addresses = User.objects.filter(groups__name=FINANCE, is_active=True).values_list("email", flat=True)
        send_mail("Expenses are waiting", f"Waiting for approval: {waiting}", None, list(addresses))
    return waiting
