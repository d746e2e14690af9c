"""What a retry does with the sagas that have rolled back, in sentences for the console and the terminal."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol.errors import _prices


class RepeatedSagas(NamedTuple):
    """The sagas that have rolled back, and that a retry executes again from their beginning.

    Attributes:
        own: how many of them the run itself has.
        in_children: how many its descendants have.
        keeps_work: whether the retry keeps a completed step or child run outside them.
    """

    own: int = 0
    in_children: int = 0
    keeps_work: bool = False

    @property
    def total(self) -> int:
        """How many there are."""
        return self.own + self.in_children


def before_retry(sagas: RepeatedSagas | None) -> str:
    """Return what a retry will do with the sagas; "" if it repeats none, and the general rule if they are unknown."""
    if sagas is None:
        return f"{_prices.RETRY.capitalize()}."
    if not sagas.total:
        return ""
    kept = " The other completed steps do not run again." if sagas.keeps_work else ""
    return f"{_rollbacks(sagas).capitalize()}. In a retry, {_repetition(sagas)}.{kept}"


def after_retry(sagas: RepeatedSagas | None) -> str:
    """Return the notice on the page of the new run. `sagas` is None if they are unknown."""
    if sagas is None:
        return f"This is the new run. {_prices.RETRY.capitalize()}."
    if not sagas.total:
        return "This is the new run. It keeps the completed steps of the old run."
    kept = " It keeps the other completed steps of the old run." if sagas.keeps_work else ""
    return f"This is the new run. {repetition_clause(sagas).capitalize()}.{kept}"


def repetition_clause(sagas: RepeatedSagas | None) -> str:
    """Return that sagas were rolled back and run again, in lower case; "" if there are none, or they are unknown."""
    return f"{_rollbacks(sagas)}, so {_repetition(sagas)}" if sagas is not None and sagas.total else ""


def _rollbacks(sagas: RepeatedSagas) -> str:
    if sagas.total == 1:
        return "a saga was rolled back" + (" in a child run" if sagas.in_children else "")
    if not sagas.in_children:
        return f"{sagas.total:,} sagas were rolled back"
    return f"{sagas.total:,} sagas were rolled back" + (", also in child runs" if sagas.own else " in child runs")


def _repetition(sagas: RepeatedSagas) -> str:
    return _prices.RETRY_SAGA if sagas.total == 1 else _prices.RETRY_SAGAS
