"""The codec of the column `journal.digest` for steps, child runs and requests.

A `Fingerprint` says which call a record is of. `CallDetails` may follow it, and say how that call was made::

    step        ARGUMENTS PARTS ~ KINDS / STATE / TEXT / NAMES / HELD / ATTRIBUTES / FLAGS / PRIVATE
    child run   ARGUMENTS ~ KINDS
    ctx.start   ARGUMENTS ~ KINDS / START_KEY
    request     ARGUMENTS PARTS . RULES
    details     @(NAMES   @TWIN ...   @lost   @#DRAWS

Databases of the releases have these texts, so none may change, and no new fact is added here.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import compress
from typing import NamedTuple

ARGUMENTS_LENGTH = 16
"""The number of characters in the digest of all arguments."""
UNCERTAIN_GENERATED_VALUES = "?"
"""The checksum of a call whose draws are unknown, or were in doubt when it was made."""

_PATH_LENGTH = 5
_PART_LENGTH = 11
_FLAG_LETTERS = "ouxip"
_CACHED = 256
"""Calls of one step mostly differ in their arguments alone, so the rest is converted once."""


class IdentityFlags(NamedTuple):
    """What limits the comparison of a call.

    Attributes:
        is_opaque, is_unknown, is_cut: see `CapturedState`.
        has_iterators: it receives an iterator, directly or through an object or a closure.
        is_portable: release 0.2.0 may have made its digest of bytecode or of a library's storage, and it has neither.
    """

    is_opaque: bool = False
    is_unknown: bool = False
    is_cut: bool = False
    has_iterators: bool = False
    is_portable: bool = False


class IdentityDigests(NamedTuple):
    """Digests of what the JSON of the arguments omits; see `CapturedState`.

    `kinds` includes the types of the data in the arguments, and `text` their keys. A run's input has only `kinds`.
    """

    kinds: str = ""
    state: str = ""
    text: str = ""
    names: str = ""
    held: str = ""
    attributes: str = ""
    flags: IdentityFlags = IdentityFlags()
    private: str = ""


class Fingerprint(NamedTuple):
    """What a record keeps of a call, so that a later pass or attempt can recognize it.

    Attributes:
        arguments: the digest of all arguments; for a request, of what people read.
        parts: a short digest of each part of the arguments, if they have several. Read it with `unpack_parts`.
        identity: None for a request, and in the records of releases up to 62416b8 and of a `PlainTaskCall`.
        rules: the digest of a request's rules. Empty in version 0.1, where `arguments` covers them too.
        start_key: the digest of the idempotency key of a `ctx.start`, empty if it has none; None for other calls.
    """

    arguments: str = ""
    parts: str = ""
    identity: IdentityDigests | None = None
    rules: str = ""
    start_key: str | None = None


class Passing(NamedTuple):
    """How one argument was passed. If the parts of the fingerprint do not tell it apart, it has a `digest` instead."""

    is_keyword: bool = False
    digest: str = ""


class IdenticalCall(NamedTuple):
    """One of several equal operations in a `ctx.host`: who asked for it, and about what.

    Attributes:
        kind: digest of what they have in common.
        label: what tells it from the others in positions and keys.
        task, kin, birth: of the `Lineage` that asked for it.
        turn: its number among those of its kind in that lineage, from 1.
        exact, timeless: see `Subject`.
        count_so_far: how many of its kind had been asked for when it was stored.
    """

    kind: str
    label: str
    task: str
    kin: str
    birth: str
    turn: str
    exact: str
    timeless: str
    count_so_far: str = ""


class CallDetails(NamedTuple):
    """How a call was made. Two records with other details may still be of the same call.

    Attributes:
        names: its arguments by name, in order. None if a step had none, or a release up to 0.3.0 wrote the record.
        identical_calls: its own, those of the operations around it, and those of operations before it that have no record.
        lost_race: it ended after another branch had won.
        generated_values: the checksum of the random values and times that its code had seen; empty if it had seen none.
    """

    names: Mapping[str, Passing] | None = None
    identical_calls: tuple[IdenticalCall, ...] = ()
    lost_race: bool = False
    generated_values: str = ""


# -------------------------------------------------------------------- writing


def format_fingerprint(fingerprint: Fingerprint) -> str:
    """Return the text of a fingerprint, by which equal calls are looked up."""
    text = fingerprint.arguments + fingerprint.parts
    if fingerprint.identity is not None:
        text += f"~{_format_identity(fingerprint.identity)}"
    if fingerprint.rules:
        text += f".{fingerprint.rules}"
    if fingerprint.start_key is not None:
        text += f"/{fingerprint.start_key}"
    return text


@lru_cache(_CACHED)
def format_origin(origin: tuple[str, str]) -> str:
    """Return what follows the arguments and parts of a step whose identity is only its function's name and package."""
    return format_fingerprint(Fingerprint(identity=IdentityDigests(*origin)))


