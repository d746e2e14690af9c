"""`Codec` converts the values of one declared type, such as a step's result, to stored JSON and back.

A replay gets the stored value instead of the original, so `Codec.dump` makes sure that the value comes back:

1. `_validate_for_writing` converts the value to the type. For a step's result, `drain` does this ahead of `dump`.
2. `_write_and_check` writes the JSON, reads it back and compares, with each `_WriteStrategy` until one works.
3. `_with_metadata` appends the *notes*: the differences that `load` can undo, such as a time zone's name
   (`restoration.py`). Another difference is reported as a *loss* if the value stays usable, and is rejected otherwise.

*Plain* data consists only of JSON's own classes (`JSON_CLASSES`), and skips most checks. An *undeclared* value has the
type `Any`. The *provenance* is the note that records which classes were written, so that a union reads back the same
ones. `classes` are all the classes in a value before validation. `CompiledType` (`compiled_type.py`) has pydantic's
validators for the type, and the facts, such as `is_simple`, that let a check be skipped.
"""

import gc
import math
import re
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Collection, Iterable
from copy import deepcopy
from datetime import date, time
from functools import partial
from types import SimpleNamespace
from typing import Any, Final, NamedTuple, TypeAlias, cast, get_origin

from pydantic import ValidationError
from pydantic_core import SchemaValidator, from_json, to_json

from osprotocol._foundation import limits
from osprotocol._values.frames import scalars
from osprotocol._values.identity.sets import SETS, is_stand_in, with_sorted_sets, with_unsorted_json
from osprotocol._values.inspection.columns import with_gc_paused
from osprotocol._values.inspection.kinds import SCALARS, kind_of, parts_of
from osprotocol._values.inspection.streams import is_single_use
from osprotocol._values.inspection.traversal import JSON_CLASSES, classes_in, is_too_deep
from osprotocol._values.iterators import Drained, IteratorBudget, Restored, is_lazy
from osprotocol._values.problems import NOT_A_NUMBER, TOO_DEEP, find_problem, path_to, problems_of
from osprotocol._values.samples import sampled_problems
from osprotocol._values.serialization.binary import as_utf8
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_json_data
from osprotocol._values.serialization.core_schemas import UnsupportedTypeError, current_allowance
from osprotocol._values.serialization.declared_secrets import schema_with_secrets, with_secrets_marked
from osprotocol._values.serialization.provenance import Provenance, count_classes, layout_of
from osprotocol._values.serialization.pydantic_v1 import is_v1_model, v1_problem
from osprotocol._values.serialization.restoration import PARSER_BY_CLASS, restore
from osprotocol._values.serialization.roundtrip import Loss, RoundTrip, is_equal
from osprotocol._values.serialization.substitution import (
    DICT_SUBCLASSES,
    is_lazy_text,
    replace_parts,
    with_dict_classes,
    with_plain_text,
    with_plain_times,
)
from osprotocol._values.serialization.write_errors import CODEC_ADVICE, WRITE_ERRORS, explain_write_error
from osprotocol._values.type_metadata import PROVENANCE, Notes, has_metadata, metadata_for, notes_in
from osprotocol.errors import InvalidValueError, LimitExceededError, WorkflowDefinitionError
lazy from osprotocol.codec import StepCodec

LossReporter: TypeAlias = Callable[[str, list[Loss]], None]
"""A callback that receives a value's name and its losses. It may raise to reject the value."""

LOSSLESS_TYPES = (str, int, bool, type(None))
"""The types whose values always come back unchanged from JSON."""
_MAX_SHORT_TEXT_LENGTH: Final = 128
"""The length up to which an ASCII string is written without checks, since it can neither fail nor be too large."""
_UNDECLARED_CONTAINERS: Final[frozenset[type]] = frozenset(
    (list, tuple, deque, dict, OrderedDict, Counter, defaultdict, SimpleNamespace)
)
"""The containers that need no declared type."""
_GC_PAUSE_BYTES: Final = 65_536
"""The size of JSON above which the garbage collector is paused for reading, which allocates many objects."""
_RESTORE_ERRORS = (ValueError, TypeError, LookupError, AttributeError, ArithmeticError, ImportError, OSError, re.error)
"""The errors that damaged notes, or notes that cannot be applied in this process, may raise."""


