"""Formats and parses the column ``journal.digest`` of steps, child runs and requests.

The journal keeps digests of a call's arguments instead of the arguments, so that a replay or retry can recognize the
call. A `Fingerprint` says which call a record belongs to. `CallDetails` may follow it, from the first ``@`` on, and say
how that call was made. The spaces in this grammar are not stored::

    step        ARGUMENTS PARTS ~ KINDS / STATE / TEXT / NAMES / HELD / ATTRIBUTES / FLAGS / PRIVATE
    child run   ARGUMENTS ~ KINDS
    ctx.start   ARGUMENTS ~ KINDS / START_KEY
    request     ARGUMENTS PARTS . RULES
    details     @(NAMES   @IDENTICAL_CALL ...   @lost   @#GENERATED_VALUES

Existing databases contain these texts, so none may change, and no new fact is added here. The order of the fields in
`IdentityFlags`, `IdentityDigests` and `IdenticalCall` is their stored order. The digests themselves are computed in
`_runtime/calls/`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import compress
from typing import NamedTuple

ARGUMENTS_LENGTH = 16
"""The number of characters in the digest of all arguments."""
UNCERTAIN_GENERATED_VALUES = "?"
"""The checksum of a call whose generated values are unknown, or may have differed from an earlier attempt's."""

_PATH_LENGTH = 5
"""The number of characters at the start of a part that are the digest of its path. The rest is that of its value."""
_PART_LENGTH = 11
"""The number of characters for each part in `Fingerprint.parts`."""
_FLAG_LETTERS = "ouxip"
"""The stored letter of each field of `IdentityFlags`, in the order of the fields."""
_CACHE_SIZE = 256
"""The size of the caches. Calls of one step mostly differ only in their arguments, so the rest is converted once."""


class IdentityFlags(NamedTuple):
    """The conditions that limit what a comparison of two calls can prove.

    Attributes:
        is_opaque: a part of what the call receives cannot be inspected, such as a lock or a library's client.
        is_unknown: a part that decides the result cannot be inspected, such as the items of an iterator.
        is_cut: the inspection stopped early, so the digests depend on where it stopped.
        has_iterators: the call receives an iterator, directly or through an object or a closure.
        is_portable: the digests cover neither bytecode nor a library's internal storage, although release 0.2.0 may
            have included one of these for the same call.
    """

    is_opaque: bool = False
    is_unknown: bool = False
    is_cut: bool = False
    has_iterators: bool = False
    is_portable: bool = False


class IdentityDigests(NamedTuple):
    """Digests of what the JSON of a step's arguments omits: its function, its closure and live objects.

    They are grouped by what a difference proves; `CapturedState` collects the facts. A digest is empty if there are no
    such facts. The input of a run has only `kinds`.

    Attributes:
        kinds: the names of functions and the types of data, including the data in the arguments.
        state: what may change although the call is the same, such as where its code is defined.
        text: the code of a lambda or the topic of an adapter's step, and the keys in the arguments.
        names: the variables outside the run that hold the objects which the call receives.
        held: the data in a closure, or in the record that a method is bound to.
        attributes: the classes and attributes of other objects.
        flags: what limits the comparison of these digests.
        private: the private data of library objects.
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
    """What a record keeps of a call, so that a later pass or attempt can recognize the call.

    Attributes:
        arguments: the digest of all arguments; for a request, the digest of what people read.
        parts: a short digest of each part of the arguments, such as a field, if they have several. It shows which part
            has changed. Read it with `unpack_parts`.
        identity: the digests of what the arguments' JSON omits. It is None for a request, and in the records of a
            `PlainTaskCall` and of the releases up to late 0.1 (62416b8).
        rules: the digest of a request's rules. It is empty in version 0.1, where `arguments` covers the rules too.
        start_key: the digest of the idempotency key of a `ctx.start`, or empty if it has no key; None for other calls.
    """

    arguments: str = ""
    parts: str = ""
    identity: IdentityDigests | None = None
    rules: str = ""
    start_key: str | None = None


class PassedArgument(NamedTuple):
    """How one argument was passed.

    Attributes:
        is_keyword: whether it was passed by keyword. This is not stored if there is a `digest`.
        digest: the argument's own digest, if the parts of the fingerprint do not identify the argument; otherwise
            empty.
    """

    is_keyword: bool = False
    digest: str = ""


class IdenticalCall(NamedTuple):
    """What distinguishes one of several identical calls in a `ctx.host`, such as two requests to the same model.

    Hosted tasks run in no fixed order, so a replay matches such calls by the task that made them and by their
    *subject*, such as the prompt. No field may contain a comma or an ``@``.

    Attributes:
        kind: a digest of what the identical calls have in common.
        label: distinguishes this call from the others in positions and idempotency keys.
        task: a digest of the arguments of the calling task and of its ancestors; see `Lineage`.
        kin: the same digest without dates and times.
        birth: a digest of the task's index among its siblings, and of those of its ancestors.
        turn: the number of the call among that task's calls of this kind, counted from 1.
        exact: the digest of the subject.
        timeless: the digest of the subject without dates and times, which may differ in the next pass.
        count_so_far: how many calls of this kind had been made when this one was stored.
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
    """How a call was made. Two records with different details may still belong to the same call.

    Attributes:
        names: how each argument was passed, by name and in order. None if a step had no arguments, or a release up to
            0.3.0 wrote the record.
        identical_calls: the entries for this call, for the operations around it, and for earlier operations that have
            no record of their own.
        lost_race: whether the call ended after another branch had won.
        generated_values: the checksum of the random values and times that the code had seen before the call; empty if
            it had seen none.
    """

    names: Mapping[str, PassedArgument] | None = None
    identical_calls: tuple[IdenticalCall, ...] = ()
    lost_race: bool = False
    generated_values: str = ""


