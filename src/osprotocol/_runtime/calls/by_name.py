"""Compares the arguments of a call with a record by the names of their parameters, however they were passed.

A mark after the digest names the arguments: ``@(order text=`` had `order` by position and `text` by keyword. Where the
digest has no parts that tell them apart, each name has a digest of its own: ``@(order:1f0c… text:9a2b…``.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from hashlib import sha256
from itertools import takewhile
from typing import Any

from osprotocol._definition.parameter_names import ParameterNames
from osprotocol._runtime.calls.arguments import Arguments, count_in, is_argument_in, part_of
from osprotocol._runtime.marks import SEPARATOR
from osprotocol._runtime.records import MARK, WHOLE, Recorded
from osprotocol._values.identity.content import as_json

NAMES = f"{SEPARATOR}("
_CHARACTERS = 10


def mark_of(arguments: Arguments, parameters: ParameterNames, digest: str) -> str:
    """Return the mark for the records of a step's call."""
    count, kwargs = len(arguments.args), arguments.kwargs
    names = parameters.positional[:count]
    is_told_apart = len(names) == count and (digest[WHOLE] != MARK or (count < 2 and not kwargs))
    if is_told_apart and (not kwargs or tuple(parameters.bind(arguments.args, kwargs)) == (*names, *kwargs)):
        return NAMES + " ".join([*names, *map("{}=".format, kwargs)])
    return mark_with(digests_of(parameters.bind(*arguments.data)))


def digests_of(data: Mapping[str, Any]) -> dict[str, str]:
    """Return a digest of the JSON data of each argument."""
    return {name: sha256(as_json(value)).hexdigest()[:_CHARACTERS] for name, value in data.items()}


def mark_with(digests: Mapping[str, str]) -> str:
    """Return the mark in which each name has its digest."""
    return NAMES + " ".join(map(":".join, digests.items()))


def mark_in(recorded: Recorded) -> str:
    """Return the mark of a record; nothing if a release up to 0.3.0 wrote it, or the step had no arguments."""
    _, found, rest = recorded.marks.partition(NAMES)
    return found + rest.partition(SEPARATOR)[0]


def digests_in(recorded: Recorded) -> dict[str, str]:
    """Return the entries of a record's mark, each with its digest if it has one."""
    return dict(entry.partition(":")[::2] for entry in mark_in(recorded).removeprefix(NAMES).split())


def with_equal_scalars(data: Mapping[str, Any], records: Iterable[Recorded]) -> Iterable[Recorded]:
    """Drop the records that name one of these numbers or texts without its digest. It is a cheap first test."""
    for name, value in data.items():
        if type(value) in (int, str):
            whole, part = digests_of({name: value})[name], part_of(value)
            named = re.compile(rf"[( ]{name}\b")
            records = [
                one
                for one in records
                if not named.search(one.marks) or whole in (text := f"{one.digest}{one.marks}") or part in text
            ]
    return records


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
    given, data = parameters.bind(arguments.args, arguments.kwargs), parameters.bind(*arguments.data)
    if not (entries := digests_in(recorded)):
        found = _guesses(parameters, given, data, recorded.digest or "", ignored)
        return min(found, key=lambda names: (len(names.difference(ignored)), len(names)), default=None)
    digest, changed = recorded.digest or "", set(given)
    for index, (entry, own) in enumerate(entries.items()):
        name = entry.rstrip("=")
        if name not in given:
            changed.add(name)
        elif own or digest[WHOLE] == MARK:
            changed -= {name} if (own or digest).startswith(digests_of({name: data[name]})[name]) else set()
        elif is_argument_in(digest, str(index) if entry == name else name, given[name], data[name]):
            changed.remove(name)
    return changed


def _guesses(
    parameters: ParameterNames, given: dict[str, Any], data: dict[str, Any], digest: str, ignored: Collection[str]
) -> Iterator[set[str]]:
    """For a record without names, yield what has changed under each way of passing arguments that fits it."""
    count = count_in(digest)
    for added in (
        set(),
        given.keys() & ignored,
        set(given),
        *({name} for name in parameters.declared if name in given),
    ):
        order = tuple(name for name in parameters.declared if name not in added)
        kept = {name: value for name, value in given.items() if name not in added}
        for one in spellings(ParameterNames(order, (), "", None), kept) if count in (None, len(kept)) else ():
            slots = {name: str(index) for index, name in enumerate(order[: len(one.args)])}
            found = {name: is_argument_in(digest, slots.get(name, name), kept[name], data[name]) for name in kept}
            if one.differing(digest) is None:
                yield added
            elif count is not None and None not in found.values():
                yield added | {name for name, is_equal in found.items() if not is_equal}
    if count is None and len(given) == 1 and parameters.declared == tuple(given) and parameters.extra is None:
        yield set(given)
