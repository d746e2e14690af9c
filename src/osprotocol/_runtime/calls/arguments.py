"""What an operation was called with, as its journal keeps it: digests only, and of each part, so that types may grow.

A record's digest begins with one of all arguments. Behind it stand short ones of each part, where there are several:
``order.amount`` of a model, ``items[].price`` of every item together. So it can be told which part differs, and a field
that only one side knows is no difference: types gain and lose fields while runs wait.
"""

from __future__ import annotations

from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import suppress
from functools import partial
from hashlib import sha256
from inspect import Parameter
from itertools import chain, compress, islice
from math import isfinite
from operator import not_
from typing import Any, NamedTuple
from zlib import crc32

from pydantic_core import to_json

from osprotocol._foundation import limits
from osprotocol._runtime.compat import old_digests
from osprotocol._runtime.stored.fingerprints import ARGUMENTS_LENGTH, Fingerprint, pack_parts, unpack_parts
from osprotocol._text.titles import Title
from osprotocol._values.identity.bulk_content import WholeContent
from osprotocol._values.identity.content import as_json, plain
from osprotocol._values.inspection.annotations import Annotations, parameters_of
from osprotocol._values.inspection.columns import MANY, IrregularError, flat
from osprotocol._values.inspection.kinds import LIVE, SCALARS, fields_at_default, kind_of, parts_of
from osprotocol._values.inspection.streams import is_single_use
from osprotocol._values.inspection.traversal import classes_in
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK, hide, is_declared_secret, redact
from osprotocol._values.schemas.reader import schemas_at
from osprotocol._values.serialization.compiled_type import compiled_type
from osprotocol._values.serialization.core_schemas import UnsupportedTypeError
from osprotocol._values.serialization.declared_secrets import masked, schema_with_secrets, secrets_of_type
from osprotocol._values.serialization.excerpts import may_be_encrypted, serialized_form
from osprotocol.errors import InvalidValueError

_PARTS = 40
"""Arguments with more parts are compared as a whole only."""
_COUNT = "their number"
_SHORTER = (512, 128, 32, 8, 0)
"""How many characters or items are left of long values: less and less, until all fit."""
_NAME_CHARACTERS = 64
_BY_KEYWORD = (Parameter.POSITIONAL_OR_KEYWORD, Parameter.KEYWORD_ONLY)


class OldDigests(NamedTuple):
    """The digests that the first two releases gave the arguments of a call."""

    second_release: str  # 62416b8
    first_release: str  # 376b92e