class _WriteStrategy(NamedTuple):
    """The options with which a value is written and read back.

    Attributes:
        is_exact: use the type's exact validator and serializer, which read each field by the key that was written and
            keep the fields that a constructor would compute again. The note ``exact`` makes `load` do the same.
        by_alias: pydantic's option; None leaves it to each class's configuration.
        exclude_unset: pydantic's option to omit the fields that were never set.
        encodes_bytes: write bytes that are not UTF-8 as data URLs.
    """

    is_exact: bool = False
    by_alias: bool | None = None
    exclude_unset: bool = False
    encodes_bytes: bool = False


_USUAL_STRATEGY: Final = _WriteStrategy()
_STRATEGIES: Final = (
    _USUAL_STRATEGY,
    _WriteStrategy(is_exact=True),
    _WriteStrategy(by_alias=True),  # For a validator that looks at the raw keys.
    _WriteStrategy(exclude_unset=True),  # For an invalid default, or a validator that looks at which fields are set.
)
"""The strategies in the order in which they are tried. The last two change the shape of the JSON."""


class _CheckedJson(NamedTuple):
    """The outcome of writing a value and reading it back.

    Attributes:
        data: the JSON, without type metadata.
        loaded: the value that `load` will return, with the notes applied.
        notes: what the type metadata has to record.
        losses: what is dropped in spite of the notes, such as a private attribute.
        changes: the parts that come back unequal, although they produce the same JSON.
        is_stable: whether the result qualifies as `StableDump`.
    """

    data: bytes
    loaded: Any
    notes: Notes
    losses: list[Loss]
    changes: list[Loss]
    is_stable: bool = False


class StableDump(tuple[bytes, Any]):
    """A result of `Codec.dump` that is known to stay the same if the value is dumped again.

    This holds for plain data that came back equal without running user code. A task uses it to skip the second dump
    when its step's result becomes the result of the run.
    """

    __slots__ = ()


class _PreparedValue(NamedTuple):
    """A value that `Codec.drain` has already prepared, so that `Codec.dump` does not validate it again.

    Attributes:
        value: the value, with the items of its iterators read into lists.
        classes: the classes that were in the value before validation.
    """

    value: Any
    classes: set[type]


def _validate_as_json(validator: SchemaValidator, value: Any) -> Any:
    return validator.validate_json(to_json(value))


