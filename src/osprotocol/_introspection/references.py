"""Whether a workflow's code still refers to a step, by the names in its functions. In doubt, it does.

The answer can miss a step that is looked up by a computed name. `Matcher.take_lent` catches its call.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any

from osprotocol._introspection.closures import cells_of
from osprotocol._introspection.user_code import is_users

_MEMBERS = 1_000
"""A larger container is data, and not a table of steps."""


@dataclass(frozen=True)
class Classifier:
    """What the search has to know about values, from the layers above this package."""

    workflow_class: type[Any]
    is_library: Callable[[str], bool]
    attributes_of: Callable[[object], Mapping[str, Any] | None]


def referenced_names(function: Callable[..., Any], classifier: Classifier, skipped: str) -> set[str]:
    """Return the names that a function and its helpers use, except inside steps and the function named `skipped`."""
    return _NameSearch(classifier, skipped).names_from(function)


class _NameSearch:
    """Follows what code can reach: it looks up each word of the code in each namespace, until nothing is new."""

    def __init__(self, classifier: Classifier, skipped: str) -> None:
        self._classifier = classifier
        self._skipped = skipped
        self._words: set[str] = set()
        self._namespaces: list[Mapping[str, Any]] = []
        self._callees: set[str] = set()
        self._aliases: set[str] = set()  # the names of functions whose steps may have other names
        self._seen: dict[int, Any] = {}

    def names_from(self, function: Callable[..., Any]) -> set[str]:
        """Return the names of the steps, workflows and functions that it reaches, and the other words in its code."""
        pending: list[Any] = [function]
        while pending:
            self._visit_all(pending)
            named = (space.get(word) for space in self._namespaces for word in self._words.intersection(space))
            pending = list(filter(self._is_new, named))
        return self._callees | (self._words - self._aliases)

    def _is_new(self, value: Any) -> bool:
        return id(value) not in self._seen and type(value) not in (str, int, float, bool, type(None))

    def _visit_all(self, pending: list[Any]) -> None:
        while pending:
            value = pending.pop()
            if self._is_new(value):
                self._seen[id(value)] = value
                pending += self._visit(value)

    def _visit(self, value: Any) -> Iterable[Any]:
        """Note the names and the namespace of a value, and return what it holds without a name."""
        cls = type(value)  # `isinstance` would evaluate a lazy object
        if issubclass(cls, self._classifier.workflow_class):
            self._callees.add(value.name)
            return () if value._is_task else (value.function,)
        if cls is FunctionType:
            return self._visit_function(value)
        if cls in (MethodType, staticmethod, classmethod, partial):
            return [getattr(value, name, None) for name in ("__func__", "__self__", "func", "args")]
        if cls in (dict, list, tuple, set, frozenset):
            members = value.values() if cls is dict else value
            return members if len(members) <= _MEMBERS else ()
        if cls is ModuleType:
            self._namespaces.append(vars(value))
        elif issubclass(cls, type):
            self._namespaces += map(vars, value.__mro__)
        elif (attributes := self._classifier.attributes_of(value)) is not None:
            self._namespaces.append(attributes)
            return cls, attributes.get("__wrapped__")
        return ()

    def _visit_function(self, function: FunctionType) -> Iterable[Any]:
        step = vars(function).get("__osp_step__")
        if step is not None:
            self._callees.add(step.options.name)
            self._aliases.add(function.__name__)
            return ()
        self._callees.add(function.__name__)
        is_users_code = is_users(function.__code__.co_filename)
        if is_users_code and not self._classifier.is_library(str(function.__module__)):
            self._words.update(_words_in(function.__code__, self._skipped))
            self._namespaces.append(function.__globals__)
        return [*(cell.cell_contents for _, cell in cells_of(function)), function.__defaults__]


def _words_in(code: CodeType, skipped: str) -> Iterator[str]:
    if code.co_name != skipped:
        yield from (code.co_name, *code.co_names)
        for one in code.co_consts:
            yield from _words_in(one, skipped) if type(one) is CodeType else (one,) if type(one) is str else ()
