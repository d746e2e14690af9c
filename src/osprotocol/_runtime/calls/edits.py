"""Describes how a deploy has changed a call, and advises which line of code lets the affected runs continue.

If the journal has ``notify(text="Hi")`` and the code calls ``send(text="Hello")``, the `Edit` is a rename with the
changed argument ``text``. The advice is then ``@step(name="notify", ignore_changes=("text",))``. An edit has no
position, so a person who accepts it once accepts it for every iteration of a loop.

This module cannot know that the two calls are really the same step, so the advice is conditional, and people decide.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from osprotocol._lifecycle.saga_records import SAGA
from osprotocol._lifecycle.state import START_STEP
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.summaries import Accepts
from osprotocol._values.json import decode
from osprotocol.errors import _consequences

PATCH_ADVICE = (
    'Put the new code under `if ctx.patched("NAME"):`, and the old code, with its old steps, under `else:`; '
    "if you changed how a loop divides its work, put the whole loop there"
)
"""The general advice for changed code, which is safe for any edit."""


class Edit(NamedTuple):
    """A change to the name or the arguments of a call, at any position.

    Attributes:
        old: the name of the step or workflow in the record.
        new: its name in the code.
        names: the names of the arguments that differ.
        decorator: ``step`` or ``task``, if an option of that decorator lets the call keep its record; otherwise None.
        ignored: what the step's `ignore_changes` already names.
    """

    old: str
    new: str
    names: frozenset[str]
    decorator: str | None = None
    ignored: tuple[str, ...] = ()

    @property
    def is_rename(self) -> bool:
        """Whether giving the step its old name is enough, because any differing arguments are already ignored."""
        return self.decorator is not None and self.names.issubset(self.ignored)

    def covers(self, other: Edit) -> bool:
        """Return whether accepting this edit also accepts another, which changes no further arguments."""
        return (self.old, self.new) == (other.old, other.new) and other.names <= self.names

    def to_json(self) -> list[str]:
        """Return the edit for a request's payload. An ``accept`` stores that list, and `accepted_edits` reads it."""
        return [self.old, self.new, *sorted(self.names)]


def accepted_edits(accepts: Accepts, source_version: str) -> Iterator[Edit]:
    """Yield the edits that people have accepted for this source version since the run's last recorded operation."""
    # `unused` has the events of the answers ``accept`` on which the run has yet to act.
    for accept in accepts.unused.values():
        stored = decode(accept.value).get("edit") if accept.source_version == source_version else None
        if stored:
            old, new, *names = stored
            yield Edit(old, new, frozenset(names))


def edit_of(recorded: Recorded, call: OperationCall) -> Edit:
    """Return how a call differs from the record of a step or a child run.

    The edit names a decorator only if an option can help. That needs a step or task that the user has written, and a
    record that proves which arguments have changed.
    """
    # A `ctx.start` is recorded as a step, whose name is this prefix followed by the workflow's name.
    old, new = ((name or "").removeprefix(START_STEP) for name in (recorded.name, call.name))
    # The parts of the arguments that differ, by path; None if the arguments match.
    differing = call.differing(recorded)
    # None unless the call executes a step or a task.
    step = call.step
    changed: set[str] | None = set()
    if differing is not None:
        # None means that the arguments differ, but that the record does not prove which ones.
        changed = call.changed(recorded) or None
    is_builtin_step = step is not None and str(getattr(step.function, "__module__", "")).startswith("osprotocol.")
    # An undo has yet to run, so it would run with the changed arguments that `ignore_changes` lets pass.
    is_changed_undo = call.kind == SAGA and bool(changed)
    if step is None or changed is None or is_builtin_step or is_changed_undo:
        names = changed or {parameter_of(path) for path in differing or ()}
        return Edit(old, new, frozenset(names))
    decorator = "step" if step.is_task_kept is None else "task"  # Only a task has that option.
    return Edit(old, new, frozenset(changed), decorator, step.options.ignore_changes)


def parameter_of(path: str) -> str:
    """Return the parameter that a path leads into: ``order`` for ``order.items[].price``."""
    return path.partition(".")[0].partition("[")[0]


def decorator_advice(edits: Iterable[Edit]) -> Iterator[str]:
    """Yield advice for each edited step, with the decorator line that lets it keep its records.

    The advice for changed arguments is worded as an alternative, so it must follow `PATCH_ADVICE`.
    """
    names_by_step: dict[Edit, set[str]] = {}
    for edit in edits:
        step = edit._replace(names=frozenset())  # The edits of one step differ only in their `names`.
        names_by_step.setdefault(step, set(edit.ignored)).update(edit.names)
    for edit, names in names_by_step.items():
        options = []
        if edit.old != edit.new:
            options.append(f'name="{edit.old}"')
        if names:
            options.append(f"ignore_changes={tuple(sorted(names))!r}".replace("'", '"'))
        line = f"@{edit.decorator}({', '.join(options)})"
        # Nothing more has to be ignored, so the edit is only a rename.
        if names.issubset(edit.ignored):
            yield f"If {edit.new} is {edit.old} under a new name, give it {line}; otherwise use ctx.patched(...)"
        else:
            condition = "Alternatively" if edit.old == edit.new else f"Or, only if {edit.new} is {edit.old} renamed"
            # `_prices.IGNORE_CHANGES` states the consequence of the option. It comes first, so that no shortened text
            # offers the option without it.
            yield (
                f"{condition}, {_consequences.IGNORE_CHANGES}, if you give {edit.new} {line}. "
                "That suits a reworded text, but never an offset, an id or an amount"
            )
