"""One call of `ctx.step`: its arguments, its identity and its idempotency key."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Any, TypeAlias

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.arguments import MARK, Arguments, excerpt, named, shown
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.mismatch import OperationCall
from osprotocol._runtime.marks import LOST
from osprotocol._runtime.operations.identity import Identity, identify
from osprotocol._runtime.operations.reuse import find_undone
from osprotocol._runtime.operations.single_use import Bookmarks
from osprotocol._runtime.records import Recorded
from osprotocol._values.identity.copies import Copier
from osprotocol._values.json import digest as digest_of
from osprotocol._values.large import expanded
from osprotocol.errors import (
    InvalidValueError,
)
from osprotocol.workflow import StepDefinition, step_definition

CallArguments: TypeAlias = tuple[tuple[Any, ...], dict[str, Any]]


class StepCall(OperationCall):
    """One call of `ctx.step`.

    Attributes:
        key: its idempotency key, if that is not derived from its position.
        title: the title that people see, if its function declares one.
        copies: of its arguments, if they contain more than numbers and strings.
        bookmarks: of its iterators, if it may be tried again.
        identity: once `identify` was called, and until the step executes.
        remark: a note to append to the message of its failure.
    """

    __slots__ = (
        "arguments", "attempt", "bookmarks", "branch", "copies", "definition", "identity", "key", "position", "remark",
        "title",
    )  # fmt: skip

    def __init__(
        self,
        attempt: Attempt,
        branch: Branch,
        definition: StepDefinition,
        args: tuple[Any, ...],
        kwargs: dict[str, Any],
    ) -> None:
        self.arguments = Arguments(args, kwargs)
        self.kind, self.name, self.digest = "step", definition.options.name, self.arguments.digest
        self.attempt = attempt
        self.branch = branch
        self.definition = definition
        self.copies: CallArguments | None = None
        self.position = branch.next_position()
        self.key: str | None = None
        self.title: str | None = None
        self.remark: str | None = None
        self.bookmarks: Bookmarks | None = None
        self.identity: Identity | None = None

    @property
    def original_arguments(self) -> CallArguments:
        """Its arguments as they were at the call, whatever other branches do to them later."""
        return self.copies or (self.arguments.args, self.arguments.kwargs)

    def entry(self, type: str, value: str | None = None, started_at: int | None = None) -> c.Entry:
        marks = self.branch.marks
        digest = "".join([self.digest or "", *(mark() for mark in marks)]) if marks else self.digest
        if self.branch.group is not None and self.branch.is_beaten:
            digest = f"{digest}{LOST}"
        if self.attempt.draws is not None:
            digest = f"{digest}{self.attempt.draws.mark}"
        return c.Entry(type, self.position, self.name, digest, started_at, value, None, self.title)

    def identify(self) -> Identity:
        """Return its identity, computed once from its function and its live arguments."""
        if self.identity is None:
            self.identity = identify(self.attempt, self.definition, self.arguments)
        return self.identity

    def find_key(self, recorded: Recorded | None) -> None:
        """Set its idempotency key: the one that it had before, at whatever position.

        If a different step was called at this position, the two must not share a key.
        """
        replay, root = self.attempt.replay, self.attempt.state.root_of_steps
        if (
            recorded is None
            and replay.undone
            and (undone := find_undone(replay, self.position, self.name, self.identify()))
        ):
            recorded = undone.recorded
            replay.undone.remove(recorded)
            if any(recorded.digest == one.digest for one in self.identify().variants):
                self.digest = recorded.digest  # by which a replay sees that this call has taken the key
            if self.attempt.draws is not None:
                self.attempt.draws.confirm(self.position, recorded)
        if recorded is not None:
            self.key = recorded.key or f"{root}:{recorded.position}"
        elif self.position in replay.displaced:
            call = f"{self.name} {self.arguments.digest}{self.identify().stable}"
            self.key = f"{root}:{self.position}~{digest_of(call.encode())[:8]}"
        if self.key == f"{root}:{self.position}":
            self.key = None

    def match_first_release(self, fn: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]) -> None:
        """Identify a call of a `functools.partial` as the first release did, if the journal has it in that form."""
        replay, position = self.attempt.replay, self.position
        records = (replay.recorded.get(position), *replay.reusable.at(position), *replay.undone.at(position))
        known = {(one.name, one.digest) for one in records if one is not None and one.kind == "step"}
        if not any(MARK not in (digest or "") for _, digest in known):
            return
        definition, arguments = step_definition(fn), Arguments(args, kwargs)
        if (definition.options.name, arguments.old_digests[1]) in known:
            self.definition = replace(definition, result=step_definition(_untyped).result)
            self.name, self.digest = definition.options.name, arguments.digest
            self.arguments = arguments

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        parts = self.arguments.differing(recorded.digest)
        if parts is not None:
            return named(self.definition.function, parts)
        attempt = self.attempt
        is_inherited = attempt.replay.has_read_new_id and recorded.code is None and not attempt.replay.has_old_claim
        return {"closure": attempt.id} if is_inherited and self._holds(attempt.id) else None

    def mentions(self, text: str) -> bool:
        return super().mentions(text) or self._holds(text) or text in repr(self.identify().surroundings.attributes)

    def _holds(self, text: str) -> bool:
        return not self.definition.origin and text in repr(self.identify().surroundings.held)

    def is_accepted(self, recorded: Recorded) -> bool:
        digests = (
            (self.digest, self.arguments.released.digest, *self.arguments.old_digests) if recorded.accepted else ()
        )
        return any((self.name, digest) in recorded.accepted for digest in digests)

    def show(self) -> dict[str, Any]:
        return named(self.definition.function, shown(*self.original_arguments))

    def excerpt(self, failures: int) -> dict[str, Any]:
        """Return an excerpt of the arguments for the record of the first failure. Other records have only digests."""
        args, kwargs = self.arguments.args, self.arguments.kwargs
        if failures > 1 or not (args or kwargs):
            return {}
        return {"arguments": excerpt(self.definition.function, args, kwargs)}

    def load(self, outcome: str) -> object:
        return self.definition.result.load(expanded(outcome))


def _untyped() -> Any:
    """Stand in for a partial's function, whose annotations the first release did not read."""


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
