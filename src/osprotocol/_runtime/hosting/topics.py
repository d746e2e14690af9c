"""Computes what an agent is working on, so that a retry reuses its steps only for the same work.

A request to a model is identified without its prompt, because the prompt may contain the time. A retry that runs the
agent with another prompt must still not get the old answers. So an adapter declares the *content* of an operation, such
as the prompt, and `_runtime/adapters.py` passes it to `subject_and_topic`:

- The `Subject` tells identical calls apart in a replay. It has two digests of the content: `exact`, and `timeless`,
  which omits dates and times.
- The `Topic` combines the timeless digest with the topic of the enclosing agent. It becomes part of the fingerprint of
  each step, so a topic that changes needlessly makes a retry execute the agent's steps again.

"Report for May 1" and "report for May 2" thus have the same topic. Such a topic begins with `TIMELESS_TOPIC_PREFIX`,
and a retry asks a person before it reuses the outcome at another position.

Each digest has a *raw* form (`_legacy/digests.py`) beside the *portable* form. The
two are equal unless the content has a value such as a data frame, whose raw digest depends on a library's version.
"""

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
        raw: another digest under which a record may be found.
    """

    portable: str = ""
    raw: str = ""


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
        """Return the timeless digest that an object had when this method first saw it.

        The result is a string, unless the raw digest differs. Then a `Topic` serves as the pair of both. So put the
        result directly into a list that is the content, because `_subjects` does not look for a `Topic` any deeper.
        """
        if id(shared) not in self._by_id:
            portable, raw = _subjects(attributes_of(shared) if kind_of(shared) == "object" else shared)
            topic = Topic(portable.timeless, raw.timeless)
            digest = topic.portable if portable == raw else topic
            self._by_id[id(shared)] = _InitialDigest(shared, digest)
        return self._by_id[id(shared)].digest


def subject_and_topic(content: Any) -> tuple[Subject, Topic]:
    """Return the subject of an operation with this content, and the current topic extended by that content.

    The subject is the raw one if the journal already has it in that form.
    """
    portable, raw = _subjects(content)
    has_raw_record = portable != raw and _is_in_journal(raw)
    outer = current_topic.get()
    topic = Topic(_nested_topic(outer.portable, portable), _nested_topic(outer.raw, raw))
    subject = raw if has_raw_record else portable
    return subject, topic


def _subjects(content: Any) -> tuple[Subject, Subject]:
    """Return the portable and the raw subject of some content."""
    portable = raw = content
    # A `Topic` in the list is a pair of digests from `InitialDigests.digest_of`. Each form gets its own half.
    if type(content) is list and Topic in map(type, content):
        portable = [element.portable if type(element) is Topic else element for element in content]
        raw = [element.raw if type(element) is Topic else element for element in content]
    reader = ContentReader(is_portable=True)
    subject = subject_of(portable, reader)
    # `is_version_dependent` says that the reader has met a value whose two forms differ.
    may_differ = reader.is_version_dependent or raw is not portable
    raw_subject = subject_of(raw) if may_differ else subject
    return subject, raw_subject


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


def _nested_topic(outer_topic: str, subject: Subject) -> str:
    """Return the digest of an enclosing topic together with a subject, prefixed if either omits times."""
    digest = short_digest(f"{outer_topic} {subject.timeless}".encode())
    omits_times = subject.exact != subject.timeless or outer_topic.startswith(TIMELESS_TOPIC_PREFIX)
    return TIMELESS_TOPIC_PREFIX + digest if omits_times else digest
