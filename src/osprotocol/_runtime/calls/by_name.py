"""Compares a call's arguments with a record by parameter name, however they were passed.

The digests in `arguments.py` depend on the *spelling* of a call: which arguments are positional, and which are
keywords. ``pay("ann", 5)`` and ``pay("ann", cents=5)`` have different digests, but are the same call. Names are also
needed for `ignore_changes`, and to say which argument a deploy has changed.

So `argument_names` returns names to store in a step's record, and `changed_names` later compares a call with them. Each
name has a `PassedArgument`, which says where the digest of its value is:

    call                           where each argument's digest is
    pay("ann", 5)                  in the fingerprint's parts, under the argument's slot
    pay("ann")                     it is the digest of all arguments, since there is only one
    *args, or too many parts       in `PassedArgument.digest`

*Parts* are the digests of single arguments and fields. An argument's *slot* is its index or its keyword.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from hashlib import sha256
from itertools import takewhile
from typing import Any, NamedTuple

from osprotocol._definition.parameter_names import ParameterNames
from osprotocol._legacy.unnamed_arguments import guess_changes
from osprotocol._runtime.calls.arguments import Arguments, is_argument_in, scalar_part_digest
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import Fingerprint, PassedArgument
from osprotocol._values.identity.content import canonical_json

_DIGEST_CHARACTERS = 10
"""The length of the digest that is stored with an argument's name."""
_BY_POSITION = PassedArgument()
_BY_KEYWORD = PassedArgument(is_keyword=True)


def argument_names(arguments: Arguments, parameters: ParameterNames, parts: str) -> dict[str, PassedArgument] | None:
    """Return the argument names to store in a step's records; None if the call has no arguments.

    `parts` are those of the call's fingerprint. The names get digests of their own only if the fingerprint is not
    enough: if it has no parts, or if arguments do not map one to one to names, as with ``*args``.
    """
    args, kwargs = arguments.args, arguments.kwargs
    if not (args or kwargs):
        return None
    # The digest of all arguments is also the digest of a single positional argument.
    is_single = len(args) == 1 and not kwargs
    if is_single and parameters.positional:
        return {parameters.positional[0]: _BY_POSITION}
    names = dict.fromkeys(parameters.positional[: len(args)], _BY_POSITION)
    has_name_for_each = len(names) == len(args)
    if kwargs:
        # This fails if `bind` has put the keywords under other names, as for ``**kwargs``.
        has_name_for_each &= tuple(parameters.bind(args, kwargs)) == (*names, *kwargs)
        names |= dict.fromkeys(kwargs, _BY_KEYWORD)
    if has_name_for_each and parts:
        return names
    return names_with_digests(argument_digests(parameters.bind(*arguments.data)))


def argument_digests(data: Mapping[str, Any]) -> dict[str, str]:
    """Return a digest of each argument's JSON data, by name."""
    return {name: sha256(canonical_json(value)).hexdigest()[:_DIGEST_CHARACTERS] for name, value in data.items()}


def names_with_digests(digests: Mapping[str, str]) -> dict[str, PassedArgument]:
    """Return the argument names to store, each with a digest of its own."""
    return {name: PassedArgument(digest=digest) for name, digest in digests.items()}


def with_equal_scalars(data: Mapping[str, Any], records: Iterable[Recorded]) -> Iterable[Recorded]:
    """Drop the records that certainly have another value for one of the integer or string arguments in `data`.

    This is a cheap filter before the full comparison, and may keep records that differ.
    """
    for name, value in data.items():
        if type(value) in (int, str):
            records = _with_scalar(name, value, records)
    return records


def _with_scalar(name: str, value: int | str, records: Iterable[Recorded]) -> list[Recorded]:
    """Return the records in which the argument `name` may have this value."""
    digest = argument_digests({name: value})[name]
    part_digest = scalar_part_digest(value)
    candidates = []
    for record in records:
        passing = (record.details.names or {}).get(name)
        if passing is None:  # The record does not list this argument, so nothing is known.
            candidates.append(record)
            continue
        # The value's digest is among the parts, or with its name, or is that of all arguments if it was the only one.
        own_digest = passing.digest or record.fingerprint.arguments
        if part_digest in record.fingerprint.parts or own_digest.startswith(digest):
            candidates.append(record)
    return candidates


def spellings(parameters: ParameterNames, value_by_name: Mapping[str, Any]) -> Iterator[Arguments]:
    """Yield each way to pass these arguments, from the most positional arguments to none.

    For ``pay(account, cents)``, that is ``("ann", 5)``, ``("ann", cents=5)`` and ``(account="ann", cents=5)``.
    """
    # Only the parameters before the first omitted one can be passed by position.
    leading = list(takewhile(value_by_name.__contains__, parameters.declared))
    for count in range(len(leading), -1, -1):
        keywords = dict(value_by_name)
        positional = tuple(keywords.pop(name) for name in leading[:count])
        yield Arguments(positional, keywords)


def changed_names(
    arguments: Arguments, parameters: ParameterNames, recorded: Recorded, ignored: Collection[str]
) -> set[str] | None:
    """Return the names of the arguments that were changed, added or removed since a record was made.

    An empty set means that all are equal. None means that the record does not show which arguments differ, which
    happens only if it has no names. Several answers may fit such a record, and the answer with the fewest names outside
    `ignored`, the step's `ignore_changes`, is chosen.
    """
    call = NamedCall(parameters, parameters.bind(arguments.args, arguments.kwargs), parameters.bind(*arguments.data))
    if recorded.details.names:
        return call.changed_since(recorded.fingerprint, recorded.details.names)
    guesses = guess_changes(call, recorded.fingerprint, ignored)
    return min(guesses, key=lambda names: (len(names.difference(ignored)), len(names)), default=None)


class NamedCall(NamedTuple):
    """The arguments of a call by parameter name.

    Attributes:
        parameters: the parameters of the step's function.
        value_by_name: the arguments as the code passed them.
        data_by_name: the same arguments as JSON data.
    """

    parameters: ParameterNames
    value_by_name: dict[str, Any]
    data_by_name: dict[str, Any]

    def changed_since(self, recorded: Fingerprint, names: Mapping[str, PassedArgument]) -> set[str]:
        """Return the names of the arguments that differ from those of a record that lists its `names`."""
        changed = self.value_by_name.keys() ^ names.keys()  # the added and the removed ones
        for index, (name, passing) in enumerate(names.items()):
            if name in self.value_by_name and not self._is_unchanged(recorded, name, passing, index):
                changed.add(name)
        return changed

    def _is_unchanged(self, recorded: Fingerprint, name: str, passing: PassedArgument, index: int) -> bool:
        """Return whether an argument equals the recorded one, which was passed as `passing` says and at `index`."""
        if recorded.parts and not passing.digest:
            slot = name if passing.is_keyword else str(index)
            return bool(self.matches_slot(recorded, name, slot))
        # With neither parts nor a digest of its own, it was the only argument.
        digest = passing.digest or recorded.arguments
        return digest.startswith(argument_digests({name: self.data_by_name[name]})[name])

    def matches_slot(self, recorded: Fingerprint, name: str, slot: str) -> bool | None:
        """Return whether the argument `name` equals the record's in a slot; None if that has no part of it there."""
        return is_argument_in(recorded, slot, self.value_by_name[name], self.data_by_name[name])
