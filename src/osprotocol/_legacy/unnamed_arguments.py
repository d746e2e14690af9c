"""Up to 0.3.0, a record did not name its arguments. So `ignore_changes` has to try the possible spellings of a call."""

from collections.abc import Collection, Iterator

from osprotocol._definition.parameter_names import ParameterNames
from osprotocol._runtime.calls.arguments import recorded_argument_count
from osprotocol._runtime.stored.fingerprints import Fingerprint
lazy from osprotocol._runtime.calls.by_name import NamedCall, spellings


def guess_changes(call: NamedCall, recorded: Fingerprint, ignored: Collection[str]) -> Iterator[set[str]]:
    """Yield each set of changed arguments that would explain a record without names.

    The guesses are that a deploy has added no argument, the ignored ones, all of them, or any single one. For
    example, if ``pay("ann", 5)`` was recorded and the call is ``pay("ann", 5, note="x")``, leaving out ``note``
    reproduces the record, so ``{"note"}`` is yielded. If no guess fits, the call counts as another call.
    """
    given, declared = call.value_by_name, call.parameters.declared
    # None if the record has no parts, and so does not show the number of its arguments.
    recorded_count = recorded_argument_count(recorded)
    single_names = [{name} for name in declared if name in given]
    for added in (set(), given.keys() & ignored, set(given), *single_names):
        if recorded_count is None or recorded_count == len(given) - len(added):
            yield from _changes_besides(call, added, recorded)
    has_one_parameter = len(declared) == 1 and call.parameters.var_keyword is None
    # If the function takes only one argument, nothing else can have changed.
    if recorded_count is None and has_one_parameter and declared == tuple(given):
        yield set(given)


def _changes_besides(call: NamedCall, added: set[str], recorded: Fingerprint) -> Iterator[set[str]]:
    """Assume that a deploy has `added` some arguments, and yield the changes under each spelling of the others."""
    order = tuple(name for name in call.parameters.declared if name not in added)
    older_arguments = {name: value for name, value in call.value_by_name.items() if name not in added}
    has_parts = recorded_argument_count(recorded) is not None
    # The signature before the deploy: the parameters in `order`, and no keyword-only ones, ``*args`` or
    # ``**kwargs``.
    for spelling in spellings(ParameterNames(order, (), "", None), older_arguments):
        slots = {name: str(index) for index, name in enumerate(order[: len(spelling.args)])}
        is_equal_by_name = {name: call.matches_slot(recorded, name, slots.get(name, name)) for name in older_arguments}
        if spelling.differing(recorded) is None:
            yield added
        elif has_parts and None not in is_equal_by_name.values():
            yield added | {name for name, is_equal in is_equal_by_name.items() if not is_equal}
