from io import BytesIO
from uuid import uuid4

from django import forms
from django.contrib import messages
from django.core.exceptions import PermissionDenied
from django.db import transaction
from django.http import FileResponse
from django.shortcuts import get_object_or_404, redirect, render
from django.views.decorators.http import require_POST

import osprotocol
from claims.models import FINANCE, Expense
from claims.workflows import reimburse
from osprotocol.errors import RunError

MAX_RECEIPT_BYTES = 5_000_000

runs = osprotocol.blocking()


class ExpenseForm(forms.ModelForm):
    key = forms.UUIDField(initial=uuid4, widget=forms.HiddenInput)
    file = forms.FileField(label="Receipt", max_length=100)

    class Meta:
        model = Expense
        fields = ("purpose", "amount")

    def clean_file(self):
        if self.cleaned_data["file"].size > MAX_RECEIPT_BYTES:
            raise forms.ValidationError("A receipt may have at most 5 MB.")
        return self.cleaned_data["file"]


def home(request):
    form = ExpenseForm(request.POST, request.FILES) if request.method == "POST" else ExpenseForm()
    if form.is_valid():
        submit(request.user, **form.cleaned_data)
        return redirect("home")
    expenses = Expense.objects.filter(owner=request.user).defer("receipt").order_by("-created_at")[:50]
    inbox = runs.requests(person=request.user.username, kind="approval").items
    return render(request, "claims/home.html", {"form": form, "expenses": expenses, "inbox": inbox})


@transaction.atomic  # no worker sees the run before the expense is committed
def submit(owner, key, purpose, amount, file):
    fields = {"owner": owner, "purpose": purpose, "amount": amount, "receipt": file.read(), "receipt_name": file.name}
    expense, is_new = Expense.objects.get_or_create(pk=key, defaults=fields)
    if is_new:
        expense.run_id = runs.start(reimburse.with_options(by=owner.username), expense.pk).id
        expense.save(update_fields=["run_id"])


@require_POST
def decide(request, pk):
    run = runs.get(get_object_or_404(Expense.objects.only("run_id"), pk=pk).run_id)
    vote = run.approve if request.POST.get("vote") == "approve" else run.reject
    try:
        vote(by=request.user.username)
    except RunError as error:  # it is their own expense, they are no approver, or somebody else was quicker
        messages.error(request, str(error))
    return redirect("home")


def receipt(request, pk):
    expense = get_object_or_404(Expense, pk=pk)
    if expense.owner != request.user and not request.user.groups.filter(name=FINANCE).exists():
        raise PermissionDenied
    return FileResponse(BytesIO(expense.receipt), as_attachment=True, filename=expense.receipt_name)
