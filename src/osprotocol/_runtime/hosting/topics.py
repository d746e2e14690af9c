"""What an agent is about, such as its prompt. A retry reuses the outcome of its steps only for the same topic."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Any, NamedTuple

from osprotocol._runtime.calls.describe import BLURRED
from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._runtime.subjects import Subject, short_digest, subject_of
from osprotocol._values.identity.content import Content
from osprotocol._values.inspection.kinds import attributes_of, kind_of


class Topic(NamedTuple):
    """A digest of data, and the one that release 0.2.0 made of it, which depends on how its frames are stored."""

    portable: str = ""
    released: str = ""


_NO_TOPIC = Topic()
current_topic: ContextVar[Topic] = ContextVar("osprotocol_topic", default=_NO_TOPIC)
"""The topic of the agent that runs here."""


class _Seen(NamedTuple):
    """A shared object with its first digest."""

    shared: Any  # held, so that its id is not reused
    digest: str | Topic


class FirstSeen:
    """What shared objects held when an agent first received them in this pass."""

    def __init__(self) -> None:
        self._by_id: dict[int, _Seen] = {}

    def digest_of(self, shared: Any) -> str | Topic:
        """Return the first digest of an object. It must become an item of a content, and not lie any deeper."""
        if id(shared) not in self._by_id:
            portable, released = _subjects(attributes_of(shared) if kind_of(shared) == "object" else shared)
            topic = Topic(portable.timeless, released.timeless)
            self._by_id[id(shared)] = _Seen(shared, topic.portable if portable == released else topic)
        return self._by_id[id(shared)].digest


def subject_and_topic(content: Any) -> tuple[Subject, Topic]:
    """Return the subject of an operation about some content, and the current topic narrowed to that content."""
    portable, released = _subjects(content)
    is_from_release = portable != released and _is_in_journal(released)
    outer = current_topic.get()
    topic = Topic(_narrowed(outer.portable, portable), _narrowed(outer.released, released))
    return released if is_from_release else portable, topic


def _subjects(content: Any) -> tuple[Subject, Subject]:
    """Return the portable subject of some content, and that of release 0.2.0."""
    portable = released = content
    if type(content) is list and Topic in map(type, content):
        portable = [item.portable if type(item) is Topic else item for item in content]
        released = [item.released if type(item) is Topic else item for item in content]
    reader = Content(is_portable=True)
    subject = subject_of(portable, reader)
    may_differ = reader.has_legacy_digest or released is not portable
    return subject, subject_of(released) if may_differ else subject


def _is_in_journal(subject: Subject) -> bool:
    attempt = executing_attempt.get()
    if attempt is None:
        return False
    return any(
        identical_call.timeless == subject.timeless
        for identical_calls in attempt.history.identical_calls.values()
        for identical_call in identical_calls.values()
    )


def _narrowed(topic: str, subject: Subject) -> str:
    digest = short_digest(f"{topic} {subject.timeless}".encode())
    omits_times = subject.exact != subject.timeless or topic.startswith(BLURRED)
    return BLURRED + digest if omits_times else digest
