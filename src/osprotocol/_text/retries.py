"""Words what a retry does with sagas that have rolled back, for the console and the terminal.

A retry normally keeps completed steps. But the steps of a saga that has rolled back were undone, so they run again, and
people need to know that. The shared phrases are constants in `errors/_consequences.py`.
"""

from typing import NamedTuple

from osprotocol.errors import _consequences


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
        """The number of repeated sagas in the run and its descendants."""
        return self.own + self.in_children


def before_retry(sagas: RepeatedSagas | None) -> str:
    """Return the notice to show before a retry: "" if no saga is repeated, and the general rule if `sagas` is None."""
    if sagas is None:
        return f"{_consequences.RETRY.capitalize()}."
    if not sagas.total:
        return ""
    kept_sentence = " The other completed steps do not run again." if sagas.keeps_work else ""
    return f"{_rollbacks(sagas).capitalize()}. In a retry, {_repetition(sagas)}.{kept_sentence}"


def after_retry(sagas: RepeatedSagas | None) -> str:
    """Return the notice on the page of the new run. `sagas` is None if they are unknown."""
    if sagas is None:
        return f"This is the new run. {_consequences.RETRY.capitalize()}."
    if not sagas.total:
        return "This is the new run. It keeps the completed steps of the old run."
    kept_sentence = " It keeps the other completed steps of the old run." if sagas.keeps_work else ""
    return f"This is the new run. {repetition_clause(sagas).capitalize()}.{kept_sentence}"


def repetition_clause(sagas: RepeatedSagas | None) -> str:
    """Return a clause such as ``a saga was rolled back, so ...``; "" if there are no such sagas, or `sagas` is None."""
    return f"{_rollbacks(sagas)}, so {_repetition(sagas)}" if sagas is not None and sagas.total else ""


def _rollbacks(sagas: RepeatedSagas) -> str:
    if sagas.total == 1:
        return "a saga was rolled back" + (" in a child run" if sagas.in_children else "")
    if not sagas.in_children:
        return f"{sagas.total:,} sagas were rolled back"
    return f"{sagas.total:,} sagas were rolled back" + (", also in child runs" if sagas.own else " in child runs")


def _repetition(sagas: RepeatedSagas) -> str:
    return _consequences.RETRY_SAGA if sagas.total == 1 else _consequences.RETRY_SAGAS
