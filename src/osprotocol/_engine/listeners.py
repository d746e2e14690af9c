"""`Listeners`: the registry of the methods to call with each update of a run.

A listener is a bound method, usually of a run's handle. The registry refers to the method's object weakly, so a handle
that the program drops is freed and unregistered without an explicit call. `ChangeRouter` owns the registry and sends
the updates.
"""

import weakref
from collections.abc import Callable, Iterator
from typing import Any

from osprotocol._tracing.error_log import ErrorLog
from osprotocol.engine import Listener, Update


class _Registration(weakref.ref[Any]):
    """One listener's registration: a weak reference to the listener's object, with the function to call on it.

    Attributes:
        registrations_by_key: the registry's table, from which `stop` removes this registration.
        function: the listener's method, unbound so that it does not keep the object alive.
        has_ended: whether the last update showed that the run has ended.
        key: the run's key.
    """

    __slots__ = ("function", "has_ended", "key", "registrations_by_key")
    registrations_by_key: dict[int, list[_Registration]]
    function: Callable[[Any, Update | None], None]
    has_ended: bool
    key: int

    def stop(self) -> None:
        """Unregister the listener, if it is still registered. This is also called when its object is freed."""
        registrations = self.registrations_by_key.get(self.key, [])
        if self in registrations:
            registrations.remove(self)
            if not registrations:
                del self.registrations_by_key[self.key]

    # Weak references to the same object compare equal, but each registration must be removed on its own.
    __eq__ = object.__eq__
    __hash__ = object.__hash__


class Listeners:
    """The listeners of each run, by the run's key. Iteration and ``in`` apply to the keys that have listeners."""

    def __init__(self) -> None:
        self._registrations_by_key: dict[int, list[_Registration]] = {}
        self._errors = ErrorLog()

    def __bool__(self) -> bool:
        return bool(self._registrations_by_key)

    def __iter__(self) -> Iterator[int]:
        return iter(list(self._registrations_by_key))

    def __contains__(self, key: int) -> bool:
        return key in self._registrations_by_key

    def has_unfinished(self) -> bool:
        """Return whether any listener's run is not known to have ended. Any thread may call this."""
        # Iterate over a copy, because the event loop may change the table meanwhile. The newest runs come first,
        # because they are the likeliest to be unfinished.
        return not all(
            registration.has_ended
            for registrations in reversed([*self._registrations_by_key.values()])
            for registration in registrations
        )

    def add(self, key: int, listener: Listener) -> Callable[[], None]:
        """Call `listener` with each update of a run. Return a function that unregisters it.

        The listener must be a bound method. It is unregistered automatically when its object is freed.
        """
        method: Any = listener
        # As with any `weakref.ref`, the second argument is called with the reference when the object is freed.
        registration = _Registration(method.__self__, _Registration.stop)
        registration.registrations_by_key = self._registrations_by_key
        registration.key = key
        registration.function = method.__func__
        registration.has_ended = False
        self._registrations_by_key.setdefault(key, []).append(registration)
        return registration.stop

    def notify(self, key: int, update: Update | None, *, has_ended: bool = False) -> None:
        """Call the listeners of a run with an update, or with None to say that no more updates will come.

        `has_ended` says whether the run has ended, for `has_unfinished`. An error in a listener is logged, not raised.
        """
        for registration in list(self._registrations_by_key.get(key, ())):
            registration.has_ended = has_ended
            try:
                # Calling a weak reference returns its object, or None if the object was freed.
                if (instance := registration()) is not None:
                    registration.function(instance, update)
            except Exception as error:  # noqa: BLE001 - the other listeners must still be called
                self._errors.report("cannot update the handle of a run", error)

    def end(self, key: int) -> None:
        """Call the listeners of a run with None and remove them, because the run was deleted or the engine closed."""
        self.notify(key, None)
        self._registrations_by_key.pop(key, None)
