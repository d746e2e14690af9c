"""Tracks what a step consumes or changes outside its own copies: iterators, streams, objects and closures."""

from __future__ import annotations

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
from osprotocol._values.inspection.kinds import LIVE, base_of, is_native, kind_of
from osprotocol._values.inspection.streams import bookmark, is_single_use, sources_of
from osprotocol._values.state.snapshots import Difference as Change
from osprotocol._values.state.snapshots import Extent, Snapshot
from osprotocol.errors import InvalidValueError
from osprotocol.protocol._observers import unobserved

_WATCHED_PARTS = 500
_ADVICE = "pass a list or bytes instead, or open it in the step"


class IteratorUse(NamedTuple):
    """The step that last received an iterator.

    Attributes:
        iterator: returns the iterator, if it still exists.
        is_replayed: the step was not executed here, so what it had read is still in the iterator.
    """

    iterator: Callable[[], Any]
    step: str
    is_replayed: bool


class _IteratorUses(dict[int, IteratorUse]):
    """By the id of an iterator, the step that received it in this pass."""


def note_replayed(attempt: Attempt, name: str, identity: Identity) -> None:
    """Note that a step's result came from the journal, so that it read nothing from its iterators."""
    for source in _sources(identity):
        attempt.local(_IteratorUses)[id(source)] = IteratorUse(_reference(source), name, True)


def register_iterators(attempt: Attempt, name: str, position: str, identity: Identity) -> None:
    """Register the iterators of a step that is about to be executed.

    Raises:
        Unwind: one of them still has items that a replayed step had consumed; a person is asked.
        InvalidValueError: that would happen after a replay, and the workflow is strict.
    """
    iterator_uses = attempt.local(_IteratorUses)
    sources = _sources(identity)
    reused = [one for one in sources if id(one) in iterator_uses and iterator_uses[id(one)].iterator() is one]
    uses = [iterator_uses[id(one)] for one in reused if not identity.is_shared(one)]
    replayed = next((reader for reader in uses if reader.is_replayed), None)
    if replayed is not None:
        text = (
            f"At position {position}, step {name} gets an iterator that step {replayed.step} has read from, but a "
            f"replay does not read it again, so it would get the same items; {_ADVICE}"
        )
        attempt.stop_for_mismatch(
            Difference(position, f"step {replayed.step}", f"step {name} with the same iterator", text, {})
        )
        raise Unwind
    if uses:
        problem = f"is an iterator that step {uses[0].step} has read from, so a replay cannot continue here; {_ADVICE}"
        error = InvalidValueError(f"an argument of step {name!r}", (("$", problem),))
        if attempt.claim.workflow.strict:
            raise error
        attempt.claim.warn_once(str(error))
    for source in sources:
        iterator_uses[id(source)] = IteratorUse(_reference(source), name, False)


class Bookmarks:
    """The read positions of a call's iterators before its first try."""

    def __init__(self, identity: Identity) -> None:
        self._identity = identity
        self._marks = [(one, bookmark(one)) for one in iterators_of(identity)]

    def rewind(self, *, is_still_reading: bool) -> str | None:
        """Rewind the iterators for another try. Return why that is not possible, or None."""
        argument_ids = {id(one) for one in _in_arguments(self._identity)}
        for iterator, restore in self._marks:
            # An iterator from outside the run is meant to keep advancing, as a global would.
            must_rewind = id(iterator) in argument_ids or not self._identity.is_shared(iterator)
            if must_rewind and (is_still_reading or not restore()):
                kind = type(iterator).__name__
                return f"not tried again, because the last try may have read from its {kind} iterator; {_ADVICE}"
        return None


class Originals:
    """The data and the objects of its run that a step receives without a copy, as they are before it executes."""

    @unobserved
    def __init__(self, identity: Identity) -> None:
        self._scope, self._watched = identity.scope, identity.captured_state.watched
        self._objects = [] if identity.captured_state.is_cut else identity.captured_state.objects
        self._before = self._snapshot()

    def _snapshot(self) -> Snapshot:
        return Snapshot("", self._objects, partial(self._extent_of, {}, self._limit()), self._limit())

    def _limit(self) -> Callable[[Any], bool]:
        """Return a filter that skips module-level data, and whatever exceeds `_WATCHED_PARTS`."""
        left = _WATCHED_PARTS

        def skips(value: Any) -> bool:
            nonlocal left
            size = 1 + (base.__len__(value) if (base := base_of(type(value))) else 0)
            if size > left or (kind_of(value) not in LIVE and self._scope.name_of(value) is not None):
                return True
            left -= size
            return False

        return skips

    def _extent_of(self, known: dict[int, bool], skips: Callable[[Any], bool], instance: Any) -> Extent:
        cls, scope = type(instance), self._scope
        is_service = kind_of(instance) == "object" and (is_native(cls) or scope.is_infrastructure(cls.__module__))
        if is_service or scope.name_of(instance) is not None:
            return "none"
        return "all" if scope.holds_only_data(instance, known, skips) else "public"

    @unobserved
    def warn_of_changes(self, attempt: Attempt, branch: Branch, name: str) -> None:
        """Warn if the step has changed one, unless other code of the workflow may have done that meanwhile."""
        if branch.has_code_beside or ((hosted := hosting.get()) is not None and hosted.numbering.root.born):
            return
        changed = [[value] for value, before in self._watched if has_changed(value, before)]
        differences = without_renewals(self._before.differences(self._snapshot()), lambda one: kind_of(one) == "object")
        changed += [[node.holder for node in one.node.lineage[1:]] for one in differences if self._matters(one)]
        for holders in changed:
            if not any(map(self._scope.reaches, holders)):
                what = f"a {type(holders[0]).__name__} of its workflow"
                text = f"step {name!r} has changed {what}, which a replay will not do; return it instead"
                attempt.claim.warn_once(text)

    def _matters(self, difference: Change) -> bool:
        """Return whether a change is more than a filled `cached_property` or a new connection, which come back."""
        cls = type(difference.node.holder)
        return difference.part == "items" or any(
            not isinstance(getattr(cls, name, None), cached_property)
            and self._scope.holds_only_data(difference.after.get(name), {})
            for name in difference.keys
        )


def _in_arguments(identity: Identity) -> list[Any]:
    content = identity.arguments.content
    return [] if content is None else [live for _, live in content.live if is_single_use(live)]


def iterators_of(identity: Identity) -> list[Any]:
    """Return what a call receives that can be read only once."""
    return list({id(one): one for one in (*_in_arguments(identity), *identity.captured_state.iterators)}.values())


def _sources(identity: Identity) -> list[Any]:
    return [source for iterator in iterators_of(identity) for source in sources_of(iterator)]


def _reference(iterator: Any) -> Callable[[], Any]:
    """Return a reference, weak where possible, so that files are closed when the workflow is done with them."""
    try:
        return weakref.ref(iterator)
    except TypeError:
        return lambda: iterator
