"""What a deploy did to a call, and the line of code with which its runs continue."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from osprotocol._lifecycle.saga_records import SAGA
from osprotocol._lifecycle.state import START_STEP
from osprotocol._runtime.calls.describe import OperationCall
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.summaries import Accepts
from osprotocol._values.json import decode
from osprotocol.errors import _prices

PATCH_ADVICE = (
    'Put the new code under `if ctx.patched("NAME"):`, and the old code, with its old steps, under `else:`; '
    "if you changed how a loop divides its work, put the whole loop there"
)


class Edit(NamedTuple):
    """A call that was renamed or got other arguments, at whatever position.

    Attributes:
        names: the arguments that differ.
        decorator: ``step`` or ``task``, if an option of that decorator lets the call keep its record.
        ignored: what its `ignore_changes` names so far.
    """

    old: str
    new: str
    names: frozenset[str]
    decorator: str | None = None
    ignored: tuple[str, ...] = ()

    @property
    def is_rename(self) -> bool:
        """Whether its old name is all that the call needs to keep its record."""
        return self.decorator is not None and self.names.issubset(self.ignored)

    def covers(self, other: Edit) -> bool:
        """Return whether accepting this edit also accepts another."""
        return (self.old, self.new) == (other.old, other.new) and other.names <= self.names

    def to_json(self) -> list[str]:
        """Return it for the payload of a request, from which an `accept` copies it."""
        return [self.old, self.new, *sorted(self.names)]


def accepted_edits(accepts: Accepts, source_version: str) -> Iterator[Edit]:
    """Yield the edits that people have accepted at every position, for one edition of the code."""
    for accept in accepts.unused.values():
        stored = decode(accept.value).get("edit") if accept.source_version == source_version else None
        if stored:
            old, new, *names = stored
            yield Edit(old, new, frozenset(names))


def edit_of(recorded: Recorded, asked: OperationCall) -> Edit:
    """Return how a call differs from the record of a step or a child run."""
    old, new = ((name or "").removeprefix(START_STEP) for name in (recorded.name, asked.name))
    differing, step = asked.differing(recorded), asked.step
    changed = set() if differing is None else asked.changed(recorded) or None
    is_ours = step is not None and str(getattr(step.function, "__module__", "")).startswith("osprotocol.")
    is_changed_undo = asked.kind == SAGA and bool(changed)  # it would run with the arguments that an option ignores
    if step is None or changed is None or is_ours or is_changed_undo:
        return Edit(old, new, frozenset(changed or map(parameter_of, differing or ())))
    return Edit(
        old, new, frozenset(changed), "step" if step.is_task_kept is None else "task", step.options.ignore_changes
    )


def parameter_of(path: str) -> str:
    """Return the parameter in which a part such as ``order.items[].price`` is."""
    return path.partition(".")[0].partition("[")[0]


def lines_for(edits: Iterable[Edit]) -> Iterator[str]:
    """Yield one sentence for each edited step. That for changed arguments follows `PATCH_ADVICE`."""
    names_by_step: dict[Edit, set[str]] = {}
    for edit in edits:
        names_by_step.setdefault(edit._replace(names=frozenset()), set(edit.ignored)).update(edit.names)
    for edit, names in names_by_step.items():
        options = [f'name="{edit.old}"'] * (edit.old != edit.new)
        options += [f"ignore_changes={tuple(sorted(names))!r}".replace("'", '"')] * bool(names)
        line = f"@{edit.decorator}({', '.join(options)})"
        if names.issubset(edit.ignored):
            yield f"If {edit.new} is {edit.old} under a new name, give it {line}; otherwise use ctx.patched(...)"
        else:
            condition = "Alternatively" if edit.old == edit.new else f"Or, only if {edit.new} is {edit.old} renamed"
            # The price comes first, so that no shortened text offers the option without it.
            yield (
                f"{condition}, {_prices.IGNORE_CHANGES}, if you give {edit.new} {line}. "
                "That suits a reworded text, but never an offset, an id or an amount"
            )
