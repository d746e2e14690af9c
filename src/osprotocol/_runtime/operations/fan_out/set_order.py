"""The order in which `ctx.map` journals the items of a set, whose own order differs from process to process."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, NamedTuple

from osprotocol._runtime.calls.compare import Difference, MatchResult
from osprotocol._runtime.calls.describe import Arguments, arguments_digest, child_digest, old_child_digest, unpacked
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.operations.callees import starts_runs, workflow_call
from osprotocol._runtime.operations.children.run_call import has_input
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.fingerprints import Fingerprint, format_fingerprint
from osprotocol._values.type_metadata import without_metadata
from osprotocol.errors import InvalidOptionError, InvalidValueError
from osprotocol.workflow import step_definition


class _Item(NamedTuple):
    """The call that an item leads to.

    Attributes:
        digests: those that a record of it may have, the current form first.
        match_result: compares it with any other record.
        is_visible: an item that looks the same would behave the same.
    """

    digests: tuple[str, ...]
    match_result: Callable[[Recorded], MatchResult]
    is_visible: bool = True


def journal_order(attempt: Attempt, position: str, fn: Callable[[Any], Any], values: list[Any]) -> list[int]:
    """Return the index of the item for each branch of the map at a position.

    An item that is in the journal keeps its branch. The others follow in the order of their digests.

    Raises:
        InvalidOptionError: two items cannot be distinguished.
        Unwind: a record matches two items equally well; a person is asked.
    """
    item_of = _child_item if starts_runs(fn) else _step_item
    items = [item_of(attempt, fn, value) for value in values]
    hidden = [item.digests[0] for item in items if not item.is_visible]
    if len(set(hidden)) < len(hidden) and not attempt.history.has_passed(position):
        raise InvalidOptionError("ctx.map", "cannot put a set in order whose objects look the same; pass a list")
    remaining = dict.fromkeys(sorted(range(len(items)), key=lambda index: items[index].digests[0]))
    indexes_by_digest: dict[str | None, list[int]] = {}
    for index in remaining:
        for digest in dict.fromkeys(items[index].digests):
            indexes_by_digest.setdefault(digest, []).append(index)
    order: dict[int, int] = {}
    unmatched = {}
    for number in range(len(items)):
        if (recorded := attempt.history.recorded.get(f"{position}.{number + 1}.1")) is not None:
            same = [index for index in indexes_by_digest.get(recorded.digest, ()) if index in remaining]
            if same:
                order[number] = number if number in same else same[0]
                del remaining[order[number]]
            else:
                unmatched[number] = recorded
    for number, recorded in unmatched.items():
        closest = _closest(attempt, recorded, {index: items[index] for index in remaining}, number)
        if closest is not None:
            order[number] = closest
            del remaining[closest]
    rest = iter(remaining)
    return [order[number] if number in order else next(rest) for number in range(len(items))]


def _closest(attempt: Attempt, recorded: Recorded, items: dict[int, _Item], number: int) -> int | None:
    """Return the item that best matches a record, although types or attributes have changed; None if none matches."""
    match_result = {index: item.match_result(recorded) for index, item in items.items()}
    highest = max(match_result.values())
    best = [index for index in items if match_result[index] is highest]
    if highest is MatchResult.OTHER:
        return None
    if len(best) == 1:
        return best[0]
    if number in best and recorded.has_old_digest:
        return number  # an earlier release, which used the set's own order
    text = f"At position {recorded.position}, the journal does not tell which item of a set it has; map over a list"
    attempt.stop_for_mismatch(Difference(recorded.position, recorded.description, "one of several objects", text, {}))
    raise Unwind


def _step_item(attempt: Attempt, fn: Callable[[Any], Any], value: Any) -> _Item:
    function, args, kwargs = unpacked(fn, (value,), {})
    identity = attempt.caller.identify(step_definition(function), Arguments(args, kwargs))
    arguments = identity.arguments

    def match_result(recorded: Recorded) -> MatchResult:
        fits = recorded.digest is None or arguments.differing(recorded.fingerprint) is None
        return max(MatchResult.CHANGED, identity.match_result(recorded, in_place=True)) if fits else MatchResult.OTHER

    old = arguments.old_digests if attempt.history.recorded else ()
    old_with_parts = (format_fingerprint(Fingerprint(digest, identity.fingerprint.parts)) for digest in old)
    return _Item((identity.digest, *old, *old_with_parts), match_result, identity.is_visible)


def _child_item(attempt: Attempt, fn: Callable[[Any], Any], value: Any) -> _Item:
    workflow, args, kwargs = workflow_call(fn, (value,), {})
    try:
        data = workflow.parameters.dump_with_losses(args, kwargs)[0]  # its branch reports them
    except InvalidValueError:  # its branch fails with this error
        return _Item((arguments_digest((value,), {}),), lambda _: MatchResult.OTHER)
    digests = child_digest(workflow, data), old_child_digest(data), first_release.child_digest(without_metadata(data))
    return _Item(
        digests, lambda one: MatchResult.SAME if has_input(attempt, one, workflow, data) else MatchResult.OTHER
    )