# -------------------------------------------------------------------- writing


def format_fingerprint(fingerprint: Fingerprint) -> str:
    """Return the stored text of a fingerprint, which is also the key for looking up equal calls."""
    text = fingerprint.arguments + fingerprint.parts
    if fingerprint.identity is not None:
        text += f"~{_format_identity(fingerprint.identity)}"
    if fingerprint.rules:
        text += f".{fingerprint.rules}"
    if fingerprint.start_key is not None:
        text += f"/{fingerprint.start_key}"
    return text


@lru_cache(_CACHE_SIZE)
def format_origin(origin: tuple[str, str]) -> str:
    """Return the ``~`` part of the fingerprint of a step that is identified by its function alone.

    `origin` has the digests of the function's name and package, which become `IdentityDigests.kinds` and
    `IdentityDigests.state`.
    """
    return format_fingerprint(Fingerprint(identity=IdentityDigests(*origin)))


@lru_cache(_CACHE_SIZE)
def _format_identity(identity: IdentityDigests) -> str:
    """Return the digests and flag letters joined by slashes, without the empty fields at the end."""
    *digests, flags, private = identity
    letters = "".join(compress(_FLAG_LETTERS, flags))
    return "/".join((*digests, letters, private)).rstrip("/")


def pack_parts(parts: Iterable[tuple[str, str]]) -> str:
    """Return the text of `Fingerprint.parts`, given the digests of each part's path and value."""
    return "".join(map("".join, sorted(parts)))


def with_details(digest: str | None, details: CallDetails) -> str:
    """Return the full text that a record stores: `digest`, the text of its fingerprint, followed by the details."""
    text = with_names(digest, details.names)
    for identical_call in details.identical_calls:
        text += format_identical_call(identical_call)
    if details.lost_race:
        text += "@lost"
    if details.generated_values:
        text += f"@#{details.generated_values}"
    return text


def with_names(digest: str | None, names: Mapping[str, PassedArgument] | None) -> str:
    """Return the same text as `with_details`, for a call whose only details are the names of its arguments."""
    if names is None:
        return digest or ""
    return f"{digest or ''}@({' '.join(map(_format_name, names.items()))}"


@lru_cache(_CACHE_SIZE)
def _format_name(argument: tuple[str, PassedArgument]) -> str:
    name, passing = argument
    if passing.digest:
        return f"{name}:{passing.digest}"
    return f"{name}=" if passing.is_keyword else name


def format_identical_call(identical_call: IdenticalCall) -> str:
    """Return the stored text of an `IdenticalCall`, which `parse_details` reads."""
    return "@" + ",".join(identical_call)


# -------------------------------------------------------------------- reading


def split_digest(stored: str) -> tuple[str, str]:
    """Split a stored text into its fingerprint and its details. The details keep their leading ``@``."""
    fingerprint, separator, details = stored.partition("@")
    return fingerprint, separator + details


def parse_fingerprint(text: str, is_start: bool = False) -> Fingerprint:
    """Return the fields of a fingerprint's text, which must not include the details.

    `is_start` says that the call is a `ctx.start`. The text does not show that, and a slash means something else there.
    """
    start_key = None
    if is_start:
        text, _, start_key = text.partition("/")
    text, has_identity, rest = text.partition("~")
    identity = _parse_identity(rest) if has_identity else None
    text, _, rules = text.partition(".")
    return Fingerprint(text[:ARGUMENTS_LENGTH], text[ARGUMENTS_LENGTH:], identity, rules, start_key)


@lru_cache(_CACHE_SIZE)
def _parse_identity(text: str) -> IdentityDigests:
    digests = dict(zip(IdentityDigests._fields, text.split("/"), strict=False))
    letters = digests.pop("flags", "")
    flags = IdentityFlags._make(map(letters.__contains__, _FLAG_LETTERS))
    if letters.strip(_FLAG_LETTERS):
        flags = flags._replace(is_opaque=True)  # A flag that this release does not know may hide anything.
    return IdentityDigests(flags=flags, **digests)


def unpack_parts(parts: str) -> dict[str, str]:
    """Return the digest of each part's value, by the digest of its path."""
    starts = range(0, len(parts), _PART_LENGTH)
    return {parts[start : start + _PATH_LENGTH]: parts[start + _PATH_LENGTH : start + _PART_LENGTH] for start in starts}


@lru_cache(_CACHE_SIZE)
def parse_details(text: str) -> CallDetails:
    """Return the fields of the text of a call's details.

    Unknown details are skipped, so copy the text itself to pass a record on. The result is cached and must not be
    changed.
    """
    names = None
    identical_calls = []
    lost_race = False
    generated_values = ""
    for detail in text.split("@"):
        if detail.startswith("("):
            names = _parse_names(detail.removeprefix("("))
        elif detail.startswith("#"):
            generated_values = detail.removeprefix("#")
        elif detail == "lost":
            lost_race = True
        elif len(fields := detail.split(",")) == len(IdenticalCall._fields):
            identical_calls.append(IdenticalCall(*fields))
    return CallDetails(names, tuple(identical_calls), lost_race, generated_values)


@lru_cache(_CACHE_SIZE)
def _parse_names(text: str) -> Mapping[str, PassedArgument]:
    """Parse space-separated arguments: ``NAME`` by position, ``NAME=`` by keyword, or ``NAME:DIGEST``."""
    names = {}
    for argument in text.split():
        name, _, digest = argument.partition(":")
        names[name.rstrip("=")] = PassedArgument(name.endswith("="), digest)
    return names
