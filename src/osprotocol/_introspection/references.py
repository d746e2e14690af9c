"""Guesses which steps, workflows and requests a workflow's code can still call, without running that code.

A replay asks this, through `_runtime/calls/used_names.py`, when a record does not match the call at its position: the
recorded step may be gone, or only come later. `referenced_names` returns a set for membership tests. A step's name is
the one in the journal, such as ``"billing.charge"``, and a request's name is its prompt. The body of a step or task is
not searched, since it cannot call operations of this run. `uses_patches` also looks in the set for ``patched``.

A *word* is any name or string in a function's code, and a *namespace* is the dict of a module, class or object. Three
stages repeat until no new value turns up:

1. *Follow* the values that need no name: closures, defaults, the members of small containers, the parts of methods.
2. *Read* the words of each function of the user among them, and collect the namespaces.
3. *Look up* every word in every namespace. ``shop.charge`` is two words, and nothing records that they belong together.

The search ignores control flow, and prefers a name too many to a name too few:

- With a name too many, the run mostly stops for a person more often than necessary. But a new call may also take the
  position of an interrupted step, which is then never executed again.
- With a name too few, a record may go to another call. That happens for a step behind a computed name, a property, a
  keyword-only default, a keyword of a `partial`, a large container, or the global variables of a library's function.

README.md in this folder has the details, and `tests/introspection/test_references.py` a row for each rule and each
known error.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from types import CodeType, FunctionType, MethodType, ModuleType, NoneType
from typing import Any

from osprotocol._introspection.closures import cells_of
from osprotocol._introspection.user_code import is_user_code

MAX_MEMBERS = 1_000
"""A larger container is taken for data, and not for a table of steps."""
_SCALARS = frozenset((str, int, float, bool, NoneType))
_CONTAINERS = (dict, list, tuple, set, frozenset)
_BOUND_CALLABLES = (MethodType, staticmethod, classmethod, partial)
_PARTS_OF_BOUND_CALLABLES = ("__func__", "__self__", "func", "args")


@dataclass(frozen=True)
class Classifier:
    """What the search has to know about values, from the layers above this package.

    Attributes:
        workflow_class: the class of workflows and tasks.
        is_library: returns whether the module with a name belongs to a library, whose code is not read.
        attributes_of: returns the attributes that an object stores; None for data, such as a date or an array.
    """

    workflow_class: type[Any]
    is_library: Callable[[str], bool]
    attributes_of: Callable[[object], Mapping[str, Any] | None]


def referenced_names(function: Callable[..., Any], classifier: Classifier, skipped: str) -> set[str]:
    """Return the names of the steps, workflows and functions that a function can reach, and the words in their code.

    Args:
        function: the workflow's function.
        classifier: tells the kinds of values apart.
        skipped: the name of a function whose code is not read; empty for none. A replay passes the step that is being
            called: ``ctx.step(checkout)`` makes a plain function a step, and a step's body is not searched.
    """
    search = _Search(classifier, skipped)
    values: list[Any] = [function]
    while values:
        search.follow(values)
        values = search.look_up_words()
    return search.names()


class _Search:
    """The state of one search. It executes none of the user's code, not even a property or a lazy object's proxy.

    Attributes:
        _words: the words of all functions that were read.
        _namespaces: the namespaces in which words are looked up.
        _callee_names: the names of the steps, workflows and functions that were reached.
        _step_function_names: the Python names of the functions of those steps, which may differ from the steps' names.
    """

    def __init__(self, classifier: Classifier, skipped: str) -> None:
        self._classifier = classifier
        self._skipped = skipped
        self._visited: dict[int, Any] = {}  # holds the values, so that their ids are not used again
        self._words: set[str] = set()
        self._namespaces: list[Mapping[str, Any]] = []
        self._callee_names: set[str] = set()
        self._step_function_names: set[str] = set()

    def follow(self, values: Iterable[Any]) -> None:
        """Visit some values, and all values that they hold without a name (stages 1 and 2)."""
        pending = list(values)
        while pending:
            value = pending.pop()
            if self._is_new(value):
                self._visited[id(value)] = value
                pending += self._visit(value)

    def look_up_words(self) -> list[Any]:
        """Return the unvisited values that any word so far names in any namespace so far (stage 3)."""
        values = (namespace.get(word) for namespace in self._namespaces for word in self._words.intersection(namespace))
        return [value for value in values if self._is_new(value)]

    def names(self) -> set[str]:
        """Return the result of the search."""
        # Words count, because a prompt is a string, and a function may import a step in its body. The Python names of
        # known steps are left out: if `charge` is the step "billing.charge", that word is no evidence of another step
        # named "charge".
        return self._callee_names | (self._words - self._step_function_names)

    def _is_new(self, value: Any) -> bool:
        return id(value) not in self._visited and type(value) not in _SCALARS

    def _visit(self, value: Any) -> Iterable[Any]:
        """Note the name, the words and the namespaces of a value. Return the values that it holds without a name."""
        cls = type(value)  # `isinstance` would evaluate a lazy object
        if issubclass(cls, self._classifier.workflow_class):
            return self._visit_workflow(value)
        if cls is FunctionType:
            return self._visit_function(value)
        if cls in _BOUND_CALLABLES:  # `shop.charge` as a value; `partial(retrying, charge)`
            return [getattr(value, part, None) for part in _PARTS_OF_BOUND_CALLABLES]
        if cls in _CONTAINERS:  # `STEPS[kind]` may be any member
            members = value.values() if cls is dict else value
            return members if len(members) <= MAX_MEMBERS else ()
        if cls is ModuleType:  # `billing.charge`
            self._namespaces.append(vars(value))
            return ()
        if issubclass(cls, type):  # `Shop.charge`, which a base class may define
            self._namespaces += map(vars, value.__mro__)
            return ()
        return self._visit_instance(value)

    def _visit_workflow(self, workflow: Any) -> Iterable[Any]:
        """Follow ``ctx.run(child)`` into the child's code. A task's code is the body of a step, and is not read."""
        self._callee_names.add(workflow.name)
        return () if workflow._is_task else (workflow.function,)

    def _visit_function(self, function: FunctionType) -> Iterable[Any]:
        """Stop at a step, and read a helper such as ``await checkout(ctx)``."""
        # The decorator ``@step`` sets this attribute.
        step = vars(function).get("__osp_step__")
        if step is not None:
            self._callee_names.add(step.options.name)
            self._step_function_names.add(function.__name__)
            return ()
        self._callee_names.add(function.__name__)  # `ctx.step(function)` makes it a step with this name
        if self._is_written_by_user(function):
            self._words.update(_words_in(function.__code__, self._skipped))
            self._namespaces.append(function.__globals__)
        # A library's function is followed too: the wrapper of a decorator has the user's function in its closure.
        return [*(cell.cell_contents for _, cell in cells_of(function)), function.__defaults__]

    def _is_written_by_user(self, function: FunctionType) -> bool:
        return is_user_code(function.__code__.co_filename) and not self._classifier.is_library(str(function.__module__))

    def _visit_instance(self, instance: Any) -> Iterable[Any]:
        """Prepare for ``shop.charge``, which is an attribute of the instance or a method of its class."""
        attributes = self._classifier.attributes_of(instance)
        if attributes is None:
            return ()
        self._namespaces.append(attributes)
        return type(instance), attributes.get("__wrapped__")  # a decorator may be an object, as `functools.cache` is


def _words_in(code: CodeType, skipped: str) -> Iterator[str]:
    """Yield the names of some code and of its inner functions, the globals and attributes they use, and their strings.

    Strings count because of prompts, and because of ``getattr(shop, "charge")``.
    """
    if code.co_name == skipped:
        return
    yield code.co_name
    yield from code.co_names
    for constant in code.co_consts:
        if type(constant) is CodeType:
            yield from _words_in(constant, skipped)
        elif type(constant) is str:
            yield constant
