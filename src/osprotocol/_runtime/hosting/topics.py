"""Computes what an agent is working on, so that a retry reuses its steps only for the same work.

A request to a model is identified without its prompt, because the prompt may contain the time. A retry that runs the
agent with another prompt must still not get the old answers. So an adapter declares the *content* of an operation, such
as the prompt, and two things derive from it. The `Subject` tells identical calls apart in a replay. The `Topic` also
covers the content of the enclosing agents, and becomes part of the fingerprint of each step.

A topic omits dates and times, so "report for May 1" and "report for May 2" have the same one. Such a topic begins with
`TIMELESS_TOPIC_PREFIX`, and a retry asks a person before it reuses the outcome at another position. A topic that
changes needlessly makes a retry execute the agent's steps again.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import Any, NamedTuple

from osprotocol._runtime.calls.describe import TIMELESS_TOPIC_PREFIX
from osprotocol._runtime.core.attempt import executing_attempt
from osprotocol._runtime.subjects import Subject, short_digest, subject_of
from osprotocol._values.identity.content import ContentReader
from osprotocol._values.inspection.kinds import attributes_of, kind_of


class Topic(NamedTuple):
    """A digest of the content of an operation and of the agents around it.

    Attributes:
        portable: the digest that is recorded.
        legacy: the digest that release 0.2.0 computed, to match its records. It differs for values such as data
            frames, where it depends on the version of a library.
    """

    portable: str = ""
    legacy: str = ""


_NO_TOPIC = Topic()
current_topic: ContextVar[Topic] = ContextVar("osprotocol_topic", default=_NO_TOPIC)
"""The topic of the agent that runs in this context; empty outside agents."""


class _InitialDigest(NamedTuple):
    """A shared object, and its digest when an agent first received it."""

    shared: Any  # Kept alive, so that no other object can get its id.
    digest: str | Topic


class InitialDigests:
    """The digests of shared objects, such as an agent's ``deps``, as an agent first received them in this pass.

    Tools change such an object, and those changes must not alter the topics of later agents.
    """

    def __init__(self) -> None:
        self._by_id: dict[int, _InitialDigest] = {}

    def digest_of(self, shared: Any) -> str | Topic:
        """Return an object's first digest, without dates and times; a `Topic` if release 0.2.0 had another digest.

        Put the result directly into a list that is the content. `_subjects` does not look for a `Topic` any deeper.
        """
        if id(shared) not in self._by_id:
            portable, legacy = _subjects(attributes_of(shared) if kind_of(shared) == "object" else shared)
            topic = Topic(portable.timeless, legacy.timeless)
            digest = topic.portable if portable == legacy else topic
            self._by_id[id(shared)] = _InitialDigest(shared, digest)
        return self._by_id[id(shared)].digest


def subject_and_topic(content: Any) -> tuple[Subject, Topic]:
    """Return the subject of an operation with this content, and the current topic extended by that content.

    The subject is that of release 0.2.0 if the journal already has it in that form.
    """
    portable, legacy = _subjects(content)
    has_legacy_record = portable != legacy and _is_in_journal(legacy)
    outer = current_topic.get()
    topic = Topic(_nested_topic(outer.portable, portable), _nested_topic(outer.legacy, legacy))
    subject = legacy if has_legacy_record else portable
    return subject, topic


def _subjects(content: Any) -> tuple[Subject, Subject]:
    """Return the subject of some content, and the subject that release 0.2.0 computed for it."""
    portable = legacy = content
    if type(content) is list and Topic in map(type, content):
        portable = [element.portable if type(element) is Topic else element for element in content]
        legacy = [element.legacy if type(element) is Topic else element for element in content]
    reader = ContentReader(is_portable=True)
    subject = subject_of(portable, reader)
    may_differ = reader.has_legacy_digest or legacy is not portable
    legacy_subject = subject_of(legacy) if may_differ else subject
    return subject, legacy_subject


def _is_in_journal(subject: Subject) -> bool:
    """Return whether any hosted call in the current attempt's history has this subject, apart from dates and times."""
    attempt = executing_attempt.get()
    if attempt is None:
        return False
    return any(
        identical_call.timeless == subject.timeless
        for identical_calls in attempt.history.identical_calls.values()
        for identical_call in identical_calls.values()
    )


def _nested_topic(topic: str, subject: Subject) -> str:
    """Return the digest of an enclosing topic together with a subject. It is marked if either one omits times."""
    digest = short_digest(f"{topic} {subject.timeless}".encode())
    omits_times = subject.exact != subject.timeless or topic.startswith(TIMELESS_TOPIC_PREFIX)
    return TIMELESS_TOPIC_PREFIX + digest if omits_times else digest
