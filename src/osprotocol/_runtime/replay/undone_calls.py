"""`UndoneCalls`: finds the new calls that may repeat an at-most-once call of a discarded saga.

When a retry begins a rolled-back saga again, it *discards* the saga's records, and leaves an `UndoneCall` marker for
each call that may not be safe to repeat. A person has to confirm any new call that may repeat one of these *discarded
calls*. They are unrelated to `History.undone`, the pool of failed steps that a retry executes again.

Different arguments prove nothing here, because the steps before the call have new results. So every new call of the
same name is suspected, until the discarded call is *settled*, which means matched with one new call. A wrong suspicion
costs only an unnecessary question.

For example, the saga at ``2`` has called ``charge(7)`` at ``2.1.5``, and begins again with the branch ``2.3``. Then:

- Any ``charge`` at the corresponding position ``2.3.5`` settles the discarded call.
- So does ``charge(7)`` at another position.
- ``charge(8)`` at another position is a suspect, unless the discarded call is already settled.

`_runtime/operations/requests/uncertain_calls.py` calls `take`, and records what was settled as `RepeatedCall` markers.
"""

from collections.abc import Iterable
from typing import NamedTuple

from osprotocol._lifecycle.positions import are_concurrent, groups_around
from osprotocol._runtime.replay.marker_index import MarkerIndex
from osprotocol._runtime.stored.markers import RepeatedCall, UndoneCall


class Repetition(NamedTuple):
    """The discarded call that a new call may repeat.

    Attributes:
        earlier: the position of the discarded call.
        settles: the positions of the discarded calls that the new call accounts for, so that other calls are no longer
            suspected of repeating them. It is empty if the new call is only a suspect.
    """

    earlier: str
    settles: tuple[str, ...] = ()


class UndoneCalls:
    """The discarded calls of one step or workflow.

    Args:
        markers: the markers of the run.
        kind: ``step`` or ``child``.
        name: the name of the step or workflow.
        is_at_most_once: whether it is declared at-most-once. If it is not, a discarded call counts only if the run that
            it started may have executed an at-most-once step.
    """

    def __init__(self, markers: MarkerIndex, kind: str, name: str, *, is_at_most_once: bool) -> None:
        self._markers = markers
        self._arguments_by_position: dict[str, str] = {}
        """The digest of the arguments of each discarded call, by its position."""
        for position, marker in markers.of_class(UndoneCall):
            facts = UndoneCall.Facts.parse(markers.value_of(position, marker))
            if (facts.kind, facts.name) == (kind, name) and (is_at_most_once or facts.nested):
                self._arguments_by_position[position] = facts.arguments
        self._repeater_by_position = {marker.earlier: position for position, marker in markers.of_class(RepeatedCall)}
        """The position of the new call that has settled a discarded call, by the position of the discarded call."""

    def take(self, position: str, argument_digests: Iterable[str]) -> Repetition | None:
        """Return the discarded call that the call at `position` may repeat, or None, and note what it settles.

        The note is only in memory. `argument_digests` has a digest of the call's arguments for each way in which they
        can be passed, such as by position or by keyword.
        """
        repetition = self._find(position, argument_digests) if self._arguments_by_position else None
        if repetition is not None:
            self._repeater_by_position |= dict.fromkeys(repetition.settles, position)
        return repetition

    def _find(self, position: str, argument_digests: Iterable[str]) -> Repetition | None:
        """Match a call by its position in the saga, else by its arguments, else as a mere suspect."""
        arguments_by_position = self._arguments_by_position
        # There are several if sagas are nested, or if a saga was discarded more than once.
        corresponding = self._markers.earlier_positions(position)
        in_place = tuple(earlier for earlier in corresponding if earlier in arguments_by_position)
        if in_place:
            return Repetition(in_place[-1], settles=in_place)
        # A call that this very position has settled in an earlier pass still counts, so that a replay gets the same
        # answer.
        unsettled = [
            earlier
            for earlier in arguments_by_position
            if self._repeater_by_position.get(earlier, position) == position
        ]
        digests = set(argument_digests)
        for earlier in unsettled:
            if arguments_by_position[earlier] in digests:
                return Repetition(earlier, settles=(earlier,))
        for earlier in unsettled:
            # A call in a branch parallel to the saga is not suspected.
            if not are_concurrent(self._saga_of(earlier), position):
                return Repetition(earlier)
        return None

    def _saga_of(self, position: str) -> str:
        """Return the position of the outermost discarded saga that contains a discarded call."""
        # The groups come innermost first. A discarded saga's own position is not inside its discarded body.
        return next((group for group in groups_around(position) if not self._markers.is_discarded(group)), position)
