"""Formats and parses the column ``journal.digest`` of steps, child runs and requests.

The journal keeps *digests* (hashes) of a call's arguments instead of the arguments, so that a replay or retry can
recognize the call. `_runtime/calls/` computes the digests; this module only spells them. The column has a
`Fingerprint`, which says which call a record belongs to. `CallDetails` may follow, from the first ``@`` on, and say how
that call was made. With made-up digests::

    0123456789abcdef~k1/s2@(user cents=@lost

This step has the `arguments` ``0123456789abcdef``, and an identity with the `kinds` ``k1`` and the `state` ``s2``. It
got ``user`` by position and ``cents`` by keyword, and lost a race. `split_digest` separates the two halves, for
`parse_fingerprint` and `parse_details`; `format_fingerprint` and `with_details` write them.

In the full grammar, a word is a field of `Fingerprint`, and the spaces are not stored. IDENTITY is the fields of
`IdentityDigests` joined by slashes, without the empty ones at the end::

    step        ARGUMENTS PARTS ~ IDENTITY
    child run   ARGUMENTS ~ IDENTITY              (IDENTITY has only `kinds`)
    ctx.start   ARGUMENTS ~ IDENTITY / START_KEY  (IDENTITY has only `kinds`)
    request     ARGUMENTS PARTS . RULES

Each detail is optional, and ends at the next ``@``::

    @(user cents=    `CallDetails.names`; the parenthesis is never closed
    @A,B,C,...       the fields of an `IdenticalCall`, once for each
    @lost            `CallDetails.lost_race`
    @#CHECKSUM       `CallDetails.generated_values`

Existing databases contain these texts, and equal calls are looked up by them, so none may change. The order of the
fields in `IdentityFlags`, `IdentityDigests` and `IdenticalCall` is their stored order. The parser tolerates unknown
flags and details, but a new fact does not belong here: see "Store a new fact" in ``STORAGE-FORMAT.md``.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from itertools import compress
from typing import NamedTuple

ARGUMENTS_LENGTH = 16
"""The number of characters in the digest of all arguments."""
UNCERTAIN_GENERATED_VALUES = "?"
"""The checksum of a call whose generated values are unknown, or may have differed from an earlier attempt's."""

_PATH_LENGTH = 5
"""The length of the digest of a part's path, which says which argument or field it is. Its value's digest follows."""
_PART_LENGTH = 11
"""The number of characters for each part in `Fingerprint.parts`."""
_FLAG_LETTERS = "ouxip"
"""The stored letter of each field of `IdentityFlags`, in the order of the fields."""
_CACHE_SIZE = 256
"""The size of the caches. Calls of one step mostly differ only in their arguments, so the rest is converted once."""


class IdentityFlags(NamedTuple):
    """The conditions that limit what a comparison of two calls can prove.

    Attributes:
        is_opaque: the call receives something that cannot be inspected but rarely decides the result, such as a lock or
            a library's client. At another position, equal digests may then not prove the same call.
        is_unknown: it receives something that cannot be inspected and does decide the result, such as the items of an
            iterator. Equal digests then never prove the same call.
        is_cut: the inspection stopped early, so the digests depend on where it stopped.
        has_iterators: the call receives an iterator, directly or through an object or a closure.
        is_portable: the call has values whose raw form depends on the versions of Python or of libraries, and these
            digests do not.
    """

    is_opaque: bool = False
    is_unknown: bool = False
    is_cut: bool = False
    has_iterators: bool = False
    is_portable: bool = False


