"""Values to JSON and back: the only doors through which user data enters and leaves the store.

Each value is read back before it is stored. What its JSON does not say goes into the annex. What is lost all the same
is reported, and a value that would change is rejected with the path of the offending part.
"""

from __future__ import annotations

import gc
import math
import re
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable
from copy import deepcopy
from datetime import date, time
from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, Final, Generic, NamedTuple, TypeAlias, TypeVar, cast, get_origin

from pydantic import ValidationError
from pydantic_core import SchemaValidator, from_json, to_json

from osprotocol._foundation import limits
from osprotocol._values.frames import scalars
from osprotocol._values.identity.sets import SETS, is_stand_in, with_former, with_sorted_sets
from osprotocol._values.inspection.columns import without_collections
from osprotocol._values.inspection.kinds import SCALARS, kind_of, parts_of
from osprotocol._values.inspection.streams import is_single_use
from osprotocol._values.inspection.traversal import PLAIN, classes_in, is_too_deep
from osprotocol._values.iterators import Allowance, Drained, Restored, is_lazy
from osprotocol._values.problems import NOT_A_NUMBER, TOO_DEEP, find_problem, path_to, problems_of
from osprotocol._values.samples import sampled_problems
from osprotocol._values.serialization.binary import as_utf8
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_data
from osprotocol._values.serialization.core_schemas import UnsupportedTypeError, allowance
from osprotocol._values.serialization.declared_secrets import marked, schema_with_secrets
from osprotocol._values.serialization.provenance import Provenance, census, layout_of
from osprotocol._values.serialization.pydantic_v1 import is_v1_model, v1_problem
from osprotocol._values.serialization.restoration import FROM_TEXT, restore
from osprotocol._values.serialization.roundtrip import Loss, RoundTrip, is_equal
from osprotocol._values.serialization.substitution import (
    DICTS,
    is_lazy_text,
    replace_parts,
    with_dict_classes,
    with_plain_text,
    with_plain_times,
)
from osprotocol._values.serialization.write_errors import OR_CODEC, WRITE_ERRORS, unwritable
from osprotocol._values.type_metadata import PROVENANCE, Notes, has_metadata, metadata_for, notes_in
from osprotocol.errors import InvalidValueError, LimitExceededError, WorkflowDefinitionError

if TYPE_CHECKING:
    from osprotocol.codec import StepCodec

T = TypeVar("T")
Report: TypeAlias = Callable[[str, list[Loss]], None]
"""Is told what is lost of a value, with the name of that value. It may raise to reject the value."""

EXACT = (str, int, bool, type(None))
_SHORT_TEXT: Final = 128
_UNDECLARED: Final[frozenset[type]] = frozenset(
    (list, tuple, deque, dict, OrderedDict, Counter, defaultdict, SimpleNamespace)
)
"""The containers that need no declared type."""
_MANY_OBJECTS_BYTES: Final = 65_536
"""Longer JSON is read while the garbage collector rests."""
_RESTORE_ERRORS = (ValueError, TypeError, LookupError, AttributeError, ArithmeticError, ImportError, OSError, re.error)


class _Way(NamedTuple):
    """How a value is written and read."""

    is_exact: bool = False
    by_alias: bool | None = None
    exclude_unset: bool = False
    encodes_bytes: bool = False


_USUAL: Final = _Way()
_WAYS: Final = (
    _USUAL,
    _Way(is_exact=True),
    _Way(by_alias=True),  # for a validator that looks at the raw keys
    _Way(exclude_unset=True),  # for a default that is not valid, or a validator that looks at what is set
)
"""In the order in which they are tried. The last two change the shape of the JSON."""


class _Checked(NamedTuple):
    """A value's JSON, what comes back from it with these notes, and what is lost or changed all the same."""

    data: bytes
    back: Any
    notes: Notes
    losses: list[Loss]
    changes: list[Loss]
    is_stable: bool = False


class Stable(tuple[bytes, Any]):
    """What `dump` returns for plain data that came back equal, without user code: a second dump gives the same JSON."""

    __slots__ = ()


class _Drained(NamedTuple):
    """A value whose iterators were read and that is ready to be written, and the classes that were in it."""

    value: Any
    classes: set[type]


def _validate_as_json(validator: SchemaValidator, value: Any) -> Any:
    return validator.validate_json(to_json(value))


