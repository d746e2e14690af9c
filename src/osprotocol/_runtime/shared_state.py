"""Live data that the steps of an agent share with its workflow, such as the `deps` of its tools.

Steps receive the objects themselves, so concurrent steps see each other's changes. Each step's record has all changes
since the previous record, whoever made them, and a replay applies them in the same order. If they include the work of
a step that is still running, the record also says how to undo it before that step runs again.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Awaitable, Callable, Collection, Generator
from contextlib import suppress
from functools import partial
from types import SimpleNamespace, coroutine
from typing import Any, NamedTuple

from osprotocol._runtime.calls.describe import Scope
from osprotocol._runtime.credentials import without_renewals
from osprotocol._values.identity.content import Content, TooLargeError, as_json
from osprotocol._values.inspection.kinds import LIVE, attributes_of, is_native, kind_of
from osprotocol._values.state.patches import PatchReader, PatchWriter, path_of
from osprotocol._values.state.snapshots import ABSENT, Difference, Extent, Node, Snapshot
from osprotocol._values.state.undo import action_of, undo_of
from osprotocol._values.tagged.data import UnstorableError
from osprotocol.errors import UsageError, WorkflowDefinitionError

_PARTS_PER_TRY = 10_000
"""How many parts one try reads to attribute changes to the step's own task. Later changes have no known owner."""
_READ_TRIES = 3
_PRIVATE_PARTS = 2_000


class _Observation(NamedTuple):
    """Differences, the step whose task made them, if that is known, and the steps that were running."""

    differences: list[Difference]
    owner: str | None
    running: frozenset[str]


class _DoubtfulChange(NamedTuple):
    """A recorded change that an interrupted step may have made, and may repeat."""

    holder: Any  # the container or object that changed
    keys: Any  # of its changed items or attributes


