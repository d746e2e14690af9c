"""Whether a workflow's code still refers to a step, by the names in its functions. In doubt, it does.

The answer can miss a step that is looked up by a computed name. `Matcher.take_lent` catches its call.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from types import CodeType, FunctionType, MethodType, ModuleType
from typing import Any
from weakref import WeakKeyDictionary

from osprotocol._runtime.calls.scope import Scope, cells_of
from osprotocol._runtime.failures import is_users
from osprotocol._values.inspection.kinds import SCALARS, attributes_of, kind_of
from osprotocol.workflow import Workflow

_MEMBERS = 1_000
"""A larger container is data, and not a table of steps."""
_uses_patches: WeakKeyDictionary[Workflow[..., Any], bool] = WeakKeyDictionary()


def names_used(function: Callable[..., Any], scope: Scope, skipped: str) -> set[str]:
    """Return the names that a function and its helpers use, except inside steps and the function named `skipped`."""
    words, steps, aliases = set[str](), set[str](), set[str]()
    spaces: list[Mapping[str, Any]] = []
    seen: dict[int, Any] = {}
    pending: list[Any] = [function]
    while pending := [one for one in pending if id(one) not in seen and type(one) not in SCALARS]:
        for value in pending:
            if id(value) in seen:
                continue
            seen[id(value)], cls = value, type(value)  # `isinstance` would evaluate a lazy object
            if issubclass(cls, Workflow):
                steps.add(value.name)
                pending += () if value._is_task else (value.function,)
            elif cls is FunctionType and (step := vars(value).get("__osp_step__")) is not None:
                steps.add(step.options.name)
                aliases.add(value.__name__)
            elif cls is FunctionType:
                steps.add(value.__name__)
                pending += [cell.cell_contents for _, cell in cells_of(value)] + [value.__defaults__]
                if is_users(value.__code__.co_filename) and not scope.is_library(str(value.__module__)):
                    words.update(_words_in(value.__code__, skipped))
                    spaces.append(value.__globals__)
            elif cls in (MethodType, staticmethod, classmethod, partial):
                pending += [getattr(value, name, None) for name in ("__func__", "__self__", "func", "args")]
            elif cls in (dict, list, tuple, set, frozenset):
                pending += () if len(value) > _MEMBERS else value.values() if cls is dict else value
            elif cls is ModuleType:
                spaces.append(vars(value))
            elif issubclass(cls, type):
                spaces += map(vars, value.__mro__)
            elif kind_of(value) in ("object", "record", "callable"):
                spaces.append(attributes_of(value))
                pending += [cls, spaces[-1].get("__wrapped__")]
        pending = [space.get(name) for space in spaces for name in words.intersection(space)]
    return steps | (words - aliases)


def uses_patches(workflow: Workflow[..., Any]) -> bool:
    """Return whether a workflow's code refers to `ctx.patched`."""
    if workflow not in _uses_patches:
        _uses_patches[workflow] = "patched" in names_used(workflow.function, Scope(workflow.function), "")
    return _uses_patches[workflow]


def _words_in(code: CodeType, skipped: str) -> Iterator[str]:
    if code.co_name != skipped:
        yield from (code.co_name, *code.co_names)
        for one in code.co_consts:
            yield from _words_in(one, skipped) if type(one) is CodeType else (one,) if type(one) is str else ()