class Codec[T]:
    """Validates, stores and restores the values of one type.

    The type is compiled on first use, so the names in its annotation need not exist earlier.

    Args:
        annotation: the type. ``Any`` allows only what needs no declared type: JSON's own values, the containers in
            `_UNDECLARED_CONTAINERS`, the classes in `PARSER_BY_CLASS`, bytes, arrays and frames.
        what: how errors name the value, for example "result of step 'load'".
        is_lossless: whether every valid value comes back unchanged, as a string does, so that it need not be read back.
        undeclared: the names of the type's fields that have no declared type themselves.
        is_input: whether the values are inputs. Their JSON gets a digest, so their sets are written in sorted order.
        is_step_result: whether errors should suggest a `StepCodec`, which only a step can have.

    Attributes:
        has_classes: whether the type contains a model or a dataclass. False until the type is compiled.
        has_optional_keys: whether the type contains a TypedDict with optional keys. False until the type is compiled.
        is_checked: whether `check` has passed or is unnecessary, so that callers can skip it.
    """

    __slots__ = (
        "_compiled",
        "_is_input",
        "_is_lossless",
        "_is_step_result",
        "_runs_user_code",
        "_undeclared_paths",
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
        is_lossless: bool = False,
        undeclared: Collection[str] = (),
        is_input: bool = False,
        is_step_result: bool = False,
    ) -> None:
        self.annotation = annotation
        self.what = what
        self.is_checked = annotation is Any
        self.has_classes = self.has_optional_keys = False
        self._is_lossless = is_lossless or annotation in LOSSLESS_TYPES or annotation is bytes
        # These are paths from the root of the value. The empty path stands for the whole value.
        self._undeclared_paths = [()] if annotation is Any else [(name,) for name in undeclared]
        self._compiled: CompiledType | None = None
        self._is_input = is_input
        self._is_step_result = is_step_result
        self._runs_user_code = False
        """Whether validating or writing plain data may call the user's code. False until the type is compiled."""

    def prepare(self) -> CompiledType:
        """Return the compiled type, compiling it on the first call. All names in the annotation must exist by then.

        Raises:
            WorkflowDefinitionError: values of the type cannot be stored.
        """
        if self._compiled is None:
            compiled = self._compile()
            # Every value would contain this class of `pydantic.v1`, which is not supported.
            if compiled.v1_class is not None:
                raise WorkflowDefinitionError(self.what, v1_problem(compiled.v1_class))
            self._compiled = compiled
            self.has_classes = compiled.has_classes
            self.has_optional_keys = compiled.has_optional_keys
            self._runs_user_code = compiled.has_serializers or not compiled.is_simple_if_plain
        return self._compiled

    def _compile(self) -> CompiledType:
        try:
            return compiled_type(self.annotation)
        except UnsupportedTypeError as error:
            raise self._unsupported_type_error(str(error)) from None

    def check(self) -> None:
        """Check that values of the type can be stored, before any work is spent on producing one.

        Raises:
            WorkflowDefinitionError: no value of the type can be stored.
        """
        if self.annotation is not Any and (obstacle := self.prepare().unstorable_reason) is not None:
            raise self._unsupported_type_error(obstacle)
        self.is_checked = True

    def _unsupported_type_error(self, reason: str) -> WorkflowDefinitionError:
        codec_advice = CODEC_ADVICE if self._is_step_result else "because only the result of a step can have a codec="
        advice = f"use a dataclass or a pydantic model of plain data, {codec_advice}"
        return WorkflowDefinitionError(self.what, f"its type is not supported: {reason}; {advice}")

    def schema(self, *, with_extensions: bool = True) -> dict[str, Any]:
        """Return the JSON Schema of the type, as a copy that the caller may change.

        Args:
            with_extensions: add our own keywords, such as ``x-otherNames``. Journals store digests of the schema
                without them.
        """
        return deepcopy(self.shared_schema(with_extensions=with_extensions))

    def shared_schema(self, *, with_extensions: bool) -> dict[str, Any]:
        """Return the same JSON Schema as `schema`, without copying it. The caller must not change it."""
        if self.annotation is Any:
            return {}
        compiled = self._compiled or self._compile()
        # `prepare` rejects a pydantic.v1 class. Describing it must still work, because a server describes all its
        # workflows, even unused ones.
        if compiled.v1_class is None:
            self.prepare()
        return compiled.json_schema(with_extensions=with_extensions)

    def validate(self, value: Any) -> T:
        """Validate Python data, and return it converted to the type.

        Raises:
            InvalidValueError: the value does not fit the type. The error has the path of each problem.
        """
        if self.annotation is Any:
            return value  # type: ignore[no-any-return]
        validate = (self._compiled or self.prepare()).usual_validator.validate_python
        try:
            return validate(value)  # type: ignore[no-any-return]
        except ValidationError as error:
            raise self._invalid_value_error(error, lambda: value, validate) from None

    def _invalid_value_error(
        self, error: ValidationError, get_value: Callable[[], Any], validate: Callable[[Any], object]
    ) -> InvalidValueError:
        """Convert a pydantic error to an `InvalidValueError`.

        Listing very many problems is slow, so the first ones are taken from a second validation of a sample of the
        value, for which `get_value` and `validate` are called. That is avoided if it could run user code again.
        """
        problems = problems_of(error) if self._runs_user_code else sampled_problems(error, get_value, validate)
        return InvalidValueError(self.what, problems)

    def load(self, data: bytes | str) -> T:
        """Return the value that stored JSON describes, with the notes in its type metadata applied.

        Raises:
            InvalidValueError: the data does not fit the type, or its type metadata is damaged.
        """
        if len(data) > _GC_PAUSE_BYTES and gc.isenabled():
            # The inner call finds the collector off, and continues below. It must not reach a subclass's `load` again.
            return with_gc_paused(Codec.load, self, data)  # type: ignore[no-any-return]
        notes = self._with_restore_errors(notes_in, data) if has_metadata(data) else None
        if self.annotation is Any:
            try:
                value = from_json(data)
            except ValueError as error:
                raise InvalidValueError(self.what, (("$", f"is not JSON: {error}"),)) from None
        elif notes and PROVENANCE in notes and self._may_confuse_classes():
            value, _ = self._with_restore_errors(self.read_with_provenance, data, notes)
        else:
            compiled = self._compiled or self.prepare()
            validator = compiled.exact_validator if notes and "exact" in notes else compiled.usual_validator
            try:
                value = validator.validate_json(data)
            except ValidationError as error:
                raise self._invalid_value_error(
                    error, partial(from_json, data), partial(_validate_as_json, validator)
                ) from None
        return self._with_restore_errors(restore, value, notes) if notes else value  # type: ignore[no-any-return]

    def _may_confuse_classes(self) -> bool:
        """Return whether the type has a union in which one class could be taken for another without the provenance."""
        declared = self.prepare().declared_classes
        return bool(declared.competing_classes or declared.ambiguous_pairs)

    def read_with_provenance(self, data: bytes | str, notes: Notes) -> tuple[Any, bool]:
        """Read JSON so that each union gets the class that the provenance in `notes` names.

        The other notes are not applied. Return the value, and whether the provenance was needed because pydantic alone
        would have read other classes.

        Raises:
            InvalidValueError: the data does not fit the type, or a class would come back as another.
        """
        compiled, provenance = self.prepare(), Provenance(*notes[PROVENANCE])
        try:
            value, needed_provenance = compiled.read_with_provenance(data, provenance, is_exact="exact" in notes)
        except ValidationError as error:
            raise InvalidValueError(self.what, problems_of(error)) from None
        if provenance.count_by_class and compiled.declared_classes.ambiguous_pairs:
            compiled.declared_classes.reject_swapped_classes(self.what, provenance.count_by_class, value)
        return value, needed_provenance

    def _with_restore_errors(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Call a function that reads or applies notes, and translate its errors to `InvalidValueError`."""
        try:
            return function(*arguments)
        except InvalidValueError:
            raise
        except _RESTORE_ERRORS as error:
            raise InvalidValueError(self.what, (("$", f"cannot be restored: {error}"),)) from None

    def dump(self, value: Any, report: LossReporter | None = None) -> tuple[bytes, T]:
        """Return the JSON to store, including its type metadata, and the value that `load` will return for it.

        Args:
            value: the value to store, or the result of `drain`.
            report: called with the losses, if there are any.

        Raises:
            InvalidValueError: the value does not fit the type, or would not survive (NaN, secrets, a tuple as a key).
            LimitExceededError: the JSON is larger than VALUE_BYTES.
            WorkflowDefinitionError: no value of the type can be stored.
        """
        if self._is_lossless or (self.annotation is Any and type(value) in LOSSLESS_TYPES):
            return self._dump_lossless(value)
        # `drain` has already validated a `_PreparedValue`.
        valid, classes = value if type(value) is _PreparedValue else self._validate_for_writing(value, budget=None)
        checked = self._write_and_check(valid, classes)
        secrets_schema = self._compiled.secrets_schema if self._compiled else None
        # `secrets_schema` is None unless the type declares a secret field, whose location must be stored too.
        if checked.is_stable and not secrets_schema:  # Most values are plain data, with no notes and no losses.
            return StableDump((checked.data, checked.loaded))
        data = self._with_metadata(checked, valid, classes, secrets_schema)
        losses = checked.losses + checked.changes
        if losses and report is not None:
            report(self.what, losses)
        if self._is_input and self._can_write_unsorted(classes):
            # Attach the unsorted JSON too, which a stored run may have.
            data = with_unsorted_json(data, self.dump, value)
        return StableDump((data, checked.loaded)) if checked.is_stable else (data, checked.loaded)

    def _dump_lossless(self, value: Any) -> tuple[bytes, T]:
        """Dump a value that always comes back unchanged, without reading it back."""
        try:
            valid: Any = value if self.annotation is Any else self.validate(value)
        except InvalidValueError:
            # The value may contain one of Django's lazy strings, which pydantic does not accept as a str.
            if (plain := with_plain_text(value, self.what)) is value:
                raise
            valid = self.validate(plain)
        is_short = valid is None or (type(valid) is int and valid.bit_length() <= 64)
        if is_short:
            return to_json(valid), valid  # Writing this can neither fail nor exceed a limit.
        is_short_text = type(valid) is str and len(valid) <= _MAX_SHORT_TEXT_LENGTH and valid.isascii()
        data = to_json(valid) if is_short_text else self.write(valid)
        # Skipping a second dump pays off only for a string.
        return StableDump((data, valid)) if type(valid) is str else (data, valid)

    def _write_and_check(self, value: Any, classes: set[type]) -> _CheckedJson:
        """Try each strategy of writing until one brings the value back, and return its outcome.

        If none does, the outcome of the usual strategy is returned, or its error is raised.
        """
        # pydantic cannot write pandas' NaT and Timedelta. `writable` has substitutes; `value` is what must come back.
        writable = value if classes <= JSON_CLASSES else with_plain_times(value, classes, self.what)
        strategies: tuple[_WriteStrategy, ...] = (_USUAL_STRATEGY,) if self.annotation is Any else _STRATEGIES
        if bytes in classes:
            strategies += tuple(strategy._replace(encodes_bytes=True) for strategy in strategies)
        usual_outcome: _CheckedJson | InvalidValueError | None = None
        for strategy in strategies:
            try:
                checked = self._check_round_trip(value, classes, self.write(writable, strategy), strategy)
            except InvalidValueError as error:
                # Only the first outcome is kept, which is that of the usual strategy.
                usual_outcome = usual_outcome or error
                continue
            # Changes are acceptable, but keep looking if they may come from aliases or a constructor, which the exact
            # strategy handles.
            exact_may_do_better = checked.changes and strategy is _USUAL_STRATEGY and self.prepare().needs_exact
            if not exact_may_do_better:
                return checked
            usual_outcome = checked
        if isinstance(usual_outcome, _CheckedJson):
            return usual_outcome
        raise cast(InvalidValueError, usual_outcome)

    def _with_metadata(
        self, checked: _CheckedJson, value: Any, classes: set[type], secrets_schema: dict[str, Any] | None
    ) -> bytes:
        """Return the bytes to store: the JSON, followed by its notes and the locations of its secrets."""
        data = checked.data
        if checked.notes:
            data += metadata_for(checked.notes).encode()
        may_have_secrets = secrets_schema or (not classes <= JSON_CLASSES and any(map(schema_with_secrets, classes)))
        if may_have_secrets:
            data = with_secrets_marked(data.decode(), value, secrets_schema).encode()
        if len(data) > limits.VALUE_BYTES:
            raise LimitExceededError(self.what, len(data), "VALUE_BYTES", limits.VALUE_BYTES)
        return data

    def _can_write_unsorted(self, classes: set[type]) -> bool:
        """Return whether a value has sets, and can be written a second time without sorting them."""
        has_sets = classes & SETS or (self._compiled and self._compiled.has_sets)
        return bool(has_sets) and not any(map(is_lazy, classes - {range}))  # An iterator cannot be read a second time.

    def _validate_for_writing(self, value: Any, budget: IteratorBudget | None) -> tuple[Any, set[type]]:
        """Return a value validated and ready to be written, and the classes that it had before validation.

        `budget` limits what the value's iterators may yield; None creates a new budget if one is needed.
        """
        classes = {type(value)} if type(value) in SCALARS else classes_in(value)
        if not classes <= JSON_CLASSES and any(map(is_lazy_text, classes)):
            value = with_plain_text(value, self.what)
            classes = classes_in(value)
        is_plain = classes <= JSON_CLASSES
        if self.annotation is Any:
            if not is_plain:
                self._check_undeclared(value, "$", depth=0)
            return value, classes
        has_lazy = (self._compiled or self.prepare()).has_iterables or (not is_plain and any(map(is_lazy, classes)))
        # Validation may turn a set into a list, whose order would differ between processes. So validate stand-ins for
        # the sets that iterate in sorted order.
        may_list_sets = classes & SETS and self.prepare().may_list_sets
        ordered = with_sorted_sets(value, in_records=False) if may_list_sets else value
        valid = self._validate_lazy(ordered, budget) if has_lazy else self.validate(ordered)
        # Validation rebuilds named tuples, so a union may already have swapped one class for another.
        if not is_plain and self._compiled and self._compiled.declared_classes.ambiguous_pairs:
            self._compiled.declared_classes.reject_swapped_classes(self.what, count_classes(value), valid)
        if may_list_sets:  # A stand-in may have survived validation. Turn it back into an ordinary set.
            valid = replace_parts(valid, is_stand_in, lambda part, path: part.copy(), self.what)
        # Validation turns subclasses such as Counter into plain dicts, so give them their classes back.
        if not is_plain and not classes.isdisjoint(DICT_SUBCLASSES):
            valid = with_dict_classes(valid, value)
        return valid, classes

    def drain(self, value: Any) -> Any:
        """Read the iterators in a step's result wherever the type asks for their items. Pass the result to `dump`.

        Reading an iterator runs the user's code. Unlike `dump`, this method lets that code's exceptions through
        unchanged.

        Raises:
            Exception: whatever an iterator raises, or the validation in `dump` would.
        """
        if type(value) is _PreparedValue:
            return value
        if self._is_lossless or self.annotation is Any:
            return with_plain_text(value, self.what)
        budget = IteratorBudget(self.what, "VALUE_BYTES")
        is_iterator = type(value) not in (dict, list) and is_single_use(value) and isinstance(value, Iterable)
        if is_iterator and (get_origin(self.annotation) or self.annotation) in (list, tuple, set, frozenset):
            # The whole result is an iterator: read it into a list, and validate that list.
            return self.drain(budget.drain(value))
        try:
            # This is a faster way to write `_PreparedValue(*...)`.
            value = tuple.__new__(_PreparedValue, self._validate_for_writing(value, budget))
        except InvalidValueError:
            if budget.error is None:
                raise
        # Raise an iterator's own error, even if another member of a union has accepted the remaining items.
        if budget.error is not None:
            raise budget.error
        return value

    def write(self, value: Any, strategy: _WriteStrategy = _USUAL_STRATEGY) -> bytes:
        """Return the JSON of a validated value, without type metadata and without reading it back.

        Raises:
            InvalidValueError: a part has no JSON form.
            LimitExceededError: the JSON is larger than VALUE_BYTES.
        """
        if strategy.encodes_bytes:
            value = replace_parts(value, lambda cls: cls is bytes, lambda part, path: as_utf8(part), self.what)
        unknown_classes: list[type] = []
        fallback = partial(to_json_data, unknown_classes=unknown_classes)
        try:
            if self._compiled is None or self.annotation is Any:
                # NaN becomes null and so comes back unequal, which `_check_round_trip` then explains.
                data = to_json(value, fallback=fallback, inf_nan_mode="null")
            else:
                value = self._with_sets_sorted(value) if self._compiled.has_sets else value
                serializer = self._compiled.exact_serializer if strategy.is_exact else self._compiled.serializer
                data = serializer.to_json(
                    value,
                    by_alias=strategy.by_alias,
                    exclude_unset=strategy.exclude_unset,
                    fallback=fallback,
                    warnings=False,
                )
        except WRITE_ERRORS as error:
            raise explain_write_error(
                self.what, value, error, is_step_result=self._is_step_result, met_unknown_class=bool(unknown_classes)
            ) from None
        if len(data) > limits.VALUE_BYTES:
            raise LimitExceededError(self.what, len(data), "VALUE_BYTES", limits.VALUE_BYTES)
        return data

    def _check_round_trip(self, value: Any, classes: set[type], data: bytes, strategy: _WriteStrategy) -> _CheckedJson:
        """Read the JSON `data` back, and compare the result with the validated value that it was written from.

        Raises:
            InvalidValueError: the value does not survive this strategy.
        """
        if len(data) > _GC_PAUSE_BYTES and gc.isenabled():
            return with_gc_paused(self._check_round_trip, value, classes, data, strategy)
        # Each level takes two brackets, so shorter JSON cannot be too deep.
        if len(data) > 2 * limits.JSON_DEPTH and is_too_deep(data):
            raise InvalidValueError(self.what, (find_problem(value) or ("$", TOO_DEEP),))
        loaded, provenance = self._read_back(value, data, strategy)
        if self._is_equality_enough(value, classes) and is_equal(value, loaded):
            is_stable = strategy is _USUAL_STRATEGY and classes <= JSON_CLASSES and not self._runs_user_code
            return _CheckedJson(data, loaded, {}, [], [], is_stable)  # no notes, losses or changes
        if self.annotation is Any and classes <= JSON_CLASSES:
            # `_validate_for_writing` skips this check for plain data. Run it now, to explain why the value came back
            # unequal.
            self._check_undeclared(value, "$", depth=0)
        checked = self._compare(value, loaded, data, strategy)
        if provenance is not None:
            checked.notes.update(provenance.as_notes())
        if strategy.is_exact:
            checked.notes["exact"] = True
        return checked

    def _read_back(self, value: Any, data: bytes, strategy: _WriteStrategy) -> tuple[Any, Provenance | None]:
        """Return the value that `load` will read from the JSON before it applies notes, and the provenance to store.

        The provenance is None if the type has no models or dataclasses.
        """
        compiled = self._compiled
        if compiled is None or self.annotation is Any:
            read: Callable[[bytes], Any] = from_json
        else:
            read = (compiled.exact_validator if strategy.is_exact else compiled.usual_validator).validate_json
        provenance = self._provenance(value, strategy) if self.has_classes else None
        try:
            if compiled is None or provenance is None or not compiled.declared_classes.competing_classes:
                return read(data), provenance  # No union has to choose between classes.
            if compiled.has_serializers and compiled.is_rearranged(value, data, provenance):
                # A serializer has reordered the records, so the provenance would assign them the wrong classes.
                provenance = Provenance()
            loaded, is_needed = compiled.read_with_provenance(data, provenance, is_exact=strategy.is_exact)
        # The user's validators raise these if they expect other keys.
        except (ValueError, TypeError, LookupError) as error:
            raise InvalidValueError(self.what, (self._explain_unreadable(value, error),)) from None
        return loaded, provenance._replace(is_needed=is_needed)

    def _is_equality_enough(self, value: Any, classes: set[type]) -> bool:
        """Return whether the value has nothing that `==` overlooks, such as a time zone or the class of a dict."""
        compiled = self._compiled
        if compiled is None or self.annotation is Any:
            return classes <= JSON_CLASSES
        if compiled.is_simple and classes.isdisjoint(DICT_SUBCLASSES):
            return True
        # Validation may have converted plain data to other classes, such as a string to a datetime.
        return classes <= JSON_CLASSES and (compiled.is_simple_if_plain or classes_in(value) <= JSON_CLASSES)

    def _compare(self, value: Any, loaded: Any, data: bytes, strategy: _WriteStrategy) -> _CheckedJson:
        """Compare a value part by part with what was read from its JSON, to find the notes and the losses.

        Raises:
            InvalidValueError: the value would come back as a different one.
        """
        compiled = None if self.annotation is Any else self._compiled
        round_trip = RoundTrip(compiled.excluded_fields if compiled else (), self._undeclared_paths)
        notes: Notes = self._with_restore_errors(round_trip.compare, value, loaded)
        # `problems` are the differences that forbid storing the value; see `roundtrip.py`.
        if compiled and (round_trip.losses or round_trip.problems):
            # If the cause is a union that picked the wrong class, report that instead.
            compiled.declared_classes.reject_swapped_classes(self.what, count_classes(value), loaded)
        if round_trip.problems:
            problem = round_trip.problems[0]
            advice = f", {CODEC_ADVICE}" if self._is_step_result and problem.lacks_type else ""
            raise InvalidValueError(self.what, ((problem.path, problem.message + advice),))
        # A part may come back unequal only if writing it again produces the same JSON.
        if round_trip.changes and self.write(loaded, strategy) != data:
            raise InvalidValueError(self.what, ((round_trip.changes[0].path, "changes when it is stored as JSON"),))
        return _CheckedJson(
            data, self._with_restore_errors(restore, loaded, notes), notes, round_trip.losses, round_trip.changes
        )

    def _with_sets_sorted(self, value: Any) -> Any:
        """Return an input with its sets in sorted order, and any other value unchanged."""
        return with_sorted_sets(value) if self._is_input and self.prepare().has_sets else value

    def _provenance(self, value: Any, strategy: _WriteStrategy) -> Provenance:
        """Return the provenance of a value: which classes it has where, and what the type declares about them.

        A class's keys are included only if its JSON may not show them, because fields are omitted or added.
        """
        declared = self.prepare().declared_classes
        layout = layout_of(self._with_sets_sorted(value))
        # With `exclude_unset`, any class may omit fields. Only the names of the classes are used here.
        irregular = declared.keys_by_class if strategy.exclude_unset else declared.irregular_classes
        # Include only the classes that occur in this value. Searching the layout's repr saves walking it.
        layout_text = repr(layout)
        keys_by_class = {name: declared.keys_by_class[name] for name in irregular if f"'{name}'" in layout_text}
        competing_classes = [name for name in declared.competing_classes if f"'{name}'" in layout_text]
        # `_read_back` finds out whether the layout is needed.
        return Provenance(layout, declared.checksum, competing_classes, is_needed=False, keys_by_class=keys_by_class)

    def _explain_unreadable(self, value: Any, error: Exception) -> tuple[str, str]:
        """Return the path and the message that explain why a value's JSON could not be read back."""
        path, reason = problems_of(error)[0] if isinstance(error, ValidationError) else ("$", repr(error))
        excluded_fields = self._compiled.excluded_fields if self._compiled else ()
        if any(path.endswith(f".{name}") for _, name in excluded_fields):
            return path, "is excluded from JSON, but is required; remove exclude from it, or give it a default"
        if "NaTType" in map(scalars.name_of, classes_in(value)):
            reason += "; NaT is stored as null, so declare it as 'datetime | None'"
        return find_problem(value) or (path, f"cannot be read back from JSON: {reason}")

    def _validate_lazy(self, value: Any, budget: IteratorBudget | None) -> Any:
        """Validate a value that has iterators. They are read, within the budget, only where the type asks for items."""
        budget = budget or IteratorBudget(self.what, "VALUE_BYTES")
        token = current_allowance.set(budget)
        try:
            value = self.prepare().lazy_validator.validate_python(value)
        except ValidationError as error:
            raise InvalidValueError(self.what, problems_of(error)) from None
        finally:
            current_allowance.reset(token)
        return replace_parts(
            value, is_lazy, partial(self._handle_unread_iterable, budget), self.what, self.prepare().excluded_fields
        )

    def _handle_unread_iterable(self, budget: IteratorBudget, iterable: Any, path: str) -> Any:
        """Return what to write for an iterable that validation has left unread.

        pydantic would consume an iterator while writing it, without any limit. So the iterator of an `Iterable` field
        is read here, within the budget, and any other is rejected unless a serializer of the user's may write it.
        """
        cls = type(iterable)
        if cls is Restored or cls.__name__ == "ValidatorIterator":  # This is the `Iterable` field of a model.
            try:
                return Drained(budget.drain(iterable))
            except ValidationError as error:
                _, reason = problems_of(error)[0]
                raise InvalidValueError(self.what, ((path, reason),)) from None
        is_written_by_user = self.prepare().has_serializers and cls.__module__ not in ("builtins", "itertools")
        if kind_of(iterable) == "iterator" and not is_written_by_user:
            raise InvalidValueError(self.what, ((path, "can be read only once; use a list, or declare it as one"),))
        return iterable

    def _check_undeclared(self, value: Any, path: str, depth: int) -> None:
        """Reject a value that could not come back without a declared type, before writing it consumes anything."""
        cls, problem = type(value), None
        if (
            cls in LOSSLESS_TYPES
            or cls in PARSER_BY_CLASS
            # A scalar of numpy or pandas.
            or scalars.name_of(cls) is not None
            or kind_of(value) == "array"
        ):
            return
        if depth > limits.JSON_DEPTH:
            problem = TOO_DEEP
        elif isinstance(value, float):
            problem = None if math.isfinite(value) else f"{value} {NOT_A_NUMBER}"
        elif cls in _UNDECLARED_CONTAINERS:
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
        """Return why instances of a class cannot be stored without a declared type, and what to do about it."""
        if is_v1_model(cls):  # Declaring the type would not help.
            return v1_problem(cls)
        problem = f"a {cls.__name__} value cannot be stored without a declared type; annotate the function"
        return f"{problem}, {CODEC_ADVICE}" if self._is_step_result else problem


class CustomCodec[T](Codec[T]):
    """The codec of a step with ``codec=``. The user's `StepCodec` converts values to undeclared data and back."""

    __slots__ = ("_step_codec",)

    def __init__(self, step_codec: StepCodec[T], what: str) -> None:
        super().__init__(Any, what, is_step_result=True)
        self._step_codec = step_codec

    def load(self, data: bytes | str) -> T:
        return self._step_codec.load(super().load(data))

    def drain(self, value: Any) -> Any:
        # The user's codec may consume an iterator, so it runs here, and `dump` reuses its result.
        return _PreparedValue(self._step_codec.dump(value), set()) if is_single_use(value) else value

    def dump(self, value: Any, report: LossReporter | None = None) -> tuple[bytes, T]:
        # Here a `_PreparedValue` holds what the user's codec returned in `drain`. Losses are not reported.
        data, loaded = super().dump(value.value if type(value) is _PreparedValue else self._step_codec.dump(value))
        return data, self._step_codec.load(loaded)