class SharedState:
    """The shared data of one object in one pass. Steps are identified by their positions.

    Args:
        name: of the object, for messages.
        root: the object.
        scope: what exists outside the run.
        is_strict: the workflow is strict, so every change that cannot be stored is an error.
        warn: adds a warning to the run's log, once.
        fail: makes an error the reason why the attempt fails, and returns it.
        recent: the newest snapshot under each name. The next step often gets another object with the same parts.

    Attributes:
        has_new_changes: it has recorded a change that release 0.2.0 ignored.
    """

    def __init__(
        self,
        name: str,
        root: Any,
        scope: Scope,
        *,
        is_strict: bool,
        warn: Callable[[str], None],
        fail: Callable[[UsageError], UsageError],
        recent: dict[str, Snapshot],
    ) -> None:
        self._recent = recent
        self._name, self._root, self._scope = name, root, scope
        self._is_strict, self._warn, self._fail = is_strict, warn, fail
        self._running: set[str] = set()
        self._stored = self._last = Snapshot(name, None, partial(self._extent_of, {}))
        self._observations: list[_Observation] = []
        self._private: dict[str, bytes] = {}
        self._has_overlap = False
        self._undo: dict[str, list[Callable[[], None]]] = {}
        self._doubts: dict[str, list[_DoubtfulChange]] = {}
        self._repeated: dict[str, Snapshot] = {}
        self.waiting: deque[Callable[[], None]] = deque()
        self.undelivered: dict[asyncio.Event, None] = {}
        self.users = 0
        self.has_new_changes = False

    @property
    def is_needed(self) -> bool:
        """Whether it still has state that a step needs."""
        return bool(self.users or self._undo or self._doubts)

    @property
    def is_contended(self) -> bool:
        """Whether steps run concurrently, and the next record will have changes."""
        return self._has_overlap and bool(self._observations)

    def _extent_of(self, known: dict[int, bool], instance: Any) -> Extent:
        """Return which attributes of an object are data. A global service has none, nor has a well-known client.

        An installed class may be the user's or that of another client, so next to a connection only public ones count.
        """
        cls, scope, is_record = type(instance), self._scope, kind_of(instance) == "record"
        if not is_record and (is_native(cls) or scope.name_of(instance) is not None):
            return "none"
        is_infrastructure = cls is not SimpleNamespace and scope.is_infrastructure(cls.__module__)
        if not (is_infrastructure or self._is_installed(instance)) or _is_container(instance):
            return "all"
        return "none" if is_infrastructure else "all" if scope.holds_only_data(instance, known) else "public"

    def _is_installed(self, instance: Any) -> bool:
        module = type(instance).__module__
        return self._scope.is_library(module) and not self._scope.is_infrastructure(module)

    def _is_newly_tracked(self, node: Node) -> bool:
        """Return whether release 0.2.0 ignored the changes of a node, because it is in an installed class's object."""
        return any(self._may_be_client(one.holder) for one in node.lineage[1:])

    def _may_be_client(self, instance: Any) -> bool:
        return self._is_installed(instance) and not _is_container(instance)

    # ------------------------------------------------------------ the first pass

    async def watch(self, step: str, body: Callable[[], Awaitable[Any]]) -> Any:
        """Run one try of a step, and compare the data whenever its task resumes or suspends."""
        return await self._watch(step, body)

    @coroutine
    def _watch(self, step: str, body: Callable[[], Awaitable[Any]]) -> Generator[Any, Any, Any]:
        self.begin(step)
        awaited: Any = body()  # a generator, if another state watches it too
        inner, parts_left = awaited if isinstance(awaited, Generator) else awaited.__await__(), _PARTS_PER_TRY
        resume: Callable[[], Any] = partial(inner.send, None)
        while True:
            is_watched = (parts_left := parts_left - 2 * self._last.size) > 0
            try:
                waited = resume()
            except StopIteration as stop:
                return stop.value
            finally:
                if is_watched:
                    self._observe(step)
            try:
                resume = partial(inner.send, (yield waited))
            except GeneratorExit:
                inner.close()
                raise
            except BaseException as error:  # noqa: BLE001 - passed on
                resume = partial(inner.throw, error)
            if parts_left > 2 * self._last.size:
                self._observe(None)

    def begin(self, step: str) -> None:
        """Note the start of a try. Without `watch`, its changes cannot be told from those of concurrent steps."""
        self.catch_up()
        if self._running:
            self._observe(None)
        else:  # a replay repeats the changes that the workflow has made meanwhile
            self._stored = self._last = self._snapshot()
            self._observations, self._has_overlap = [], False
            self._private = _private_data(self._last)
        self._running.add(step)
        self._has_overlap |= len(self._running) > 1
        if step in self._undo:
            for action in reversed(self._undo.pop(step)):
                action()
            self._observe(step)
        if step in self._doubts:
            self._repeated.setdefault(step, self._last)

    def _snapshot(self) -> Snapshot:
        earlier = self._last if self._last.readings else self._recent.get(self._name, self._last)
        self._recent[self._name] = snapshot = earlier.retaken(self._root, partial(self._extent_of, {}))
        return snapshot

    def _observe(self, owner: str | None) -> None:
        snapshot = self._snapshot()
        if differences := self._last.differences(snapshot):
            kept = without_renewals(differences, self._may_be_client)
            self._observations.append(_Observation(kept, owner, frozenset(self._running)))
            self._last = snapshot

    def record(self, step: str, name: str) -> dict[str, Any] | None:
        """Return the changes to store in the record of a step that has ended; None if nothing has changed.

        Raises:
            WorkflowDefinitionError: a change cannot be stored.
        """
        if step not in self._running:
            return None
        self._observe(None)
        self._running.remove(step)
        self._check_repetition(step, name)
        self._check_private_data(name)
        observations, stored = self._observations, self._stored
        self._observations, self._stored = [], self._last
        if not observations:
            return None
        record: dict[str, Any] = {"changes": self._changes(stored, name)}
        if self._has_overlap and any(one.owner is None for one in observations):
            record["settles"] = True
        for one in observations:
            self._add_unfinished(record, one)
        return record if any(record.values()) else None

    def _changes(self, stored: Snapshot, name: str) -> list[dict[str, Any]]:
        found, report_loss = stored.differences(self._last), partial(self._report_loss, name)
        differences = without_renewals(found, self._may_be_client)
        kept = set(map(id, differences))
        for path in (one.node.name for one in found if id(one) not in kept):
            self._warn(f"step {name!r} has changed a credential of {path}, which a replay will not do")
        self.has_new_changes |= any(self._is_newly_tracked(one.node) for one in differences)
        for _ in range(_READ_TRIES - 1):
            with suppress(RuntimeError):  # the thread of another step has changed a dict that was being read
                return PatchWriter(stored).changes(differences, report_loss)
        return PatchWriter(stored).changes(differences, report_loss)

    def _add_unfinished(self, record: dict[str, Any], observation: _Observation) -> None:
        """Add to a record what the steps that are still running have changed, or may have changed."""
        for step in self._running & (observation.running if observation.owner is None else {observation.owner}):
            for difference in observation.differences:
                holder = difference.node.holder
                try:
                    undo = None if observation.owner is None else undo_of(difference, self._last)
                except UnstorableError:
                    undo = None
                if undo is not None:
                    record.setdefault("undo", {}).setdefault(step, []).append(undo)
                elif holder in self._last and not isinstance(difference.after, set):  # adding twice does no harm
                    with suppress(UnstorableError):  # the change itself is reported as lost
                        doubt = [path_of(self._last.node_of(holder)), _keys(difference)]
                        record.setdefault("doubts", {}).setdefault(step, []).append(doubt)

    def _check_repetition(self, step: str, name: str) -> None:
        doubts, before = self._doubts.pop(step, []), self._repeated.pop(step, None)
        for difference in [] if before is None else before.differences(self._last):
            keys = _keys(difference)
            if any(holder is difference.node.holder and set(keys) & set(old) for holder, old in doubts):
                self._warn(
                    f"step {name!r} was interrupted and has run again, so it may have changed {difference.node.name} "
                    "twice: its first try ran beside another step, in a thread or task whose changes cannot be told "
                    "from that step's",
                )

    def _check_private_data(self, name: str) -> None:
        before, self._private = self._private, _private_data(self._last)
        for path, content in self._private.items():
            if before.get(path, content) != content:
                advice = "if later code needs it, keep it in a public attribute"
                self._warn(f"step {name!r} has changed {path}, which a replay will not do; {advice}")

    def _report_loss(self, name: str, difference: Difference, key: Any, error: UnstorableError) -> None:
        """Warn of a change that cannot be stored, or fail the attempt.

        A replay recreates a cache, or a client that is created on first use. Anything else would be missing.
        """
        node = difference.node
        path = node.name + ("" if key is ABSENT else f".{key}" if difference.part == "attributes" else f"[{key!r}]")
        problem = f"has changed {path}, and a replay cannot do the same: {error}"
        is_first_use = (
            key is not ABSENT and kind_of(error.part) == "object" and difference.before.get(key, ABSENT) is None
        )
        is_cache = (
            "._" in path
            or (
                difference.part == "attributes"
                and key not in difference.before
                and hasattr(type(node.holder), str(key))
            )
            or any(kind_of(one.holder) == "object" for one in node.lineage[1:])
        )
        is_error = self._is_strict or not (is_first_use or is_cache or self._scope.reaches(node.holder))
        if is_error and not self._is_newly_tracked(node):
            advice = "keep only data there, or make the object before the agent runs"
            raise self._fail(WorkflowDefinitionError(name, f"{problem}; {advice}"))
        self._warn(f"step {name!r} {problem}")

    def enter(self) -> None:
        """Add one to its `users`."""
        self.users += 1

    def leave(self, step: str | None) -> None:
        """Remove one of its `users`. The step may have ended without a record."""
        self.users -= 1
        self._running -= {step}

    # -------------------------------------------------------------------- replay

    def apply(self, record: dict[str, Any], *, has_displaced_steps: bool) -> None:
        """Apply the changes of a record. With `has_displaced_steps`, as after a retry, warn of an overwritten value.

        Raises:
            LookupError: the data has no such path, or a class is not loaded.
        """
        overwritten = PatchReader(self._root).apply(record["changes"], self._scope.reaches)
        if overwritten and has_displaced_steps and "settles" not in record:
            path = "".join(one if isinstance(one, str) else repr(one) for one in overwritten[0])
            problem = "has overwritten it with the value from before the retry, although it has changed since"
            self._warn(f"a step that changed {path} was not run again, and {problem}")
        for step, undos in record.get("undo", {}).items():
            self._undo.setdefault(step, []).extend(action_of(undo, self._root) for undo in undos)
        for step, doubts in record.get("doubts", {}).items():
            changes = (_DoubtfulChange(PatchReader(self._root).find(at), keys) for at, keys in doubts)
            self._doubts.setdefault(step, []).extend(changes)

    def catch_up(self, until: Callable[[], None] | None = None) -> None:
        """Run the `waiting` actions: all of them, or up to and including `until`."""
        while self.waiting and (until is None or until in self.waiting):
            self.waiting.popleft()()


def _is_container(instance: Any) -> bool:
    """Return whether a value is a collection, or a record that holds no function or client, as an agent does."""
    if kind_of(instance) == "record":
        return LIVE.isdisjoint(map(kind_of, attributes_of(instance).values()))
    return kind_of(instance) != "object" or issubclass(type(instance), Collection)


def _private_data(snapshot: Snapshot) -> dict[str, bytes]:
    """Return the content of the private attributes that a snapshot has left out, by path."""
    found = {}
    for reading in snapshot.partly_read:
        node = snapshot.node_of(reading.holder)
        for name, value in attributes_of(reading.holder).items():
            if name not in reading.attributes and kind_of(value) not in LIVE:
                with suppress(TooLargeError, RuntimeError):  # or a thread is changing it
                    found[f"{node.name}.{name}"] = as_json(Content(_PRIVATE_PARTS).read(value))
    return found


def _keys(difference: Difference) -> list[str]:
    return [repr(key) for key in difference.keys] if isinstance(difference.after, dict) else [""]
