"""Copies of data. What is not data, such as a client or a lock, is shared between a value and its copy."""

from __future__ import annotations

import copy
import sys
from collections import OrderedDict, deque
from collections.abc import ItemsView, MappingView, ValuesView
from types import MappingProxyType
from typing import Any

from pydantic import BaseModel

from osprotocol._values import array_content
from osprotocol._values.kinds import LIVE, SCALARS, attributes_of, kind_of, kind_of_class


class Copier:
    """Copies values. Parts that are one object in the originals are one object in the copies."""

    __slots__ = ("_made", "_originals")

    def __init__(self) -> None:
        self._made: dict[int, Any] = {}
        self._originals: list[Any] = []  # keeps their ids from being used again

    def copy(self, value: Any) -> Any:
        """A value that behaves like this one and shares no mutable data with it. Keys and members of sets stay."""
        cls: type = type(value)
        if cls in SCALARS:
            return value
        if id(value) in self._made:
            return self._made[id(value)]
        if cls is list:
            made = self._note(value, [])
            made += value if SCALARS.issuperset(map(type, value)) else map(self.copy, value)
            return made
        if cls is dict:
            made = self._note(value, {})
            made.update({key: one if type(one) in SCALARS else self.copy(one) for key, one in value.items()})
            return made
        kind = kind_of_class(cls)
        if kind == "record" and issubclass(cls, BaseModel):
            return self._model(value)
        if kind == "atom" or kind in LIVE:
            return value
        if kind == "array":
            return self._note(value, array_content.copy_of(value, self.copy))
        if isinstance(value, tuple | memoryview | MappingProxyType | MappingView):
            return self._note(value, self._rebuilt(value))
        return self._refilled(value, self._note(value, _shallow(value)))

    def _note(self, original: Any, made: Any) -> Any:
        self._made[id(original)] = made
        self._originals.append(original)
        return made

    def _model(self, model: BaseModel) -> BaseModel:
        made: BaseModel = self._note(model, model.__copy__())
        for parts in (made.__dict__, made.__pydantic_extra__, made.__pydantic_private__):
            if parts:
                parts.update({name: self.copy(one) for name, one in parts.items() if type(one) not in SCALARS})
        return made

    def _rebuilt(self, value: Any) -> Any:
        """A copy of what cannot be changed after it is made."""
        if isinstance(value, tuple):
            items = [self.copy(item) for item in value]
            if all(new is old for new, old in zip(items, value, strict=True)):
                return value
            return self._refilled(value, tuple.__new__(type(value), items))
        if isinstance(value, memoryview):
            return value if value.readonly or not value.nbytes else _copy_of_view(value)
        if isinstance(value, MappingProxyType):
            return MappingProxyType(self.copy(dict(value)))
        mapping = OrderedDict if type(value).__name__.startswith("odict") else dict
        if isinstance(value, ValuesView):
            return mapping(enumerate(map(self.copy, value))).values()
        return self.copy(mapping(value)).items() if isinstance(value, ItemsView) else mapping.fromkeys(value).keys()

    def _refilled(self, value: Any, made: Any) -> Any:
        """Replace the parts of a shallow copy, without the methods of its class, which may reject or record that."""
        if made is value:
            return made
        if isinstance(value, dict):
            for key, item in dict.items(value):
                dict.__setitem__(made, key, self.copy(item))
        elif isinstance(value, list):
            list.__setitem__(made, slice(None), map(self.copy, list.__iter__(value)))
        elif isinstance(value, deque):
            deque.clear(made)
            deque.extend(made, map(self.copy, value))
        for name, attribute in attributes_of(value).items():
            if type(attribute) not in SCALARS:
                if name in getattr(made, "__dict__", ()):
                    made.__dict__[name] = self.copy(attribute)
                else:
                    object.__setattr__(made, name, self.copy(attribute))
        return made


def _copy_of_view(view: memoryview) -> memoryview:
    if kind_of(view.obj) == "array":  # a cast knows only the simplest of its formats
        return memoryview(sys.modules["numpy"].array(view))
    return memoryview(bytearray(view.tobytes())).cast(view.format[-1], view.shape)  # type: ignore[call-overload,no-any-return]


def _shallow(value: Any) -> Any:
    try:
        return copy.copy(value)
    except (TypeError, AttributeError, RuntimeError, NotImplementedError):
        # A subclass that is read-only, or whose constructor needs arguments, cannot be filled the usual way.
        base: Any = next((base for base in (dict, list, set, deque) if isinstance(value, base)), object)
        made: Any = base.__new__(type(value))
        if base is not object:
            base.__init__(made, value, *([value.maxlen] if base is deque else []))
        for name, attribute in attributes_of(value).items():
            object.__setattr__(made, name, attribute)
        return made
