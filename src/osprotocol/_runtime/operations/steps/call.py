"""One call of `ctx.step`: its records, and what its tries execute."""

from __future__ import annotations

import operator
from collections.abc import Mapping
from contextlib import AbstractContextManager, nullcontext

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.calls.compare import checkpoint_owner
from osprotocol._runtime.calls.describe import Arguments, CallArguments, DescribedStep, copied, titled
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.pools.checkpoints import Checkpoints
from osprotocol._runtime.operations.steps.single_use import Bookmarks, Originals, iterators_of, register_iterators
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import CallDetails, with_details, with_names
from osprotocol._values.large import LARGE_BYTES
from osprotocol._values.type_metadata import has_metadata
from osprotocol.errors import StepTimedOutError
from osprotocol.workflow import StepDefinition


class StepCall(DescribedStep):
    """One call of `ctx.step`.

    Attributes:
        key: its idempotency key, if that is not derived from its position.
        title: the title that people see, if its function declares one.
        bookmarks: of its iterators, if it may be tried again.
        remark: a note to append to the message of its failure.
        checkpoints: None until it has loaded or saved one.
        is_unstarted: it runs at most once, and was stopped before its function was called.
    """

    __slots__ = ("attempt", "bookmarks", "branch", "checkpoints", "is_unstarted", "key", "remark", "title")

    def __init__(self, attempt: Attempt, branch: Branch, definition: StepDefinition, arguments: Arguments) -> None:
        DescribedStep.__init__(self, attempt.caller, branch.next_position(), definition, arguments)
        self.attempt, self.branch = attempt, branch
        self.key: str | None = None
        self.title: str | None = None
        self.remark: str | None = None
        self.bookmarks: Bookmarks | None = None
        self.checkpoints: Checkpoints | None = None
        self.is_unstarted = False

    def entry(self, type: str, value: str | None = None, started_at: int | None = None) -> c.Entry:
        """Return one of its records."""
        lost_race = self.branch.group is not None and self.branch.is_beaten
        if self.branch.identical_calls or lost_race or self.caller.generated_values is not None:
            identical_calls = tuple(map(operator.call, self.branch.identical_calls))
            digest = with_details(
                self.digest, CallDetails(self.names, identical_calls, lost_race, self.caller.generated_values_checksum)
            )
        else:
            digest = with_names(self.digest, self.names)
        return c.Entry(type, self.position, self.name, digest, started_at, value, None, self.title)

    def result_entry(self, data: bytes, started_at: int | None = None) -> c.Entry:
        """Return the record of a result. A large one is committed off the event loop."""
        write_buffer = self.attempt.write_buffer
        if has_metadata(data):
            write_buffer.require_format_of(data)
        text = data.decode() if len(data) <= LARGE_BYTES else write_buffer.storable(data)
        return self.entry("step.completed", text, started_at)

    def prepare_records(self, begun: Recorded | None) -> None:
        """Give a call that is not replayed its digest. `begun` is its record at this position."""
        if begun is None and self.attempt.history.has_leftovers:
            self.respell()
        self.complete()
        keeps_digest = begun is not None and not begun.is_interrupted
        is_new_to_old_workers = self.identity is not None and self.identity.has_legacy_digest
        if is_new_to_old_workers and not keeps_digest:
            self.attempt.write_buffer.require_format(STABLE_REPLAY)

    def label(self, recorded: Recorded | None) -> None:
        """Set the key, digest and title for its records. A step that was begun before keeps its own."""
        history, definition = self.attempt.history, self.definition
        may_have_other_key = recorded is not None or history.displaced or history.markers.discarded
        if may_have_other_key:
            self._take_key(recorded)
        if recorded is not None and recorded.is_interrupted:
            self._warn_of_other_arguments(recorded)
        if definition.title is not None:
            recorded_title = None if recorded is None else recorded.last.title
            self.title = recorded_title or titled(definition.title, definition.function, *self.original_arguments)

    def _take_key(self, recorded: Recorded | None) -> None:
        root = self.attempt.claim.state.root_of_steps
        key, kept = self.attempt.matcher.take_key(self, recorded, root)
        if kept is not None and kept.digest != self.digest:
            self.digest, self.names = kept.digest, kept.details.names
        self.key = None if key == f"{root}:{self.position}" else key

    def _warn_of_other_arguments(self, interrupted: Recorded) -> None:
        if self.differing(interrupted) and not self.ignores_changes(interrupted):
            text = f"step {self.name} runs again with the key of an interrupted call, but with other arguments"
            self.attempt.claim.warn_once(f"{text}; the code is not deterministic, as when it loops over a set")

    def watch_arguments(self) -> Originals | None:
        """Before the first try, note its iterators, and return what it receives without a copy."""
        if self.identity is None:
            return None  # it has only numbers and texts
        identity, self.identity = self.identity, None  # most no longer need it
        if iterators_of(identity):
            register_iterators(self.attempt, self.name, self.position, identity)
            self.bookmarks = None if self.definition.options.retry is None else Bookmarks(identity)
        is_watched = identity.captured_state.watched or identity.captured_state.objects
        return Originals(identity) if is_watched and not self.branch.has_code_beside else None

    def arguments_for_try(self) -> CallArguments:
        """Return arguments that the function may change, without a retry seeing that."""
        if self.copies is None:
            return self.arguments.args, self.arguments.kwargs
        return self.copies if self.definition.options.retry is None else copied(*self.copies)

    def end_execution(self, originals: Originals | None) -> None:
        """After the last try, stop showing its failure on the run, and warn if it has changed those originals."""
        attempt = self.attempt
        if attempt.write_buffer.retrying:
            attempt.write_buffer.set_retrying(self.position, None)
        if originals is not None and not attempt.claim.is_over:
            originals.warn_of_changes(attempt, self.branch, self.name)

    @property
    def idempotency_key(self) -> str:
        """Its `key`, or else the one that derives from its position."""
        return self.key or f"{self.attempt.claim.state.root_of_steps}:{self.position}"

    def begin_checkpoints(self, loaded: Mapping[str, str]) -> Checkpoints:
        """Set `checkpoints`, and return it."""
        self.checkpoints = Checkpoints(self.attempt.journal, checkpoint_owner(self, self.idempotency_key), loaded)
        return self.checkpoints

    def redefine(self, definition: StepDefinition, key: str | None = None) -> None:
        """Execute a stand-in or a wrapper of its function, perhaps with another idempotency key."""
        self.definition, self.key = definition, key or self.key

    def time_limit_stopped(self) -> AbstractContextManager[None]:
        """Return a block whose time does not count for a limit that spans all tries. Only an undo has one."""
        return nullcontext()

    def mark_unstarted(self) -> None:
        """Note that its function will not be called after all."""
        self.is_unstarted = True

    def rewind(self, error: Exception) -> bool:
        """Rewind its iterators for another try. If that is not possible, return False and set `remark`."""
        if self.bookmarks is not None and not self.definition.options.process:  # a process reads its own copy
            is_abandoned = isinstance(error, StepTimedOutError) and not self.definition.is_async
            self.remark = self.bookmarks.rewind(is_still_reading=is_abandoned)
        return self.remark is None
