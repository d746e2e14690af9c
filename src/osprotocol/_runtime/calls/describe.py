"""Describes a call: what its record keeps, so that a later pass or attempt can recognize it."""

from __future__ import annotations

import contextvars
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from itertools import chain
from typing import Any, Protocol, TypeAlias

from osprotocol._lifecycle.state import START_STEP, RunState
from osprotocol._runtime.calls.arguments import (
    Arguments,
    arguments_digest,
    excerpt,
    is_last_encrypted,
    named,
    serialized,
    shown,
    titled,
    unpacked,
)
from osprotocol._runtime.calls.by_name import changed_names, names_of, spellings
from osprotocol._runtime.calls.captured_state import BLURRED, TOPIC, has_changed
from osprotocol._runtime.calls.generated_values import GeneratedValues
from osprotocol._runtime.calls.identity import Identity, MatchResult, had_iterators
from osprotocol._runtime.calls.run_inputs import child_digest, old_child_digest
from osprotocol._runtime.calls.scope import Scope
from osprotocol._runtime.calls.task_inputs import changed_inputs, differs_by_defaults, input_names, without_spelling
from osprotocol._runtime.calls.used_names import names_used, uses_patches
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded, describe
from osprotocol._runtime.stored.fingerprints import (
    Fingerprint,
    Passing,
    format_origin,
    parse_fingerprint,
)
from osprotocol._values.identity.copies import Copier
from osprotocol._values.json import decode
from osprotocol._values.large import expanded
from osprotocol.errors import InvalidValueError
from osprotocol.protocol._observers import unobserved
from osprotocol.workflow import StepDefinition, Workflow

__all__ = [
    "BLURRED",
    "TOPIC",
    "Arguments",
    "CallArguments",
    "Caller",
    "DescribedStep",
    "Identity",
    "OperationCall",
    "Scope",
    "arguments_digest",
    "changed_inputs",
    "child_digest",
    "copied",
    "differs_by_defaults",
    "excerpt",
    "had_iterators",
    "has_changed",
    "input_names",
    "is_last_encrypted",
    "old_child_digest",
    "serialized",
    "shown",
    "titled",
    "unpacked",
    "uses_patches",
    "without_spelling",
]  # fmt: skip

CallArguments: TypeAlias = tuple[tuple[Any, ...], dict[str, Any]]


@lru_cache(maxsize=256)
def _is_foreign(variable: contextvars.ContextVar[Any]) -> bool:
    return not variable.name.startswith("osprotocol_")


class Commits(Protocol):
    """The writes of a pass. `seen` is 0 until its code depends on one."""

    seen: int


