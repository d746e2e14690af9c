from decimal import Decimal

from django.conf import settings
from django.core.validators import MinValueValidator
from django.db import models

FINANCE = "finance"
"""The group whose members approve expenses."""


class Expense(models.Model):
    class Status(models.TextChoices):
        WAITING = "waiting"
        BOOKED = "booked"
        REJECTED = "rejected"
        EXPIRED = "expired"

    id = models.UUIDField(primary_key=True)  # from the form, so a form that is sent twice is one expense
    owner = models.ForeignKey(settings.AUTH_USER_MODEL, models.PROTECT)
    purpose = models.CharField(max_length=200)
    amount = models.DecimalField(max_digits=8, decimal_places=2, validators=[MinValueValidator(Decimal("0.01"))])
    receipt = models.BinaryField()
    receipt_name = models.CharField(max_length=100)
    status = models.CharField(max_length=10, choices=Status, default=Status.WAITING)
    run_id = models.CharField(max_length=64)
    created_at = models.DateTimeField(auto_now_add=True)


class Booking(models.Model):
    """A line of the ledger. No constraint prevents a second one for an expense: the step's transaction does."""

    expense = models.ForeignKey(Expense, models.PROTECT)
    amount = models.DecimalField(max_digits=8, decimal_places=2)
    approved_by = models.CharField(max_length=150)
