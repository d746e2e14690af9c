"""Detects what a step consumes or changes besides its own copies of the arguments.

A step gets copies of the data in its arguments, but iterators, streams, live objects and closures cannot be copied. A
replay skips the step, so it neither advances those iterators nor changes those objects, and later code would see
something else than on the first pass. `StepCall` in `call.py` uses three independent checks for that:

- `register_iterators` catches a second step that gets the same iterator. `note_replayed` tells it of replayed steps.
- `Bookmarks` rewinds iterators between the tries of one step.
- `OriginalsSnapshot`, taken before the first try, warns of changed objects after the last.

An `Identity` (`_runtime/calls/identity.py`) describes what one call receives: its `arguments`, and the `captured_state`
that it gets without a copy, as through its closure. Its `scope` is what exists outside the run, such as module-level
variables, which a replay is not expected to restore. `scope.name_of` finds an object that is such a variable or
directly in one; `scope.reaches` and `identity.is_shared` also find objects deeper inside.
"""

import weakref
from collections.abc import Callable
from functools import cached_property, partial
from typing import Any, NamedTuple

from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import Identity, has_changed
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.credentials import without_renewals
from osprotocol._runtime.hosting.hosted import hosting
from osprotocol._runtime.signals import Unwind
from osprotocol._values.inspection.kinds import LIVE_KINDS, container_base_of, is_native, kind_of
from osprotocol._values.inspection.streams import bookmark, is_single_use, sources_of
from osprotocol._values.state.snapshots import Difference as Change
from osprotocol._values.state.snapshots import Extent, Snapshot
from osprotocol.errors import InvalidValueError

_MAX_WATCHED_PARTS = 500
"""How many objects and items `OriginalsSnapshot` compares for one step. This bounds its cost; further changes go
unnoticed."""
_ADVICE = "pass a list or bytes instead, or open it in the step"


class IteratorUse(NamedTuple):
    """The step that last received an iterator.

    Attributes:
        iterator: returns the iterator; None once it has been freed, after which its `id` may be reused.
        step: the name of the step.
        is_replayed: the step was not executed in this pass, so the items that it had read are still in the iterator.
    """

    iterator: Callable[[], Any]
    step: str
    is_replayed: bool


class _IteratorUses(dict[int, IteratorUse]):
    """The last use of each iterator in this pass, by the iterator's `id`."""


def note_replayed(attempt: Attempt, name: str, identity: Identity) -> None:
    """Note that the result of the step `name` came from the journal, so that its iterators are still unread."""
    for source in _sources(identity):
        attempt.local(_IteratorUses)[id(source)] = IteratorUse(_reference(source), name, is_replayed=True)


def register_iterators(attempt: Attempt, name: str, position: str, identity: Identity) -> None:
    """Register the iterators of a step that is about to be executed, and check whether an earlier step has had them.

    If an executed step has, this pass is still correct but a replay would not be, so the run gets a warning.

    Raises:
        Unwind: an iterator still has the items that a replayed step had consumed. The run is stopped for a person.
        InvalidValueError: instead of the warning, if the workflow is strict.
    """
    iterator_uses = attempt.local(_IteratorUses)
    sources = _sources(identity)
    reused = [
        source for source in sources if id(source) in iterator_uses and iterator_uses[id(source)].iterator() is source
    ]
    uses = [iterator_uses[id(source)] for source in reused if not identity.is_shared(source)]
    replayed_use = next((use for use in uses if use.is_replayed), None)
    if replayed_use is not None:
        text = (
            f"At position {position}, step {name} gets an iterator that step {replayed_use.step} has read from, but a "
            f"replay does not read it again, so it would get the same items; {_ADVICE}"
        )
        attempt.stop_for_mismatch(
            Difference(position, f"step {replayed_use.step}", f"step {name} with the same iterator", text, {})
        )
        raise Unwind
    if uses:
        problem = f"is an iterator that step {uses[0].step} has read from, so a replay cannot continue here; {_ADVICE}"
        error = InvalidValueError(f"an argument of step {name!r}", (("$", problem),))
        if attempt.claim.workflow.strict:
            raise error
        attempt.claim.warn_once(str(error))
    for source in sources:
        iterator_uses[id(source)] = IteratorUse(_reference(source), name, is_replayed=False)


class Bookmarks:
    """The read positions of a call's iterators before its first try, so that a retry gets the same items."""

    def __init__(self, identity: Identity) -> None:
        self._identity = identity
        self._restorers = [(iterator, bookmark(iterator)) for iterator in iterators_of(identity)]

    def rewind(self, *, is_still_reading: bool) -> str | None:
        """Rewind the iterators for another try. Return None on success, and otherwise a text that says why not.

        `is_still_reading` says that the thread of the last try is still executing, which rules out any rewind.
        """
        argument_ids = {id(iterator) for iterator in _iterators_in_arguments(self._identity)}
        for iterator, restore in self._restorers:
            # An iterator from outside the run is meant to keep advancing, as a global would.
            must_rewind = id(iterator) in argument_ids or not self._identity.is_shared(iterator)
            if must_rewind and (is_still_reading or not restore()):
                class_name = type(iterator).__name__
                return f"not tried again, because the last try may have read from its {class_name} iterator; {_ADVICE}"
        return None