class Arguments:
    """The arguments of a call, read once. The default `reader` is portable; see `Content`.

    Attributes:
        digest: of their content. What is not data has no part in it.
        content: what was found beside their JSON; None if all are numbers and texts.

    Raises:
        InvalidValueError: one is a coroutine that somebody forgot to await.
    """

    __slots__ = ("_former", "_old", "_plain", "_released", "args", "content", "digest", "kwargs")

    def __init__(self, args: tuple[Any, ...], kwargs: dict[str, Any], reader: WholeContent | None = None) -> None:
        self.args, self.kwargs = args, kwargs
        self.content: WholeContent | None = None
        self._old: OldDigests | None = None
        self._former: list[Arguments] | None = None
        self._released: Arguments | None = None
        self._plain: dict[Any, Any] | None = None
        if kwargs or not SCALARS.issuperset(map(type, args)):
            data = self._read(reader or WholeContent(is_portable=True))
        elif len(args) == 1:
            data = as_json(args[0])
        else:
            odd = args and any(type(arg) is str and not arg.isascii() for arg in args)
            data = b"*" + (as_json(args) if odd else to_json(args))
        self.digest = sha256(data).hexdigest()[:ARGUMENTS_LENGTH]

    def _read(self, content: WholeContent) -> bytes:
        self.content = content
        args = [content.read(value, (None, index)) for index, value in enumerate(self.args)]
        kwargs = {name: content.read(value, (None, name)) for name, value in self.kwargs.items()}
        for _, live in content.live:
            if issubclass(type(live), Coroutine):
                raise InvalidValueError("an argument", (("$", f"{live!r} was not awaited"),))
        self._plain = _by_name(args, kwargs)
        return as_json(args[0] if len(args) == 1 and not kwargs else [args, kwargs])

    def parts(self) -> str:
        """The digests of each part, to stand behind that of the whole; nothing where the whole is one part."""
        if self.content is None and len(self.args) < 2:
            return ""
        parts = _digests(self._plain or _by_name(self.args, {}))
        if parts.keys() <= {"0", _COUNT} or len(parts) > _PARTS:
            return ""
        return pack_parts(parts.values())

    @property
    def data(self) -> tuple[Sequence[Any], dict[str, Any]]:
        """The content of the positional and the keyword arguments, as JSON data."""
        if self._plain is None:
            return self.args, {}
        return list(self._plain.values())[: len(self.args)], {name: self._plain[name] for name in self.kwargs}

    @property
    def has_legacy_digest(self) -> bool:
        """Whether release 0.2.0 gave them another digest, which depended on the versions of libraries."""
        return self.content is not None and self.content.has_legacy_digest

    @property
    def released(self) -> Arguments:
        """The same arguments as release 0.2.0 read them."""
        if self.has_legacy_digest and self._released is None:
            self._released = Arguments(self.args, self.kwargs, WholeContent())
        return self._released or self

    def _as_released(self) -> Iterator[Arguments]:
        """As release 0.2.0 read them with today's libraries, and with pandas 2, which has two markers for a gap."""
        yield self.released
        if self._former is None:
            readers = (
                old_digests.Pandas2Content(gap, in_ns) for gap in (None, float("nan")) for in_ns in (True, False)
            )
            self._former = [Arguments(self.args, self.kwargs, one) for one in readers]
        yield from self._former

    def may_have_had(self, recorded: Fingerprint) -> bool:
        """Whether release 0.2.0 may have given them this digest, with other versions of libraries."""
        if not self.has_legacy_digest:
            return False
        known, now, old = map(unpack_parts, (recorded.parts, self.parts(), self.released.parts()))
        return all(known.get(name, value) == value for name, value in now.items() & old.items())

    @property
    def old_digests(self) -> OldDigests:
        """The digests that the releases 62416b8 and 376b92e gave them."""
        if self._old is None:
            digest = partial(old_digests.arguments_digest, self.args, self.kwargs)
            if self.content is None:
                self._old = OldDigests(self.digest, self.digest)
            else:
                self._old = OldDigests(digest(), digest(first=True))
        return self._old

    @property
    def has_iterator(self) -> bool:
        """Whether one of them is an iterator, or has one."""
        return self.content is not None and any(is_single_use(live) for _, live in self.content.live)

    @property
    def has_data_without_json(self) -> bool:
        """Whether they have data that the releases up to 62416b8 knew by its class alone, such as an array."""
        if self.content is None:
            return False
        hidden: list[Any] = []
        old_digests.plain([self.args, self.kwargs], hidden=hidden)
        return any(kind_of(one) not in LIVE for one in hidden)

    def differing(self, recorded: Fingerprint) -> dict[str, Any] | None:
        """Those parts, with their values, that are not as they were recorded; None if it is the same call.

        A part that only the record has belongs to a field that is gone. One that only the code has is a new field, if
        it stands at its default. Where only the whole was recorded, all parts may differ.
        """
        if recorded.arguments == self.digest:
            return None
        if self.has_legacy_digest and any(released.differing(recorded) is None for released in self._as_released()):
            return None
        found = self._differing_parts(recorded, self._plain or _by_name(self.args, self.kwargs))
        may_be_old = recorded.identity is None
        if found is not None and may_be_old and self.content is not None:
            return self._differing_from_old(recorded, self.content)
        return found

    def _differing_from_old(self, recorded: Fingerprint, content: WholeContent) -> dict[str, Any] | None:
        """Compare them as the releases up to 62416b8 read them."""
        if any(issubclass(type(live), Iterator) for _, live in content.live):
            return None  # its items were part of such a digest, and are not read today
        if recorded.arguments in self.old_digests:
            return None
        given = _by_name(self.args, self.kwargs)
        return self._differing_parts(recorded, {name: old_digests.plain(value) for name, value in given.items()})

    def _differing_parts(self, recorded: Fingerprint, content: dict[Any, Any]) -> dict[str, Any] | None:
        known = unpack_parts(recorded.parts)
        now = _digests(content) if known else {}
        if not known or len(now) > _PARTS:
            return shown(self.args, self.kwargs)
        found = _changed_paths(known, now, _by_name(self.args, self.kwargs))
        if not found:
            return None
        values = {**shown(self.args, self.kwargs), _COUNT: len(content)}
        return {path: _at(path, values)[1] for path in found}