@lru_cache(_CACHED)
def _format_identity(identity: IdentityDigests) -> str:
    *digests, flags, private = identity
    letters = "".join(compress(_FLAG_LETTERS, flags))
    return "/".join((*digests, letters, private)).rstrip("/")


def pack_parts(parts: Iterable[tuple[str, str]]) -> str:
    """Return the `parts` of a fingerprint, given the digests of the path and of the value of each."""
    return "".join(map("".join, sorted(parts)))


def with_details(digest: str | None, details: CallDetails) -> str:
    """Return the text that a record stores, given that of its fingerprint."""
    text = with_names(digest, details.names)
    for identical_call in details.identical_calls:
        text += format_identical_call(identical_call)
    if details.lost_race:
        text += "@lost"
    if details.generated_values:
        text += f"@#{details.generated_values}"
    return text


def with_names(digest: str | None, names: Mapping[str, Passing] | None) -> str:
    """As `with_details`, for a call that has no others."""
    if names is None:
        return digest or ""
    return f"{digest or ''}@({' '.join(map(_format_name, names.items()))}"


@lru_cache(_CACHED)
def _format_name(argument: tuple[str, Passing]) -> str:
    name, passing = argument
    if passing.digest:
        return f"{name}:{passing.digest}"
    return f"{name}=" if passing.is_keyword else name


def format_identical_call(identical_call: IdenticalCall) -> str:
    """Return the text of a twin, which `parse_details` reads."""
    return "@" + ",".join(identical_call)


# -------------------------------------------------------------------- reading


def split_digest(stored: str) -> tuple[str, str]:
    """Return the texts of the fingerprint and of the details. Joined, they are the stored text again."""
    fingerprint, separator, details = stored.partition("@")
    return fingerprint, separator + details


def parse_fingerprint(text: str, is_start: bool = False) -> Fingerprint:
    """Return the fields of a fingerprint. Its text does not tell whether it is that of a `ctx.start`."""
    start_key = None
    if is_start:
        text, _, start_key = text.partition("/")
    text, has_identity, rest = text.partition("~")
    identity = _parse_identity(rest) if has_identity else None
    text, _, rules = text.partition(".")
    return Fingerprint(text[:ARGUMENTS_LENGTH], text[ARGUMENTS_LENGTH:], identity, rules, start_key)


@lru_cache(_CACHED)
def _parse_identity(text: str) -> IdentityDigests:
    digests = dict(zip(IdentityDigests._fields, text.split("/"), strict=False))
    letters = digests.pop("flags", "")
    flags = IdentityFlags._make(map(letters.__contains__, _FLAG_LETTERS))
    if letters.strip(_FLAG_LETTERS):
        flags = flags._replace(is_opaque=True)  # an unknown flag may hide anything
    return IdentityDigests(flags=flags, **digests)


def unpack_parts(parts: str) -> dict[str, str]:
    """Return the digest of each part's value, by the digest of its path."""
    starts = range(0, len(parts), _PART_LENGTH)
    return {parts[at : at + _PATH_LENGTH]: parts[at + _PATH_LENGTH : at + _PART_LENGTH] for at in starts}


@lru_cache(_CACHED)
def parse_details(text: str) -> CallDetails:
    """Return the fields of the details. Unknown ones are skipped, so copy the text to pass a record on."""
    names = None
    identical_calls = []
    lost_race = False
    generated_values = ""
    for item in text.split("@"):
        if item.startswith("("):
            names = _parse_names(item.removeprefix("("))
        elif item.startswith("#"):
            generated_values = item.removeprefix("#")
        elif item == "lost":
            lost_race = True
        elif len(fields := item.split(",")) == len(IdenticalCall._fields):
            identical_calls.append(IdenticalCall(*fields))
    return CallDetails(names, tuple(identical_calls), lost_race, generated_values)


@lru_cache(_CACHED)
def _parse_names(text: str) -> Mapping[str, Passing]:
    names = {}
    for argument in text.split():
        name, _, digest = argument.partition(":")
        names[name.rstrip("=")] = Passing(name.endswith("="), digest)
    return names