class Codec(Generic[T]):
    """Validates, stores and restores the values of one type.

    Args:
        annotation: the type; ``Any`` means JSON's own values, those of `FROM_TEXT`, bytes, arrays and frames only.
        what: how errors name the value, for example "result of step 'load'".
        is_exact: whatever fits the type comes back the same from JSON, as a text does. It need not be tried.
        undeclared: the fields of the type that have no declared type themselves.
        is_input: its JSON gets a digest, so the sets in it are written in order.
        is_step_result: errors advise a `StepCodec`, which only a step can have.

    Attributes:
        has_classes: whether the type has a model or a dataclass; known after its first use.
        has_optional_keys: likewise for a TypedDict that does not require all its keys.
        is_checked: whether `check` has nothing left to do.
    """

    __slots__ = (
        "_compiled",
        "_is_exact",
        "_is_input",
        "_is_step_result",
        "_runs_user_code",
        "_undeclared",
        "annotation",
        "has_classes",
        "has_optional_keys",
        "is_checked",
        "what",
    )

    def __init__(
        self,
        annotation: Any,
        what: str,
        *,
        is_exact: bool = False,
        undeclared: Collection[str] = (),
        is_input: bool = False,
        is_step_result: bool = False,
    ) -> None:
        self.annotation, self.what = annotation, what
        self.is_checked, self.has_classes, self.has_optional_keys = annotation is Any, False, False
        self._is_exact = is_exact or annotation in EXACT or annotation is bytes
        self._undeclared = [()] if annotation is Any else [(name,) for name in undeclared]
        self._compiled: CompiledType | None = None
        self._is_input = is_input
        self._is_step_result = is_step_result
        self._runs_user_code = False

    def prepare(self) -> CompiledType:
        """Compile the type. That happens with its first use, when all names in it have to exist.

        Raises:
            WorkflowDefinitionError: its values cannot be stored.
        """
        if self._compiled is None:
            compiled = self._compile()
            if compiled.v1_class is not None:
                raise WorkflowDefinitionError(self.what, v1_problem(compiled.v1_class))
            self._compiled = compiled
            self.has_classes, self.has_optional_keys = self._compiled.has_classes, self._compiled.has_optional_keys
            self._runs_user_code = self._compiled.has_serializers or not self._compiled.is_simple_if_plain
        return self._compiled

    def _compile(self) -> CompiledType:
        try:
            return compiled_type(self.annotation)
        except UnsupportedTypeError as error:
            raise self._unsupported(str(error)) from None

    def check(self) -> None:
        """Find out before there is a value whether it could be stored.

        Raises:
            WorkflowDefinitionError: it could not.
        """
        if self.annotation is not Any and (obstacle := self.prepare().obstacle) is not None:
            raise self._unsupported(obstacle)
        self.is_checked = True

    def _unsupported(self, why: str) -> WorkflowDefinitionError:
        other = OR_CODEC if self._is_step_result else "because only the result of a step can have a codec="
        advice = f"use a dataclass or a pydantic model of plain data, {other}"
        return WorkflowDefinitionError(self.what, f"its type is not supported: {why}; {advice}")

    def schema(self, *, with_names: bool = True) -> dict[str, Any]:
        """The JSON Schema of the type; without names, as pydantic makes it, and as journals have its digest."""
        return deepcopy(self.shared_schema(with_names=with_names))

    def shared_schema(self, *, with_names: bool) -> dict[str, Any]:
        """As `schema`, for whoever does not change it."""
        if self.annotation is Any:
            return {}
        compiled = self._compiled or self._compile()
        if compiled.v1_class is None:  # else only its use fails: a server describes all its workflows, used or not
            self.prepare()
        return compiled.json_schema(with_names=with_names)

    def validate(self, value: Any) -> T:
        """The value as the type, from Python data.

        Raises:
            InvalidValueError: with the path of each problem.
        """
        if self.annotation is Any:
            return value  # type: ignore[no-any-return]
        validate = (self._compiled or self.prepare()).usual.validate_python
        try:
            return validate(value)  # type: ignore[no-any-return]
        except ValidationError as error:
            raise self._invalid(error, lambda: value, validate) from None

    def _invalid(
        self, error: ValidationError, get_value: Callable[[], Any], validate: Callable[[Any], object]
    ) -> InvalidValueError:
        problems = problems_of(error) if self._runs_user_code else sampled_problems(error, get_value, validate)
        return InvalidValueError(self.what, problems)

    def load(self, data: bytes | str) -> T:
        """The value that was stored.

        Raises:
            InvalidValueError: the data does not fit the type.
        """
        if len(data) > _MANY_OBJECTS_BYTES and gc.isenabled():
            return without_collections(Codec.load, self, data)  # type: ignore[no-any-return]
        notes = self._restoring(notes_in, data) if has_metadata(data) else None
        if self.annotation is Any:
            try:
                value = from_json(data)
            except ValueError as error:
                raise InvalidValueError(self.what, (("$", f"is not JSON: {error}"),)) from None
        elif notes and PROVENANCE in notes and ((members := self.prepare().members).rivals or members.lookalikes):
            value = self._restoring(self.read_members, data, notes)[0]
        else:
            compiled = self._compiled or self.prepare()
            validator = compiled.exact if notes and "exact" in notes else compiled.usual
            try:
                value = validator.validate_json(data)
            except ValidationError as error:
                raise self._invalid(error, partial(from_json, data), partial(_validate_as_json, validator)) from None
        return self._restoring(restore, value, notes) if notes else value  # type: ignore[no-any-return]

    def read_members(self, data: bytes | str, notes: Notes) -> tuple[Any, bool]:
        """As `CompiledType.read`, for a value with a provenance."""
        compiled, written = self.prepare(), Provenance(*notes[PROVENANCE])
        try:
            value, is_tagged = compiled.read(data, written, is_exact="exact" in notes)
        except ValidationError as error:
            raise InvalidValueError(self.what, problems_of(error)) from None
        if written.count_by_class and compiled.members.lookalikes:
            compiled.members.reject_guess(self.what, written.count_by_class, value)
        return value, is_tagged

    def _restoring(self, function: Callable[..., Any], *arguments: Any) -> Any:
        try:
            return function(*arguments)
        except InvalidValueError:
            raise
        except _RESTORE_ERRORS as error:
            raise InvalidValueError(self.what, (("$", f"cannot be restored: {error}"),)) from None

    def dump(self, value: Any, report: Report | None = None) -> tuple[bytes, T]:
        """JSON of the value with its annex, and the value as it will come back from that.

        Raises:
            InvalidValueError: it does not fit the type, or does not survive (NaN, secrets, a tuple as a key).
            LimitExceededError: the JSON is larger than VALUE_BYTES.
            WorkflowDefinitionError: no value of the type can be stored.
        """
        if self._is_exact or (self.annotation is Any and type(value) in EXACT):
            return self._dump_exact(value)
        valid, classes = value if type(value) is _Drained else self._validated(value, None)  # `drain` validates too
        checked = self._write_and_check(valid, classes)
        secrets = self._compiled.secrets if self._compiled else None
        if checked.is_stable and not secrets:  # most values: plain data, with nothing to note or report
            return Stable((checked.data, checked.back))
        data = self._with_metadata(checked, valid, classes, secrets)
        lost = checked.losses + checked.changes
        if lost and report is not None:
            report(self.what, lost)
        if self._is_input and self._may_have_former_order(classes):
            data = with_former(data, self.dump, value)
        return Stable((data, checked.back)) if checked.is_stable else (data, checked.back)

    def _dump_exact(self, value: Any) -> tuple[bytes, T]:
        """As `dump`, for a value that always comes back the same, and so needs no check."""
        try:
            back: Any = value if self.annotation is Any else self.validate(value)
        except InvalidValueError:
            if (plain := with_plain_text(value, self.what)) is value:
                raise
            back = self.validate(plain)
        is_short = back is None or (type(back) is int and back.bit_length() <= 64)
        if is_short:
            return to_json(back), back  # it cannot fail or exceed a limit
        is_short_text = type(back) is str and len(back) <= _SHORT_TEXT and back.isascii()
        data = to_json(back) if is_short_text else self.write(back)
        return Stable((data, back)) if type(back) is str else (data, back)  # only text is worth it

    def _write_and_check(self, value: Any, classes: set[type]) -> _Checked:
        """Try each way of writing until one brings the value back. If none does, the usual way's outcome counts."""
        writable = value if classes <= PLAIN else with_plain_times(value, classes, self.what)
        ways: tuple[_Way, ...] = (_USUAL,) if self.annotation is Any else _WAYS
        if bytes in classes:
            ways += tuple(way._replace(encodes_bytes=True) for way in ways)
        usual: _Checked | InvalidValueError | None = None
        for way in ways:
            try:
                checked = self._check(value, classes, self.write(writable, way), way)
            except InvalidValueError as error:
                usual = usual or error
                continue
            exact_may_do_better = checked.changes and way is _USUAL and self.prepare().needs_exact
            if not exact_may_do_better:
                return checked
            usual = checked
        if isinstance(usual, _Checked):
            return usual
        raise cast(InvalidValueError, usual)

    def _with_metadata(
        self, checked: _Checked, value: Any, classes: set[type], secrets: dict[str, Any] | None
    ) -> bytes:
        """What is stored: the JSON, followed by its notes and the mark of its declared secrets."""
        data = checked.data
        if checked.notes:
            data += metadata_for(checked.notes).encode()
        may_have_secrets = secrets or (not classes <= PLAIN and any(map(schema_with_secrets, classes)))
        if may_have_secrets:
            data = marked(data.decode(), value, secrets).encode()
        if len(data) > limits.VALUE_BYTES:
            raise LimitExceededError(self.what, len(data), "VALUE_BYTES", limits.VALUE_BYTES)
        return data

    def _may_have_former_order(self, classes: set[type]) -> bool:
        """Whether a value has sets, and can be written once more as the releases that did not sort them would."""
        has_sets = classes & SETS or (self._compiled and self._compiled.has_sets)
        return bool(has_sets) and not any(map(is_lazy, classes - {range}))  # an iterator cannot be read again

    def _validated(self, value: Any, within: Allowance | None) -> tuple[Any, set[type]]:
        classes = {type(value)} if type(value) in SCALARS else classes_in(value)
        if not classes <= PLAIN and any(map(is_lazy_text, classes)):
            classes = classes_in(value := with_plain_text(value, self.what))
        is_plain = classes <= PLAIN
        if self.annotation is Any:
            if not is_plain:
                self._check_undeclared(value, "$", 0)
            return value, classes
        has_lazy = (self._compiled or self.prepare()).has_iterables or (not is_plain and any(map(is_lazy, classes)))
        may_list = classes & SETS and self.prepare().may_list_sets
        given = with_sorted_sets(value, in_records=False) if may_list else value
        valid = self._validate_lazy(given, within) if has_lazy else self.validate(given)
        if not is_plain and self._compiled and self._compiled.members.lookalikes:  # validation rebuilds named tuples
            self._compiled.members.reject_guess(self.what, census(value), valid)
        if may_list:  # a validator may have passed one on
            valid = replace_parts(valid, is_stand_in, lambda part, path: part.copy(), self.what)
        return valid if is_plain or classes.isdisjoint(DICTS) else with_dict_classes(valid, value), classes

    def drain(self, value: Any) -> Any:
        """Read the iterators in a step's result wherever the type asks for their items. Pass the outcome to `dump`.

        Raises:
            Exception: whatever an iterator raises, or `dump` would.
        """
        if self._is_exact or self.annotation is Any or type(value) is _Drained:
            return value if type(value) is _Drained else with_plain_text(value, self.what)
        within = Allowance(self.what, "VALUE_BYTES")
        is_iterator = type(value) not in (dict, list) and is_single_use(value) and isinstance(value, Iterable)
        if is_iterator and (get_origin(self.annotation) or self.annotation) in (list, tuple, set, frozenset):
            return self.drain(within.drain(value))
        try:
            value = tuple.__new__(_Drained, self._validated(value, within))
        except InvalidValueError:
            if within.error is None:
                raise
        if within.error is not None:  # even if another member of a union has accepted the rest
            raise within.error
        return value

    def write(self, value: Any, way: _Way = _USUAL) -> bytes:
        """JSON of a valid value, without its annex and without any check."""
        if way.encodes_bytes:
            value = replace_parts(value, lambda cls: cls is bytes, lambda part, path: as_utf8(part), self.what)
        unknown: list[type] = []
        fallback = partial(to_data, unknown=unknown)
        try:
            if self._compiled is None or self.annotation is Any:
                data = to_json(value, fallback=fallback, inf_nan_mode="null")
            else:
                value = self._in_order(value) if self._compiled.has_sets else value
                serializer = self._compiled.exact_serializer if way.is_exact else self._compiled.serializer
                data = serializer.to_json(
                    value, by_alias=way.by_alias, exclude_unset=way.exclude_unset, fallback=fallback, warnings=False
                )
        except WRITE_ERRORS as error:
            raise unwritable(
                self.what, value, error, is_step_result=self._is_step_result, met_unknown_class=bool(unknown)
            ) from None
        if len(data) > limits.VALUE_BYTES:
            raise LimitExceededError(self.what, len(data), "VALUE_BYTES", limits.VALUE_BYTES)
        return data

    def _check(self, value: Any, classes: set[type], data: bytes, way: _Way) -> _Checked:
        """Compare a valid value with what is read from its JSON. `classes` are those before it was validated."""
        if len(data) > _MANY_OBJECTS_BYTES and gc.isenabled():
            return without_collections(self._check, value, classes, data, way)
        if len(data) > 2 * limits.JSON_DEPTH and is_too_deep(data):
            raise InvalidValueError(self.what, (find_problem(value) or ("$", TOO_DEEP),))
        back, written = self._read_back(value, data, way)
        if self._is_equality_enough(value, classes) and is_equal(value, back):
            is_stable = way is _USUAL and classes <= PLAIN and not self._runs_user_code
            return _Checked(data, back, {}, [], [], is_stable)
        if self.annotation is Any and classes <= PLAIN:
            self._check_undeclared(value, "$", 0)  # validation skips this for plain data, which rarely gets here
        checked = self._compare(value, back, data, way)
        if written is not None:
            checked.notes.update(written.as_notes())
        if way.is_exact:
            checked.notes["exact"] = True
        return checked

    def _read_back(self, value: Any, data: bytes, way: _Way) -> tuple[Any, Provenance | None]:
        """What `load` will read from a value's JSON before it applies notes, and the provenance that it needs."""
        compiled = self._compiled
        if compiled is None or self.annotation is Any:
            read: Callable[[bytes], Any] = from_json
        else:
            read = (compiled.exact if way.is_exact else compiled.usual).validate_json
        written = self._provenance(value, way) if self.has_classes else None
        try:
            if compiled is None or written is None or not compiled.members.rivals:
                return read(data), written  # no union has to choose between classes
            if compiled.has_serializers and compiled.is_rearranged(value, data, written):
                written = Provenance()
            back, is_needed = compiled.read(data, written, is_exact=way.is_exact)
        except (ValueError, TypeError, LookupError) as error:  # validators that expect other keys raise these
            raise InvalidValueError(self.what, (self._unreadable(value, error),)) from None
        return back, written._replace(is_needed=is_needed)

    def _is_equality_enough(self, value: Any, classes: set[type]) -> bool:
        """Whether a value has nothing that `==` overlooks, such as a time zone or the class of a dict."""
        compiled = self._compiled
        if compiled is None or self.annotation is Any:
            return classes <= PLAIN
        if compiled.is_simple and classes.isdisjoint(DICTS):
            return True
        # Validation may have made other classes of plain data.
        return classes <= PLAIN and (compiled.is_simple_if_plain or classes_in(value) <= PLAIN)

    def _compare(self, value: Any, back: Any, data: bytes, way: _Way) -> _Checked:
        """Compare part by part, for the notes and the losses. Rejects a value that would come back as another."""
        compiled = None if self.annotation is Any else self._compiled
        trip = RoundTrip(compiled.excluded if compiled else (), self._undeclared)
        notes: Notes = self._restoring(trip.compare, value, back)
        if compiled and (trip.losses or trip.problems):
            compiled.members.reject_guess(self.what, census(value), back)
        if trip.problems:
            problem = trip.problems[0]
            advice = f", {OR_CODEC}" if self._is_step_result and problem.lacks_type else ""
            raise InvalidValueError(self.what, ((problem.path, problem.message + advice),))
        if trip.changes and self.write(back, way) != data:
            raise InvalidValueError(self.what, ((trip.changes[0].path, "changes when it is stored as JSON"),))
        return _Checked(data, self._restoring(restore, back, notes), notes, trip.losses, trip.changes)

    def _in_order(self, value: Any) -> Any:
        return with_sorted_sets(value) if self._is_input and self.prepare().has_sets else value

    def _provenance(self, value: Any, way: _Way) -> Provenance:
        members, layout = self.prepare().members, layout_of(self._in_order(value))
        text, irregular = repr(layout), members.keys_by_class if way.exclude_unset else members.irregular
        keys = {name: members.keys_by_class[name] for name in irregular if f"'{name}'" in text}
        return Provenance(layout, members.checksum, [one for one in members.rivals if f"'{one}'" in text], False, keys)

    def _unreadable(self, value: Any, error: Exception) -> tuple[str, str]:
        path, why = problems_of(error)[0] if isinstance(error, ValidationError) else ("$", repr(error))
        if any(path.endswith(f".{name}") for _, name in (self._compiled.excluded if self._compiled else ())):
            return path, "is excluded from JSON, but is required; remove exclude from it, or give it a default"
        if "NaTType" in map(scalars.name_of, classes_in(value)):
            why += "; NaT is stored as null, so declare it as 'datetime | None'"
        return find_problem(value) or (path, f"cannot be read back from JSON: {why}")

    def _validate_lazy(self, value: Any, within: Allowance | None) -> Any:
        """A value that has iterators, as the type. They are read only where it asks for a collection."""
        within = within or Allowance(self.what, "VALUE_BYTES")
        token = allowance.set(within)
        try:
            value = self.prepare().lazy.validate_python(value)
        except ValidationError as error:
            raise InvalidValueError(self.what, problems_of(error)) from None
        finally:
            allowance.reset(token)
        return replace_parts(value, is_lazy, partial(self._left_lazy, within), self.what, self.prepare().excluded)

    def _left_lazy(self, within: Allowance, lazy: Any, path: str) -> Any:
        """What is written for something that validation has not read. Writing it would read any iterator."""
        cls = type(lazy)
        if cls is Restored or cls.__name__ == "ValidatorIterator":  # the `Iterable` field of a model
            try:
                return Drained(within.drain(lazy))
            except ValidationError as error:
                raise InvalidValueError(self.what, ((path, problems_of(error)[0][1]),)) from None
        is_written_by_user = self.prepare().has_serializers and cls.__module__ not in ("builtins", "itertools")
        if kind_of(lazy) == "iterator" and not is_written_by_user:
            raise InvalidValueError(self.what, ((path, "can be read only once; use a list, or declare it as one"),))
        return lazy

    def _check_undeclared(self, value: Any, path: str, depth: int) -> None:
        """Reject what could not come back without a declared type, before anything reads it."""
        cls, problem = type(value), None
        if cls in EXACT or cls in FROM_TEXT or scalars.name_of(cls) is not None or kind_of(value) == "array":
            return
        if depth > limits.JSON_DEPTH:
            problem = TOO_DEEP
        elif isinstance(value, float):
            problem = None if math.isfinite(value) else f"{value} {NOT_A_NUMBER}"
        elif cls in _UNDECLARED:
            self._check_undeclared_parts(value, path, depth)
        elif cls is not bytes and not isinstance(value, str | int | date | time):
            problem = self._problem_of_undeclared(cls)
        if problem is not None:
            raise InvalidValueError(self.what, ((path, problem),))

    def _check_undeclared_parts(self, container: Any, path: str, depth: int) -> None:
        for key, part in parts_of(container):
            if isinstance(container, dict) and (not isinstance(key, str | int) or isinstance(key, bool)):
                raise InvalidValueError(self.what, ((path, f"key {key!r} is not text or an integer"),))
            self._check_undeclared(part, path_to(path, key), depth + 1)

    def _problem_of_undeclared(self, cls: type) -> str:
        """Return why a value of that class cannot be stored without a declared type, and what to do."""
        if is_v1_model(cls):  # declaring it would not help
            return v1_problem(cls)
        problem = f"a {cls.__name__} value cannot be stored without a declared type; annotate the function"
        return f"{problem}, {OR_CODEC}" if self._is_step_result else problem


class OwnCodec(Codec[T]):
    """Values that a codec of the user's turns into JSON data and back."""

    __slots__ = ("_own",)

    def __init__(self, own: StepCodec[T], what: str) -> None:
        super().__init__(Any, what, is_step_result=True)
        self._own = own

    def load(self, data: bytes | str) -> T:
        return self._own.load(super().load(data))

    def drain(self, value: Any) -> Any:
        return _Drained(self._own.dump(value), set()) if is_single_use(value) else value

    def dump(self, value: Any, report: Report | None = None) -> tuple[bytes, T]:
        data, back = super().dump(value.value if type(value) is _Drained else self._own.dump(value))
        return data, self._own.load(back)
