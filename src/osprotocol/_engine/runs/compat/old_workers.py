"""Keeps new runs from older workers that would misread them, and repairs what such workers leave behind.

Workers of several releases can share a database during an upgrade. A worker executes only the runs whose *format* it
knows (see `_lifecycle/formats.py`), so a start that uses a newer feature needs a newer format. An older worker may also
store a run as ready that this release would hold, which the claimer corrects with these functions.
"""

from operator import attrgetter
from typing import Any

from osprotocol._compat import NEWER_OPTIONS
from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.decide import poison_request
from osprotocol._lifecycle.formats import FIRST_FORMAT, STABLE_REPLAY
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.value_formats import format_of
from osprotocol._store.transaction import Transaction
from osprotocol._values.type_metadata import has_metadata
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import Workflow

_newer_start_options = attrgetter(*NEWER_OPTIONS)
"""Returns the values of the options of a start that release 0.2.0 does not know."""
_newer_declared_options = attrgetter(*NEWER_OPTIONS.keys() - {"queue"})
"""The same for the options that a workflow declares, except for its queue, which is not stored with its runs."""


def format_of_start(workflow: Workflow[..., Any], data: bytes, options: RunOptions) -> int:
    """Return the lowest format that keeps a new run from workers that would misread its input or ignore an option."""
    # `data` is the JSON of the input. Only its type metadata, if any, can require a newer format.
    format = format_of(data) if has_metadata(data) else FIRST_FORMAT
    # The two tuples are concatenated. An option counts as used if its value is truthy.
    has_newer_option = any(_newer_start_options(options) + _newer_declared_options(workflow.options))
    # `_keep_ms` is the workflow's own retention time, the option ``keep``.
    if has_newer_option or workflow._keep_ms is not None:
        return max(format, STABLE_REPLAY)
    return format


def correct_readiness(transaction: Transaction, run: RunState) -> None:
    """Correct the row of a run that is stored as ready although something, such as a pause, holds it.

    An older release treats every cancelled run that has yet to clean up as ready.
    """
    transaction.apply(run.key, c.Note("run.status"))  # any event makes `decide` derive the readiness again
    # If a later claim in this commit fails, `Claimer.claim` drops all staged changes. This change must stay.
    transaction.keep_staged()


def hold_overlooked_poison(transaction: Transaction, run: RunState) -> bool:
    """Hold a ready run for a person's decision if it has crashed too many workers. Return whether it was held.

    Such a *poison* run is normally held when its worker dies. But a release up to 0.2.0 may have recovered it, and
    cannot read the crash count of a run in a later format.
    """
    # `deaths` counts the workers in a row that died while executing the run. A run with a cancel is never held here.
    if run.deaths < limits.DEATHS_BEFORE_POISON or run.cancel != "none":
        return False
    transaction.apply(run.key, poison_request(transaction.next_request_key(), run.deaths))
    transaction.keep_staged()
    return True