def count_in(recorded: Fingerprint) -> int | None:
    """How many arguments a recorded call had; None if its digest has no parts."""
    count = unpack_parts(recorded.parts).get(_name_of(_COUNT))
    return None if count is None else int(count, 16)


def part_of(scalar: Any) -> str:
    """The digest that a number or a text has among the parts."""
    _, value_digest = _digests({0: scalar})["0"]
    return value_digest


def is_argument_in(recorded: Fingerprint, slot: str, value: Any, data: Any) -> bool | None:
    """Whether the parts of a digest have a value, with this `data`, at an index or keyword; None if they have none."""
    known, now = unpack_parts(recorded.parts), _digests({slot: data})
    del now[_COUNT]
    if not any(name in known for name, _ in now.values()):
        return None
    return len(now) < _PARTS and not _changed_paths(known, now, {slot: value})


def _changed_paths(known: dict[str, str], now: dict[str, tuple[str, str]], given: dict[Any, Any]) -> list[str]:
    records = list(_records(given, ""))
    defaults = list({f"{before}{name}" for before, record in records for name in fields_at_default(record)})
    classes = {(before, type(record)) for before, record in records}
    found = []
    for path, (name, value) in now.items():
        names = chain((name,), map(_name_of, _former_paths(path, classes)))
        old = next(filter(None, map(known.get, names)), None)
        found += [path] if (not _is_below(path, defaults) if old is None else old != value) else []
    return found


def _former_paths(path: str, classes: set[tuple[str, type]]) -> Iterator[str]:
    """Where a part may have been before a field was renamed, by the aliases of the classes around it."""
    for before, cls in classes:
        with suppress(UnsupportedTypeError):
            fields = compiled_type(cls).members.fields_by_class.get(cls, {}) if path.startswith(before) else {}
            for name, field in fields.items():
                rest = path[len(before) + len(name) :]
                yield from (f"{before}{key}{rest}" for key in field.keys if _is_below(path, [before + name]))


def _name_of(path: str) -> str:
    return f"{crc32(path.encode('utf-8', 'surrogatepass')) >> 12:05x}"


def arguments_digest(args: tuple[Any, ...], kwargs: dict[str, Any]) -> str:
    """A short digest of the content of a call's arguments."""
    return Arguments(args, kwargs).digest