@dataclass(slots=True)
class Caller:
    """One pass through a run's code: what its calls depend on besides their arguments.

    Attributes:
        variables: the context variables with which the code began.
        hosting: is set in the tasks of a `ctx.host`.
        draws: None until the code draws a value.
        has_read_new_id: the run is a retry or fork, and its code has read `ctx.id`.
        inherited_closure: a step, such as a lambda or a method, whose outcome the pass has from another run.
        reload_input: returns the arguments of a task anew, if they are long and plain JSON.
    """

    workflow: Workflow[..., Any]
    run_id: str
    history: History
    cursor: ReplayCursor
    commits: Commits
    variables: contextvars.Context
    hosting: contextvars.ContextVar[Any]
    generated_values: GeneratedValues | None = None
    has_read_new_id: bool = False
    inherited_closure: str | None = None
    reload_input: Callable[[], CallArguments] | None = None
    _scope: Scope | None = None
    _names: dict[str, set[str]] | None = None

    @property
    def scope(self) -> Scope:
        """What exists outside the run."""
        return self._scope or Scope(self.workflow.function)

    def has_written(self, recorded: Recorded) -> bool:
        """Return whether this very code has begun an operation."""
        return self.is_source_version(recorded.source_version)

    def is_source_version(self, source_version: str | None) -> bool:
        """Return whether this is that code. With a `version`, the source has to be the same too, if it was recorded."""
        return source_version in (self.workflow.code, self.workflow._source_version)

    def may_call(self, recorded: Recorded, besides: OperationCall) -> bool:
        """Return whether the code still refers to the operation of a record, other than inside a new step."""
        self._names = self._names or {}
        if besides.name not in self._names:
            self._names[besides.name] = names_used(self.workflow.function, self.scope, besides.name)
        name = (recorded.name or "").removeprefix(START_STEP)
        if recorded.kind == "request" and recorded.begun is not None:
            name = decode(recorded.begun.value).get("prompt", "")
        return name in self._names[besides.name]

    @unobserved
    def identify(self, definition: StepDefinition, arguments: Arguments) -> Identity:
        """Return the identity of a step's call, from its function and its live arguments."""
        scope, code = self.scope, None if self.workflow.version else self.workflow.code
        if self.commits.seen or self.history.recorded or self.history.reusable:  # a run with one step needs it once
            self._scope = scope
        return Identity(scope, code, definition, arguments, (self.own_variables(), self.run_id))

    def own_variables(self) -> list[tuple[str, Any]]:
        """Return the context variables that the code has set. Those of a framework in `ctx.host` are ignored."""
        found: list[tuple[str, Any]] = []
        if self.hosting.get() is not None:
            return found
        initial = self.variables
        for variable in filter(_is_foreign, contextvars.copy_context()):
            if (value := variable.get()) is not initial.get(variable, initial):
                found.append((variable.name, value))
        return found

    def begin_generated_values(self, state: RunState) -> GeneratedValues:
        """Start counting the draws."""
        self.generated_values = GeneratedValues(self.history, state)
        return self.generated_values

    @property
    def generated_values_checksum(self) -> str:
        """The `generated_values` in the details of a call that the current task makes."""
        return "" if self.generated_values is None else self.generated_values.checksum

    def note_new_id(self) -> None:
        """Set `has_read_new_id`."""
        self.has_read_new_id = True

    def note_plain_input(self, reload: Callable[[], CallArguments]) -> None:
        """Set `reload_input`."""
        self.reload_input = reload

    def note_inherited_closure(self, step: str) -> None:
        """Set `inherited_closure`."""
        self.inherited_closure = step


@dataclass(slots=True, eq=False, repr=False)
class OperationCall:
    """The operation that the code calls at a position. Steps, child runs and requests extend it."""

    kind: str
    name: str
    digest: str | None = None

    @property
    def fingerprint(self) -> Fingerprint:
        """The fields of its digest."""
        return parse_fingerprint(self.digest or "", self.name.startswith(START_STEP))

    @property
    def description(self) -> str:
        """The operation in words."""
        return describe(self.kind, self.name)

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        """Return the arguments that differ from the recorded ones; None if none does."""
        return None

    @property
    def step(self) -> StepDefinition | None:
        """The step that it executes, directly or as a task."""
        return None

    def changed(self, recorded: Recorded) -> set[str] | None:
        """Return the parameters whose arguments differ; None unless the record proves the others equal."""
        return None

    def by_name(self) -> dict[str, Any]:
        """Return the JSON data of its arguments, by parameter."""
        return {}

    def ignores_changes(self, recorded: Recorded) -> bool:
        """Return whether a record differs only in arguments that `ignore_changes` names."""
        step = self.step
        if step is None or not step.options.ignore_changes or recorded.kind != self.kind:
            return False
        names = self.changed(recorded)
        return bool(names) and all(step.parameters.covers(step.options.ignore_changes, one) for one in names or ())

    def differs_by_defaults(self, recorded: Recorded) -> bool:
        """Return whether a record differs only in arguments that the caller may never have passed."""
        return False

    def spelled_digests(self) -> Iterator[str]:
        """Yield the digest of its arguments, and then those of the other ways to pass them."""
        yield self.fingerprint.arguments

    def has_name_of(self, recorded: Recorded) -> bool:
        """Return whether a record is of the same operation, whatever its arguments."""
        return recorded.kind == self.kind and (recorded.name == self.name or self.had_name(recorded))

    def had_name(self, recorded: Recorded) -> bool:
        """Return whether a record with another name is one of the same step."""
        return False

    def can_reuse(self, offered: Recorded) -> bool:
        """Return whether a reusable record is the outcome of this call."""
        return self.differing(offered) is None

    def may_replace(self, tentative: Recorded) -> bool:
        """Return whether changed code may make this call in place of an operation that nothing depends on."""
        return tentative.kind != "request"

    def has_unstable_digest(self) -> bool:
        """Return whether the same call may have had another digest before an upgrade, at any position."""
        return False

    def is_accepted(self, recorded: Recorded) -> bool:
        """Return whether a person has accepted a record for this call."""
        return (self.name, self.digest) in recorded.accepted

    def show(self) -> dict[str, Any]:
        """Return the arguments, for a person to decide by. Only their serialized form may be stored."""
        return {}

    def serialized(self) -> dict[str, Any]:
        """Return the serialized form of those arguments that `show` and `differing` have in another form."""
        return {}

    def mentions(self, text: str) -> bool:
        """Return whether its data contains a lowercase text, in any case."""
        return text in repr(self.show()).lower()

    def load(self, outcome: str) -> object:
        """Return the recorded outcome as the code would receive it.

        Raises:
            Exception: it does not fit the current type.
        """
        return outcome