class IdentityDigests(NamedTuple):
    """Digests of what the JSON of a step's arguments omits: its function, its closure and live objects.

    A digest is empty if there are no such facts, and the input of a run has only `kinds`. The facts are grouped by what
    a difference proves; `_runtime/calls/identity.py` has the exact rules. That module and `CapturedState`, which
    collects the facts, refer to the fields by their names as strings, so rename a field in all three.

    Attributes:
        kinds: the names of functions and the types of data, including the data in the arguments. A difference proves
            another call, unless a deploy may have renamed something.
        state: what may change although the call is the same, such as where its code is defined. It proves nothing.
        text: the code of a lambda or the digest of an agent's prompt, and the keys in the arguments. A difference
            proves another call.
        names: the names of the variables, such as a module's, that hold the objects which the call receives. A
            difference proves nothing.
        held: the data in a closure, or in the model or dataclass that a method is bound to. A difference proves another
            call.
        attributes: the classes and attributes of other objects. A difference proves another call at another position.
        flags: what limits the comparison of these digests.
        private: the private data of library objects. A difference proves nothing.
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
        parts: a short digest of each *part* of the arguments, meaning one argument or one field, if there are several.
            It shows which part has changed. Read it with `unpack_parts`. This is unrelated to a step's streamed parts.
        identity: the digests of what the arguments' JSON omits. It is None for a request, and for a call that is
            described by its data alone, such as a `PlainTaskCall`.
        rules: the digest of a request's options, such as its approvers. If it is empty, `arguments` covers them.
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
        kind: a digest of what the identical calls have in common: their `ctx.host`, name and arguments.
        label: distinguishes this call from the others in positions and idempotency keys, such as "2".
        task: the id of the calling task, a digest of its coroutine's arguments and of those of its ancestors.
            `_runtime/hosting/lineage.py` computes this id and the next two, which are fallbacks for it.
        timeless_task: the same id without dates and times.
        creation_order: a digest of the task's index among its siblings, and of those of its ancestors.
        turn: the number of the call among that task's calls of this kind, counted from 1.
        exact: the digest of the subject.
        timeless: the digest of the subject without dates and times, which may differ in the next pass.
        count_so_far: how many calls of this kind had been made when this one was stored. Empty only until then.
    """

    kind: str
    label: str
    task: str
    timeless_task: str
    creation_order: str
    turn: str
    exact: str
    timeless: str
    count_so_far: str = ""


class CallDetails(NamedTuple):
    """How a call was made. Two records with different details may still belong to the same call.

    Attributes:
        names: how each argument was passed, by name and in order. None if a step had no arguments, or the record
            does not name them.
        identical_calls: in a `ctx.host`, the entry for this call. The record also carries the entries of operations
            that have no record: the groups around the call, and what its task called before, such as `ctx.uuid()`.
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
    name_digest, package_digest = origin
    return format_fingerprint(Fingerprint(identity=IdentityDigests(kinds=name_digest, state=package_digest)))


@lru_cache(_CACHE_SIZE)
def _format_identity(identity: IdentityDigests) -> str:
    """Return the digests and flag letters joined by slashes, without the empty fields at the end."""
    *digests, flags, private = identity  # The flags are the last field but one.
    letters = "".join(compress(_FLAG_LETTERS, flags))
    return "/".join((*digests, letters, private)).rstrip("/")


def pack_parts(parts: Iterable[tuple[str, str]]) -> str:
    """Return the text of `Fingerprint.parts`, given the digests of each part's path and value."""
    return "".join(map("".join, sorted(parts)))


def with_details(digest: str | None, details: CallDetails) -> str:
    """Return the full text that a record stores. Here `digest` is the text from `format_fingerprint`, or None."""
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
        # The identity of a start has only one field, so the first slash begins the start key.
        text, _, start_key = text.partition("/")
    before_identity, tilde, identity_text = text.partition("~")
    identity = _parse_identity(identity_text) if tilde else None
    digests, _, rules = before_identity.partition(".")
    arguments, parts = digests[:ARGUMENTS_LENGTH], digests[ARGUMENTS_LENGTH:]
    return Fingerprint(arguments, parts, identity, rules, start_key)


@lru_cache(_CACHE_SIZE)
def _parse_identity(text: str) -> IdentityDigests:
    digests = dict(zip(IdentityDigests._fields, text.split("/"), strict=False))
    letters = digests.pop("flags", "")
    flags = IdentityFlags._make(letter in letters for letter in _FLAG_LETTERS)
    has_unknown_letter = bool(letters.strip(_FLAG_LETTERS))
    if has_unknown_letter:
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
        # A stored entry always has every field, including `count_so_far`.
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
