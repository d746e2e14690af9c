"""Values to JSON and back: the only doors through which user data enters and leaves the store.

A value that does not come back equal is refused with the path of the offending part: nothing is stored that
replay would hand out differently.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator
from copy import deepcopy
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from pydantic import PydanticSchemaGenerationError, TypeAdapter, ValidationError
from pydantic.errors import PydanticUserError
from pydantic_core import PydanticSerializationError, from_json, to_json

from osprotocol import _limits
from osprotocol._bytes import with_any_bytes
from osprotocol._values.kinds import parts_of
from osprotocol._values.problems import find_problem, problems_of
from osprotocol.errors import InvalidValueError, LimitExceededError, WorkflowDefinitionError

if TYPE_CHECKING:
    from osprotocol.codec import StepCodec

T = TypeVar("T")
EXACT = (str, int, bool, type(None))
_BRACKETS = re.compile(rb'"(?:[^"\\]|\\.)*"|([\[{])|([\]}])')


class Codec(Generic[T]):
    """Validates, stores and restores the values of one type.

    Args:
        annotation: the type; ``Any`` means plain JSON values only.
        what: how errors name the value, for example "result of step 'load'".
        is_exact: whatever fits the type comes back the same from JSON, as a text does. It need not be tried.
    """

    __slots__ = ("_adapter", "_check", "_is_exact", "_read", "_schema", "_write", "annotation", "what")

    def __init__(self, annotation: Any, what: str, *, is_exact: bool = False) -> None:
        self.annotation = annotation
        self._is_exact = is_exact or annotation in EXACT or annotation is bytes
        self.what = what
        self._schema: dict[str, Any] | None = None
        self._adapter: TypeAdapter[T] | None = None
        if isinstance(annotation, TypeAdapter):
            self._adapter = annotation
        # Replaced by the compiled functions of the type with its first use, which is when it has to exist.
        self._check: Callable[[Any], T] = lambda value: self._compiled()._check(value)
        self._read: Callable[[bytes | str], T] = lambda data: self._compiled()._read(data)
        self._write: Callable[[Any], bytes] = lambda value: self._compiled()._write(value)

    def _compiled(self) -> Codec[T]:
        adapter = self.adapter
        self._check = adapter.validator.validate_python
        self._read = adapter.validator.validate_json
        self._write = adapter.serializer.to_json
        return self

    @property
    def adapter(self) -> TypeAdapter[T]:
        if self._adapter is None:
            try:
                self._adapter = TypeAdapter(with_any_bytes(self.annotation))
            except (PydanticSchemaGenerationError, PydanticUserError, NameError) as error:
                raise WorkflowDefinitionError(
                    self.what, f"its type is not supported: {str(error).splitlines()[0]}"
                ) from None
        return self._adapter

    def schema(self) -> dict[str, Any]:
        """The JSON Schema of the type."""
        if self.annotation is Any:
            return {}
        if self._schema is None:  # a server needs those of all workflows for each run that it starts
            self._schema = self.adapter.json_schema()
        return deepcopy(self._schema)

    def validate(self, value: Any) -> T:
        """The value as the type, from Python data.

        Raises:
            InvalidValueError: with the path of each problem.
        """
        if self.annotation is Any:
            return value  # type: ignore[no-any-return]
        try:
            return self._check(value)
        except ValidationError as error:
            raise InvalidValueError(self.what, problems_of(error)) from None

    def load(self, data: bytes | str) -> T:
        """The value that was stored.

        Raises:
            InvalidValueError: the data does not fit the type.
        """
        if self.annotation is Any:
            try:
                return from_json(data)  # type: ignore[no-any-return]
            except ValueError as error:
                raise InvalidValueError(self.what, (("$", f"is not JSON: {error}"),)) from None
        try:
            return self._read(data)
        except ValidationError as error:
            raise InvalidValueError(self.what, problems_of(error)) from None

    def dump(self, value: Any) -> tuple[bytes, T]:
        """JSON of the value, and the value as it will come back from that JSON.

        Raises:
            InvalidValueError: it does not fit the type, or does not survive (NaN, secrets, keys that are not text).
            LimitExceededError: the JSON is larger than VALUE_BYTES.
        """
        plain = type(value) in EXACT
        if self.annotation is Any:
            if not plain:
                _check_plain(value, self.what)
            data, back = self._encode(value, to_json), value
            if not plain:
                back = from_json(data)
        else:
            value = self.validate(value)
            data = self._encode(value, self._write)
            back = value if self._is_exact else self._reload(value, data)
            if not plain and _is_too_deep(data):
                raise InvalidValueError(self.what, (("$", f"is nested deeper than JSON_DEPTH = {_limits.JSON_DEPTH}"),))
        if len(data) > _limits.VALUE_BYTES:
            raise LimitExceededError(self.what, len(data), "VALUE_BYTES", _limits.VALUE_BYTES)
        return data, back

    def _encode(self, value: Any, encode: Callable[[Any], bytes]) -> bytes:
        try:
            return encode(value)
        except (PydanticSerializationError, UnicodeEncodeError, ValueError, RecursionError) as error:
            problem = find_problem(value) or ("$", f"has no JSON form: {str(error).splitlines()[0]}")
            raise InvalidValueError(self.what, (problem,)) from None

    def _reload(self, value: T, data: bytes) -> T:
        if isinstance(value, Iterator):
            raise InvalidValueError(self.what, (("$", "can be read only once; use a list"),))
        try:
            back = self._read(data)
            if back == value:
                return back
            problem = find_problem(value) or _find_other_type(value, back)
            if problem is None and self._write(back) == data:
                return back
            problem = problem or ("$", "changes when it is stored as JSON")
        except (ValidationError, PydanticSerializationError) as error:
            problem = find_problem(value) or (
                "$",
                f"cannot be read back from JSON: {str(error).splitlines()[-1].strip()}",
            )
        raise InvalidValueError(self.what, (problem,)) from None


class OwnCodec(Codec[T]):
    """Values that a codec of the user's turns into JSON data and back."""

    __slots__ = ("_own",)

    def __init__(self, own: StepCodec[T], what: str) -> None:
        super().__init__(Any, what)
        self._own = own

    def load(self, data: bytes | str) -> T:
        return self._own.load(super().load(data))

    def dump(self, value: Any) -> tuple[bytes, T]:
        data, back = super().dump(self._own.dump(value))
        return data, self._own.load(back)