def unpacked(
    function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> tuple[Callable[..., Any], tuple[Any, ...], dict[str, Any]]:
    """The same call without `functools.partial`: what that holds are arguments as well."""
    while isinstance(function, partial):
        args, kwargs = (*function.args, *args), {**function.keywords, **kwargs}
        function = function.func
    return function, args, kwargs


def shown(args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """The arguments as JSON has them, positional ones by number; without secret types and declared secrets."""
    given = {str(name): value for name, value in _by_name(args, kwargs).items()}
    return _without_secrets(given, {name: plain(value) for name, value in given.items()})


def _without_secrets(given: dict[str, Any], data: dict[str, Any]) -> dict[str, Any]:
    return masked(given, data) if any(map(schema_with_secrets, classes_in(given))) else data


def serialized(args: tuple[Any, ...], kwargs: dict[str, Any], function: Callable[..., Any] | None) -> dict[str, Any]:
    """As `shown`, but only the arguments that the user's serializers change, and as these write them."""
    data, given = {}, _by_name(args, kwargs)
    for slot, value in given.items():
        form = serialized_form(value, _declared_type(value, function, slot))
        if form is not value:
            data[str(slot)] = plain(form)
    return _without_secrets({str(slot): value for slot, value in given.items()}, data)


def is_last_encrypted(function: Callable[..., Any], args: tuple[Any, ...]) -> bool:
    """Whether the last positional argument of a call may have a part that encrypts itself."""
    return may_be_encrypted(args[-1], _declared_type(args[-1], function, len(args) - 1))


def _declared_type(value: Any, function: Callable[..., Any] | None, slot: int | str) -> Any:
    """The annotation of the parameter that takes a value at this index or keyword."""
    if function is None or kind_of(value) in LIVE:
        return Any  # the type of a client or a session is not worth an import
    parameters = parameters_of(function)
    if isinstance(slot, int):
        takers = [one for one in parameters if one.kind < Parameter.VAR_POSITIONAL][slot:]
        takers += [one for one in parameters if one.kind is Parameter.VAR_POSITIONAL]
    else:
        takers = [one for one in parameters if one.name == slot and one.kind in _BY_KEYWORD]
        takers += [one for one in parameters if one.kind is Parameter.VAR_KEYWORD]
    try:
        return Annotations(function).resolve(takers[0].name, "an argument") if takers else Any
    except Exception:  # noqa: BLE001 - it may import a module, and nothing else needs the type of a step's parameter
        return Any


def with_serialized(parts: dict[str, Any], forms: dict[str, Any]) -> dict[str, Any]:
    """The same parts, each taken from the serialized form of its argument if `forms` has that.

    A path ends where that form does: the keys of an encrypted dict are encrypted too.
    """
    found: dict[str, Any] = {}
    for path, value in parts.items():
        reached, part = _at(path, forms)
        found |= {reached: part} if reached else {path: value}
    return found


def _at(path: str, value: Any) -> tuple[str, Any]:
    """As much of a path as a value has, up to its first list, and the part there."""
    reached = []
    for name in path.partition("[]")[0].split("."):
        if not isinstance(value, dict) or name not in value:
            break  # a key with a dot in it, or one that a serializer has replaced
        reached.append(name)
        value = value[name]
    return ".".join(reached), value


def _by_name(args: Sequence[Any], kwargs: dict[str, Any]) -> dict[Any, Any]:
    return {**dict(enumerate(args)), **kwargs}


def _names_of(function: Callable[..., Any]) -> tuple[str, ...]:
    return tuple(parameter.name for parameter in parameters_of(function))


def named(function: Callable[..., Any], parts: dict[str, Any]) -> dict[str, Any]:
    """The same parts by name, ``order.amount`` for ``0.amount``, without the secrets that parameters declare."""
    names, annotations = _names_of(function), Annotations(function)
    found = {}
    for path, value in parts.items():
        first, *inner = path.partition("[")[0].split(".")
        name = names[int(first)] if first.isdigit() and int(first) < len(names) else first
        kind = annotations.resolvable(name).get(name, Any)
        schema = schema_with_secrets(kind) if isinstance(kind, type) else secrets_of_type(kind)
        is_secret = schema and any(is_declared_secret(schemas_at(schema, inner[:at])) for at in range(len(inner)))
        shown = MASK if is_secret else hide(value, schema, schemas_at(schema or {}, inner))
        found[name + path[len(first) :]] = shown
    return found


def titled(title: Title, function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> str:
    """The title of a call."""
    given = {**title.defaults, **dict(zip(_names_of(function), args, strict=False)), **kwargs}
    return title.of({name: plain(given[name]) for name in title.names & given.keys()})


def excerpt(function: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """The serialized arguments of a call for people, by name: without secrets, and at most ARGUMENTS_BYTES as JSON."""
    most, arguments = limits.ARGUMENTS_BYTES, shown(args, kwargs) | serialized(args, kwargs, function)
    found: dict[str, Any] = redact(_cut(named(function, arguments), most), fully=True)
    share = most // (2 * len(found) or 1)
    for shorter in _SHORTER:
        if _size(found) <= most:
            return found
        found = {name: one if _size(one) <= share else _cut(one, shorter) for name, one in found.items()}
    return found if _size(found) <= most else _cut(found, 0)


def _size(value: Any) -> int:
    return len(encode(value).encode())


def _cut(value: Any, most: int) -> Any:
    """JSON data with so much of each text, list and object; ``…`` stands for the rest. It can always be written."""
    if isinstance(value, str):
        text = value if len(value) <= most else f"{value[:most]}…"
        return text.encode("utf-8", "replace").decode()
    if isinstance(value, list):
        return [_cut(one, most) for one in value[:most]] + ["…"] * (len(value) > most)
    if isinstance(value, dict):
        names = max(most, _NAME_CHARACTERS)
        kept = {_cut(name, names): _cut(one, most) for name, one in islice(value.items(), most)}
        return kept | ({"…": "…"} if len(value) > most else {})
    return str(value) if isinstance(value, float) and not isfinite(value) else value


def _is_below(path: str, defaults: Sequence[str]) -> bool:
    return any(path == one or path.startswith((f"{one}.", f"{one}[")) for one in defaults)


def _digests(content: dict[Any, Any]) -> dict[str, tuple[str, str]]:
    """Digests of the name and the value of each part of the arguments' content, by where it is."""
    sums: dict[str, int] = {_COUNT: len(content)}
    for name, value in content.items():
        _sum_up(value, str(name), sums)
    return {path: (_name_of(path), f"{value & 0xFFFFFF:06x}") for path, value in sums.items()}


def _sum_up(value: Any, path: str, sums: dict[str, int]) -> None:
    if len(sums) > _PARTS:
        return
    if type(value) is dict and value:
        for name, child in value.items():
            _sum_up(child, f"{path}.{name}", sums)
    elif type(value) is list and dict in map(type, value):
        if len(value) < MANY or not _sum_up_together(value, f"{path}[]", sums):
            for child in value:
                _sum_up(child, f"{path}[]", sums)
    else:
        sums[path] = crc32(repr(value).encode("utf-8", "surrogatepass"), sums.get(path, 0))


def _sum_up_together(values: list[Any], path: str, sums: dict[str, int]) -> bool:
    """As `_sum_up` for each, by columns. False if keys such as ``a.b`` give two columns one path: then order counts."""
    leaves: dict[str, list[Any]] = {}
    try:
        _find_leaves(values, path, leaves)
    except IrregularError:
        return False
    for where, column in leaves.items():
        sums[where] = crc32("".join(map(repr, column)).encode("utf-8", "surrogatepass"), sums.get(where, 0))
    return True


def _find_leaves(values: list[Any], path: str, leaves: dict[str, list[Any]]) -> None:
    classes = set(map(type, values))
    if dict in classes:
        dicts = [one for one in values if type(one) is dict]
        values = [one for one in values if type(one) is not dict or not one]
        for name in dict.fromkeys(chain.from_iterable(dicts)):
            if len(leaves) > _PARTS:
                return
            _find_leaves([one[name] for one in dicts if name in one], f"{path}.{name}", leaves)
    if list in classes and dict in map(type, flat([one for one in values if type(one) is list])):
        have_dicts = [type(one) is list and dict in map(type, one) for one in values]
        _find_leaves(flat(compress(values, have_dicts)), f"{path}[]", leaves)
        values = list(compress(values, map(not_, have_dicts)))
    if values and leaves.setdefault(path, values) is not values:
        raise IrregularError


def _records(value: Any, path: str, depth: int = 0) -> Iterator[tuple[str, Any]]:
    """The records in a value, each with the beginning of the paths of its fields."""
    kind, before = kind_of(value), f"{path}." if path else ""
    if depth > limits.JSON_DEPTH or kind == "set":
        return
    if kind == "record":
        yield before, value
    for name, child in parts_of(value):
        yield from _records(child, f"{path}[]" if kind == "sequence" else f"{before}{name}", depth + 1)
