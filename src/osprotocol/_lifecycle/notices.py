"""Reads and writes `RequestState.message`, the notes that people see beside a request.

The message is one text, ``VETO. PROBLEM. RESTORED``, in which each part is optional (see `Notice`). `Notice.text` joins
the parts, and `parse_notice` splits them again by their fixed wording. Stored messages have these sentences, so
none of them may change, and a veto must come first.

A *veto* says that a timeout must not approve the request, because a person has rejected it before, or may have. It has
two forms: `PLAIN_VETO`, and the longer text of `veto_after_rejection`. `_store/decisions.py` reads and passes on
vetoes.
"""

import re
from typing import Final, NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_iso

_VETO: Final = "only a vote can approve"
_RESTORED: Final = "This database is a restored backup"
_UNUSED: Final = "the answer was not used, because the run no longer waited for it"
_REJECTED: Final = "The last answer was rejected: "
"""Introduces a problem: the engine could not use the last answer. This is not about a person who votes to reject."""
_WARNING_AT_END: Final = re.compile(rf"(?:^|\. )({_RESTORED}: [a-z ]+ \S+)\Z")
"""Matches the text of `restore_warning` at the end of a message: its fixed words, and then the time of the backup."""

PLAIN_VETO: Final = f"{_VETO} this"
"""The veto of a request in a restored backup, which somebody may have rejected since the backup was made."""
LIKE_VETO: Final = f"{_VETO}%"
"""The SQL LIKE pattern of a message with a veto."""
LIKE_RESTORED: Final = f"%{_RESTORED}%"
"""The SQL LIKE pattern of a message with the warning about a restored backup."""


class Notice(NamedTuple):
    """The parts of a request's message.

    Attributes:
        veto: the sentence that says that no timeout approves the request, or a request that repeats it.
        restored: the warning that the request may have been answered since a backup was made.
        is_unused: the code never read the answer. This part is stored alone, without the others.
        problem: why the request is asked again. An edit or an invalid answer replaces only this part.
    """

    veto: str | None = None
    restored: str | None = None
    is_unused: bool = False
    problem: str | None = None

    @property
    def text(self) -> str | None:
        """The stored message; None if it has no parts. The query ``warn_of_restore`` joins them in the same way."""
        if self.is_unused:
            return _UNUSED
        problem = self.problem
        if problem and self.veto not in (None, PLAIN_VETO):
            # Such a veto ends with a person's own words, so `parse_notice` needs a marker to find its end.
            problem = _REJECTED + problem
        return ". ".join(filter(None, (self.veto, problem, self.restored))) or None

    def shown(self, *, is_reopened: bool) -> str:
        """Return the message as people see it.

        If the request was reopened because of a problem, that is "The last answer was rejected: PROBLEM. Note: REST".
        Otherwise it is "Note: TEXT".
        """
        if not (is_reopened and self.problem):
            return f"Note: {self.text}"
        rest = self._replace(problem=None).text
        return f"{_REJECTED}{self.problem}" + (f". Note: {rest}" if rest else "")


def parse_notice(message: str | None) -> Notice:
    """Return the parts of a stored message."""
    if message == _UNUSED:
        return Notice(is_unused=True)
    rest = message or ""
    veto = restored = None
    if warning := _WARNING_AT_END.search(rest):
        restored = warning[1]
        rest = rest[: warning.start()]
    # The plain veto ends at its period. The longer veto ends at the marker that `Notice.text` puts before a problem.
    if rest.startswith(f"{PLAIN_VETO}. "):
        veto, _, rest = rest.partition(". ")
    elif rest.startswith(_VETO):
        veto, _, rest = rest.partition(f". {_REJECTED}")
    return Notice(veto, restored, problem=rest or None)


def with_problem(message: str | None, problem: str | None) -> str | None:
    """Return a stored message with its problem replaced, or removed for None. Its veto and its warning stay."""
    notice = parse_notice(message)
    return Notice(notice.veto, notice.restored, problem=problem).text


def veto_after_rejection(request_id: str, names: str, reasons: str) -> str:
    """Return the veto for a request that repeats the request `request_id`, which the people `names` rejected."""
    text = f"{PLAIN_VETO}, because {names} rejected it in request {request_id}"
    if reasons:
        text += f": {reasons}"
    return text[: limits.TEXT_CHARACTERS]


def restore_warning(backup_at: int) -> str:
    """Return the warning for a request that was open in a backup made at the instant `backup_at`."""
    return f"{_RESTORED}: this request may have been answered and acted on since {to_iso(backup_at)}."