class OriginalsSnapshot:
    """A snapshot of the workflow's data and objects that a step receives without a copy, taken before it executes.

    For example, a step that appends to a list in its closure changes the workflow's own list. The comparison is a
    heuristic that leads only to a warning.
    """

    def __init__(self, identity: Identity) -> None:
        # `watched` has pairs of plain data and its content as JSON. `objects` has live objects, which are not compared
        # if the search for them stopped early (`is_cut`).
        self._scope, self._watched = identity.scope, identity.captured_state.watched
        self._objects = [] if identity.captured_state.is_cut else identity.captured_state.objects
        self._before = self._snapshot()

    def _snapshot(self) -> Snapshot:
        """Return the present state of the live objects. Each filter counts parts, so each use gets a new one."""
        return Snapshot(
            # The snapshot needs no name. The empty dict is a cache for the calls of `_extent_of`.
            "",
            self._objects,
            partial(self._extent_of, {}, self._new_skip_filter()),
            self._new_skip_filter(),
        )

    def _new_skip_filter(self) -> Callable[[Any], bool]:
        """Return a new filter that skips module-level data, and all parts beyond `_MAX_WATCHED_PARTS`."""
        parts_left = _MAX_WATCHED_PARTS

        def skips(value: Any) -> bool:
            nonlocal parts_left
            # A value counts as one part, plus its items. The built-in base class counts those without the user's code.
            base = container_base_of(type(value))
            size = 1 + (base.__len__(value) if base else 0)
            if size > parts_left:
                return True
            is_module_level_data = kind_of(value) not in LIVE_KINDS and self._scope.name_of(value) is not None
            if is_module_level_data:
                return True
            parts_left -= size
            return False

        return skips

    def _extent_of(self, holds_only_data_by_id: dict[int, bool], skips: Callable[[Any], bool], instance: Any) -> Extent:
        """Return which attributes of an object to compare.

        A library's client and a module-level object have none, and an object that holds more than data has only its
        public attributes compared.
        """
        cls, scope = type(instance), self._scope
        is_service = kind_of(instance) == "object" and (is_native(cls) or scope.is_infrastructure(cls.__module__))
        if is_service or scope.name_of(instance) is not None:
            return "none"
        return "all" if scope.holds_only_data(instance, holds_only_data_by_id, skips) else "public"

    def warn_of_changes(self, attempt: Attempt, branch: Branch, name: str) -> None:
        """Warn if the step `name` has changed an object of the snapshot.

        There is no warning if other code of the workflow may have made the change: another branch, or a task that code
        in `ctx.host` has created.
        """
        if branch.has_concurrent_code:
            return
        hosted = hosting.get()
        if hosted is not None and hosted.numbering.root.created_task_ids:
            return
        # Each change is a list of the containers on the way to it, from the outermost. Below, `lineage[1:]` leaves out
        # the snapshot's root, which is only the list `_objects`.
        changed = [[value] for value, before in self._watched if has_changed(value, before)]
        # A client that renews its credentials has not changed in a way that matters.
        differences = without_renewals(
            self._before.differences(self._snapshot()), lambda value: kind_of(value) == "object"
        )
        changed += [
            [node.holder for node in difference.node.lineage[1:]]
            for difference in differences
            if self._matters(difference)
        ]
        for holders in changed:
            is_outside_run = any(map(self._scope.reaches, holders))
            if not is_outside_run:
                description = f"a {type(holders[0]).__name__} of its workflow"
                text = f"step {name!r} has changed {description}, which a replay will not do; return it instead"
                attempt.claim.warn_once(text)

    def _matters(self, difference: Change) -> bool:
        """Return whether a replay would miss a change.

        A change of a container's items always matters. A changed attribute does not if it is a `cached_property`, or
        holds more than data, as a connection does, because the object creates these again when it needs them.
        """
        cls = type(difference.node.holder)
        return difference.part == "items" or any(
            not isinstance(getattr(cls, name, None), cached_property)
            and self._scope.holds_only_data(difference.after.get(name), {})
            for name in difference.keys
        )


def _iterators_in_arguments(identity: Identity) -> list[Any]:
    """Return the single-use iterators in a call's arguments, without those in its closure or its object."""
    # `content` is None if all arguments are scalars. `live` lists the objects in them that are not data.
    content = identity.arguments.content
    return [] if content is None else [live for _, live in content.live if is_single_use(live)]


def iterators_of(identity: Identity) -> list[Any]:
    """Return the iterators and streams that a call receives, in its arguments or otherwise, without duplicates."""
    iterators = (*_iterators_in_arguments(identity), *identity.captured_state.iterators)
    return list({id(iterator): iterator for iterator in iterators}.values())


def _sources(identity: Identity) -> list[Any]:
    """Return a call's iterators and the iterators that they read from, as ``islice(rows, 10)`` reads from ``rows``."""
    return [source for iterator in iterators_of(identity) for source in sources_of(iterator)]


def _reference(iterator: Any) -> Callable[[], Any]:
    """Return a function that returns the iterator.

    The reference is weak where possible, so that files are closed when the workflow is done with them.
    """
    try:
        return weakref.ref(iterator)
    except TypeError:
        return lambda: iterator
