"""One call of `ctx.step`: its records, and what its tries execute."""

from __future__ import annotations

import operator

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.calls.describe import Arguments, DescribedStep, titled
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.operations.single_use import Bookmarks, Originals, iterators_of, register_iterators
from osprotocol._runtime.records import Recorded
from osprotocol._runtime.stored.fingerprints import CallDetails, with_details
from osprotocol._values.annex import has_annex
from osprotocol._values.large import LARGE_BYTES
from osprotocol.errors import StepTimedOutError
from osprotocol.workflow import StepDefinition


class StepCall(DescribedStep):
    """One call of `ctx.step`.

    Attributes:
        key: its idempotency key, if that is not derived from its position.
        title: the title that people see, if its function declares one.
        bookmarks: of its iterators, if it may be tried again.
        remark: a note to append to the message of its failure.
        is_unstarted: it runs at most once, and was stopped before its function was called.
    """

    __slots__ = ("attempt", "bookmarks", "branch", "is_unstarted", "key", "remark", "title")

    def __init__(self, attempt: Attempt, branch: Branch, definition: StepDefinition, arguments: Arguments) -> None:
        DescribedStep.__init__(self, attempt.caller, branch.next_position(), definition, arguments)
        self.attempt, self.branch = attempt, branch
        self.key: str | None = None
        self.title: str | None = None
        self.remark: str | None = None
        self.bookmarks: Bookmarks | None = None
        self.is_unstarted = False

    def entry(self, type: str, value: str | None = None, started_at: int | None = None) -> c.Entry:
        """Return one of its records."""
        twins = tuple(map(operator.call, self.branch.twins))
        lost_race = self.branch.group is not None and self.branch.is_beaten
        digest = with_details(self.digest, CallDetails(self.names, twins, lost_race, self.caller.draws_checksum))
        return c.Entry(type, self.position, self.name, digest, started_at, value, None, self.title)

    def result_entry(self, data: bytes, started_at: int | None = None) -> c.Entry:
        """Return the record of a result. A large one is committed off the event loop."""
        out = self.attempt.out
        if has_annex(data):
            out.require_format_of(data)
        text = data.decode() if len(data) <= LARGE_BYTES else out.storable(data)
        return self.entry("step.completed", text, started_at)

    def label(self, recorded: Recorded | None) -> None:
        """Set the key, digest and title for its records. A step that was begun before keeps its own."""
        attempt, definition = self.attempt, self.definition
        if recorded is not None or attempt.history.undone or attempt.history.displaced:
            root = attempt.claim.state.root_of_steps
            key, kept = attempt.matcher.take_key(self, recorded, root)
            if kept is not None and kept.digest != self.digest:
                self.digest, self.names = kept.digest, kept.details.names
            self.key = None if key == f"{root}:{self.position}" else key
        if recorded and recorded.is_interrupted and self.differing(recorded) and not self.ignores_changes(recorded):
            text = f"step {self.name} runs again with the key of an interrupted call, but with other arguments"
            attempt.claim.warn_once(f"{text}; the code is not deterministic, as when it loops over a set")
        if definition.title is not None:
            recorded_title = None if recorded is None else recorded.last.title
            self.title = recorded_title or titled(definition.title, definition.function, *self.original_arguments)

    def watch_arguments(self) -> Originals | None:
        """Before the first try, note its iterators, and return what it receives without a copy."""
        identity, self.identity, options = self.identify(), None, self.definition.options  # most no longer need it
        if iterators_of(identity):
            register_iterators(self.attempt, self.name, self.position, identity)
            self.bookmarks = None if options.retry is None else Bookmarks(identity)
        is_watched = identity.surroundings.watched or identity.surroundings.objects
        return Originals(identity) if is_watched and not self.branch.has_code_beside else None

    def redefine(self, definition: StepDefinition, key: str | None = None) -> None:
        """Execute a stand-in or a wrapper of its function, perhaps with another idempotency key."""
        self.definition, self.key = definition, key or self.key

    def mark_unstarted(self) -> None:
        """Note that its function will not be called after all."""
        self.is_unstarted = True

    def rewind(self, error: Exception) -> bool:
        """Rewind its iterators for another try. If that is not possible, return False and set `remark`."""
        if self.bookmarks is not None and not self.definition.options.process:  # a process reads its own copy
            is_abandoned = isinstance(error, StepTimedOutError) and not self.definition.is_async
            self.remark = self.bookmarks.rewind(is_still_reading=is_abandoned)
        return self.remark is None