@lru_cache(maxsize=512)
def codec(annotation: Any, what: str) -> Codec[Any]:
    """The codec of a type, made once."""
    return Codec(annotation, what)


def _find_other_type(value: Any, back: Any, path: str = "$") -> tuple[str, str] | None:
    """The first part of a value that comes back from JSON as something of another type, as (path, message)."""
    if isinstance(value, list | tuple) and isinstance(back, list | tuple):
        children = [
            (f"{path}[{index}]", one, other) for index, (one, other) in enumerate(zip(value, back, strict=False))
        ]
    elif type(value) is type(back) or (isinstance(value, dict) and isinstance(back, dict)):
        others = dict(parts_of(back))
        children = [(f"{path}.{name}", one, others.get(name)) for name, one in parts_of(value)]
    elif value == back:
        return None
    else:
        return path, f"{type(value).__name__} would come back as {type(back).__name__}; declare its type"
    found = (_find_other_type(one, other, inner) for inner, one, other in children)
    return next((problem for problem in found if problem is not None), None)


def _is_too_deep(data: bytes) -> bool:
    """Whether JSON text is nested deeper than JSON_DEPTH; almost always told by counting its brackets."""
    if data.count(b"[") + data.count(b"{") <= _limits.JSON_DEPTH:
        return False
    depth = 0
    for found in _BRACKETS.finditer(data):
        if found.lastindex is not None:
            depth += 1 if found.lastindex == 1 else -1
            if depth > _limits.JSON_DEPTH:
                return True
    return False


def _check_plain(value: Any, what: str, path: str = "$", depth: int = 0) -> None:
    kind = type(value)
    if kind in EXACT:
        return
    if depth > _limits.JSON_DEPTH:
        raise InvalidValueError(what, ((path, f"is nested deeper than JSON_DEPTH = {_limits.JSON_DEPTH}"),))
    if isinstance(value, float):
        if not math.isfinite(value):
            raise InvalidValueError(what, ((path, f"{value} is not a JSON number"),))
    elif kind is dict:
        for key, child in value.items():
            if type(key) is not str:
                raise InvalidValueError(what, ((path, f"key {key!r} is not text"),))
            _check_plain(child, what, f"{path}.{key}", depth + 1)
    elif kind is list or kind is tuple:
        for index, child in enumerate(value):
            _check_plain(child, what, f"{path}[{index}]", depth + 1)
    elif not isinstance(value, str | int):
        raise InvalidValueError(
            what,
            (
                (
                    path,
                    f"a {kind.__name__} value cannot be stored without a declared type; annotate the function",
                ),
            ),
        )