class DescribedStep(OperationCall):
    """The call of a step. Its `digest` covers only the data in its arguments until `complete` is called.

    Attributes:
        copies: of its arguments, if they contain more than numbers and strings.
        identity: once `identify` was called, and until the step executes.
        names: of its arguments, for its records.
    """

    __slots__ = ("arguments", "caller", "copies", "definition", "identity", "names", "position")

    def __init__(self, caller: Caller, position: str, definition: StepDefinition, arguments: Arguments) -> None:
        self.kind, self.name, self.digest = "step", definition.options.name, arguments.digest
        self.caller, self.position, self.definition, self.arguments = caller, position, definition, arguments
        self.copies: CallArguments | None = None
        self.identity: Identity | None = None
        self.names: Mapping[str, Passing] | None = None

    def complete(self) -> None:
        """Give a call that is not replayed the digest for its records, and copy its arguments."""
        arguments, origin = self.arguments, self.definition.origin
        has_only_scalars = arguments.content is None
        if has_only_scalars and origin and not self.caller.own_variables():
            # It has no surroundings, so this is what `Identity` would find at several times the cost.
            parts = arguments.parts()
            self.digest = arguments.digest + parts + format_origin(origin)
        else:
            identity = self.identify()
            parts, self.digest = identity.fingerprint.parts, identity.digest
        self.names = names_of(arguments, self.definition.parameters, parts)
        if not has_only_scalars and self.copies is None:
            self.copies = copied(arguments.args, arguments.kwargs)

    def describe_data(self) -> None:
        """As `complete`, but without an identity or copies: the records get only the digests of the arguments' data."""
        parts = self.arguments.parts()
        self.digest = self.arguments.digest + parts
        self.names = names_of(self.arguments, self.definition.parameters, parts)

    def respell(self) -> None:
        """Describe the call as an earlier attempt did, if that passed the same arguments in another way."""
        function_name = getattr(self.definition.function, "__name__", "")
        for name in dict.fromkeys((self.name, function_name)):
            spelling = self._earlier_spelling(name)
            if spelling is None:
                continue
            if spelling is not self.arguments:  # the function still gets them as the code passes them now
                self.copies = copied(self.arguments.args, self.arguments.kwargs)
                self.identity = None
            self.name, self.arguments = name, spelling
            return

    def _earlier_spelling(self, name: str) -> Arguments | None:
        """Return its arguments as an earlier attempt passed them to the step of a name; None if none did."""
        history = self.caller.history
        pools = [pool for pool in (history.reusable, history.undone) if any(pool.with_name("step", name))]
        if not pools:
            return None
        for spelling in self._spellings():
            found = next(chain(*(pool.with_arguments(name, spelling.digest) for pool in pools)), None)
            if found is not None and self.has_name_of(found) and self.differing(found) is None:
                return spelling
        return None

    @property
    def original_arguments(self) -> CallArguments:
        """Its arguments as they were at the call, whatever other branches do to them later."""
        return self.copies or (self.arguments.args, self.arguments.kwargs)

    def identify(self) -> Identity:
        """Return its identity, computed once from its function and its live arguments."""
        if self.identity is None:
            self.identity = self.caller.identify(self.definition, self.arguments)
        return self.identity

    def describe_as(self, definition: StepDefinition, arguments: Arguments) -> None:
        """Describe it as the call of another function that does the same."""
        self.definition, self.arguments = definition, arguments
        self.name, self.digest = definition.options.name, arguments.digest

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        # Of a step that was interrupted under a release up to 0.3.0, only the name is known.
        parts = None if recorded.digest is None else self.arguments.differing(recorded.fingerprint)
        if parts is not None:
            return None if self.changed(recorded) == set() else named(self.definition.function, parts)
        caller = self.caller
        if recorded.completed is None and self._is_other_function(recorded):
            return {"function": self.name}
        is_inherited = caller.has_read_new_id and recorded.code is None and not caller.history.has_old_claim
        return {"closure": caller.run_id} if is_inherited and self._holds(caller.run_id) else None

    @property
    def step(self) -> StepDefinition:
        return self.definition

    def changed(self, recorded: Recorded) -> set[str] | None:
        definition = self.definition
        return changed_names(self.arguments, definition.parameters, recorded, definition.options.ignore_changes)

    def spelled_digests(self) -> Iterator[str]:
        return (one.digest for one in self._spellings())

    def by_name(self) -> dict[str, Any]:
        return self.definition.parameters.bind(*self.arguments.data)

    def _spellings(self) -> Iterator[Arguments]:
        arguments, parameters = self.arguments, self.definition.parameters
        yield arguments
        yield from spellings(parameters, parameters.bind(arguments.args, arguments.kwargs))

    def had_name(self, recorded: Recorded) -> bool:
        """A function was deployed under a new name before its step was given the old one."""
        is_own = recorded.name == getattr(self.definition.function, "__name__", None)
        return is_own and not self.caller.may_call(recorded, self)

    def mentions(self, text: str) -> bool:
        return super().mentions(text) or self._holds(text) or text in repr(self.identify().captured_state.attributes)

    def _is_other_function(self, recorded: Recorded) -> bool:
        """Return whether an edit has put another lambda or object in the place of an interrupted step."""
        is_edited = recorded.is_interrupted and recorded.digest and not self.caller.has_written(recorded)
        return bool(is_edited) and self.identify().match_result(recorded, in_place=False) is MatchResult.OTHER

    def _holds(self, text: str) -> bool:
        return not self.definition.origin and text in repr(self.identify().captured_state.held)

    def is_accepted(self, recorded: Recorded) -> bool:
        digests = (
            (self.digest, self.arguments.released.digest, *self.arguments.old_digests) if recorded.accepted else ()
        )
        return any((self.name, digest) in recorded.accepted for digest in digests)

    def show(self) -> dict[str, Any]:
        return named(self.definition.function, shown(*self.original_arguments))

    def serialized(self) -> dict[str, Any]:
        function = self.definition.function
        return named(function, serialized(*self.original_arguments, function))

    def excerpt(self, failures: int) -> dict[str, Any]:
        """Return an excerpt of the arguments for the record of the first failure. Other records have only digests."""
        args, kwargs = self.arguments.args, self.arguments.kwargs
        if failures > 1 or not (args or kwargs):
            return {}
        return {"arguments": excerpt(self.definition.function, args, kwargs)}

    def load(self, outcome: str) -> object:
        return self.definition.result.load(expanded(outcome))


def copied(args: tuple[Any, ...], kwargs: dict[str, Any]) -> CallArguments:
    """Return copies of the arguments, which a step may change: its workflow would not see a change after a replay.

    Raises:
        InvalidValueError: they are nested too deeply.
    """
    copy = Copier().copy
    try:
        return tuple(map(copy, args)), copy(kwargs) if kwargs else {}
    except RecursionError:
        raise InvalidValueError("an argument", (("$", "is nested too deeply to be copied"),)) from None
