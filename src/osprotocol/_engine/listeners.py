"""Who is told of what happens to a run."""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterator
from typing import Any

from osprotocol._tracing.error_log import ErrorLog
from osprotocol.engine import Listener, Update


class _Watching(weakref.ref[Any]):
    """A listener. It does not keep the object alive whose method it is."""

    __slots__ = ("by_run", "function", "has_ended", "key")
    by_run: dict[int, list[_Watching]]
    function: Callable[[Any, Update | None], None]
    has_ended: bool
    key: int

    def stop(self) -> None:
        """Tell it no more."""
        known = self.by_run.get(self.key, [])
        if self in known:
            known.remove(self)
            if not known:
                del self.by_run[self.key]

    # Two of one object are two.
    __eq__ = object.__eq__
    __hash__ = object.__hash__


class Listeners:
    """The methods that are called when something happens to a run, by the run's key."""

    def __init__(self) -> None:
        self._by_run: dict[int, list[_Watching]] = {}
        self._errors = ErrorLog()

    def __bool__(self) -> bool:
        return bool(self._by_run)

    def __iter__(self) -> Iterator[int]:
        return iter(list(self._by_run))

    def __contains__(self, key: int) -> bool:
        return key in self._by_run

    def has_unfinished(self) -> bool:
        """Return whether one of the runs has not ended. Safe from any thread."""
        return not all(one.has_ended for known in reversed([*self._by_run.values()]) for one in known)

    def add(self, key: int, listener: Listener) -> Callable[[], None]:
        """Call a bound method with each update of a run, as long as its object lives; gives what ends it."""
        method: Any = listener
        watching = _Watching(method.__self__, _Watching.stop)
        watching.by_run, watching.key, watching.function = self._by_run, key, method.__func__
        watching.has_ended = False
        self._by_run.setdefault(key, []).append(watching)
        return watching.stop

    def tell(self, key: int, update: Update | None, *, has_ended: bool = False) -> None:
        """Something happened to the run; None is the last that is heard of it."""
        for watching in list(self._by_run.get(key, ())):
            watching.has_ended = has_ended
            try:
                if (watcher := watching()) is not None:
                    watching.function(watcher, update)
            except Exception as error:  # noqa: BLE001 - the other listeners are told all the same
                self._errors.report("cannot update the handle of a run", error)

    def end(self, key: int) -> None:
        """Nothing more will be heard of the run: it was deleted, or the engine is closed."""
        self.tell(key, None)
        self._by_run.pop(key, None)
