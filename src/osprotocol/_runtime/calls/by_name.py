"""Compares the arguments of a call with a record by the names of their parameters, however they were passed.

The details of a record name its arguments. Where the parts of its fingerprint do not tell them apart, each name has a
digest of its own.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from hashlib import sha256
from itertools import takewhile
from typing import Any, NamedTuple

from osprotocol._definition.parameter_names import ParameterNames
from osprotocol._runtime.calls.arguments import Arguments, count_in, is_argument_in, part_of
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import Fingerprint, Passing
from osprotocol._values.identity.content import as_json

_CHARACTERS = 10
_BY_POSITION = Passing()
_BY_KEYWORD = Passing(is_keyword=True)


def names_of(arguments: Arguments, parameters: ParameterNames, parts: str) -> dict[str, Passing] | None:
    """Return the names for the records of a step's call, whose fingerprint has `parts`; None if it has no arguments."""
    args, kwargs = arguments.args, arguments.kwargs
    if not (args or kwargs):
        return None
    is_single = len(args) == 1 and not kwargs  # so the digest of all arguments is its own
    if is_single and parameters.positional:
        return {parameters.positional[0]: _BY_POSITION}
    names = dict.fromkeys(parameters.positional[: len(args)], _BY_POSITION)
    has_name_for_each = len(names) == len(args)
    if kwargs:
        has_name_for_each &= tuple(parameters.bind(args, kwargs)) == (*names, *kwargs)
        names |= dict.fromkeys(kwargs, _BY_KEYWORD)
    if has_name_for_each and parts:
        return names
    return names_with(digests_of(parameters.bind(*arguments.data)))


def digests_of(data: Mapping[str, Any]) -> dict[str, str]:
    """Return a digest of the JSON data of each argument."""
    return {name: sha256(as_json(value)).hexdigest()[:_CHARACTERS] for name, value in data.items()}


def names_with(digests: Mapping[str, str]) -> dict[str, Passing]:
    """Return the names of arguments that each have a digest of their own."""
    return {name: Passing(digest=digest) for name, digest in digests.items()}


def with_equal_scalars(data: Mapping[str, Any], records: Iterable[Recorded]) -> Iterable[Recorded]:
    """Drop the records that name one of these numbers or texts without its digest. It is a cheap first test."""
    for name, value in data.items():
        if type(value) in (int, str):
            records = _with_scalar(name, value, records)
    return records


def _with_scalar(name: str, value: int | str, records: Iterable[Recorded]) -> list[Recorded]:
    digest = digests_of({name: value})[name]
    part = part_of(value)
    found = []
    for record in records:
        passing = (record.details.names or {}).get(name)
        may_be_equal = (
            passing is None
            or part in record.fingerprint.parts
            or (passing.digest or record.fingerprint.arguments).startswith(digest)
        )
        if may_be_equal:
            found.append(record)
    return found


def spellings(parameters: ParameterNames, given: Mapping[str, Any]) -> Iterator[Arguments]:
    """Yield each way to pass these arguments, by position or by keyword."""
    leading = list(takewhile(given.__contains__, parameters.declared))
    for count in range(len(leading), -1, -1):
        keywords = dict(given)
        yield Arguments(tuple(map(keywords.pop, leading[:count])), keywords)


def changed_names(
    arguments: Arguments, parameters: ParameterNames, recorded: Recorded, ignored: Collection[str]
) -> set[str] | None:
    """Return the arguments that were changed, added or removed; None unless the record proves the others equal."""
    call = _NamedCall(parameters, parameters.bind(arguments.args, arguments.kwargs), parameters.bind(*arguments.data))
    if recorded.details.names:
        return call.changed_since(recorded.fingerprint, recorded.details.names)
    guesses = call.guess_changes(recorded.fingerprint, ignored)
    return min(guesses, key=lambda names: (len(names.difference(ignored)), len(names)), default=None)


class _NamedCall(NamedTuple):
    """The arguments of a call by name: as they were `given`, and as JSON `data`."""

    parameters: ParameterNames
    given: dict[str, Any]
    data: dict[str, Any]

    def changed_since(self, recorded: Fingerprint, names: Mapping[str, Passing]) -> set[str]:
        """Return the arguments that differ from those of a record with names."""
        changed = self.given.keys() ^ names.keys()
        for index, (name, passing) in enumerate(names.items()):
            if name in self.given and not self._is_unchanged(recorded, name, passing, index):
                changed.add(name)
        return changed

    def _is_unchanged(self, recorded: Fingerprint, name: str, passing: Passing, index: int) -> bool:
        if recorded.parts and not passing.digest:
            slot = name if passing.is_keyword else str(index)
            return bool(self._is_in(recorded, name, slot))
        digest = passing.digest or recorded.arguments  # it was the only argument
        return digest.startswith(digests_of({name: self.data[name]})[name])

    def _is_in(self, recorded: Fingerprint, name: str, slot: str) -> bool | None:
        return is_argument_in(recorded, slot, self.given[name], self.data[name])

    def guess_changes(self, recorded: Fingerprint, ignored: Collection[str]) -> Iterator[set[str]]:
        """For a record without names, yield what has changed under each way of passing arguments that fits it."""
        given, declared = self.given, self.parameters.declared
        count = count_in(recorded)
        single_names = [{name} for name in declared if name in given]
        for added in (set(), given.keys() & ignored, set(given), *single_names):
            if count in (None, len(given) - len(added)):
                yield from self._changes_besides(added, recorded)
        has_one_parameter = len(declared) == 1 and self.parameters.extra is None
        if count is None and has_one_parameter and declared == tuple(given):
            yield set(given)

    def _changes_besides(self, added: set[str], recorded: Fingerprint) -> Iterator[set[str]]:
        """Yield the guesses which assume that a deploy has added these arguments."""
        order = tuple(name for name in self.parameters.declared if name not in added)
        kept = {name: value for name, value in self.given.items() if name not in added}
        has_parts = count_in(recorded) is not None
        for spelling in spellings(ParameterNames(order, (), "", None), kept):
            slots = {name: str(index) for index, name in enumerate(order[: len(spelling.args)])}
            found = {name: self._is_in(recorded, name, slots.get(name, name)) for name in kept}
            if spelling.differing(recorded) is None:
                yield added
            elif has_parts and None not in found.values():
                yield added | {name for name, is_equal in found.items() if not is_equal}
