"""The message of a request: its parts, and the sentences in which they are stored.

Earlier releases search for these sentences, so none may change, and a veto comes first.
"""

from __future__ import annotations

import re
from typing import Final, NamedTuple

from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_iso

_VETO: Final = "only a vote can approve"
_RESTORED: Final = "This database is a restored backup"
_UNUSED: Final = "the answer was not used, because the run no longer waited for it"
_REJECTED: Final = "The last answer was rejected: "
_WARNING_AT_END: Final = re.compile(rf"(?:^|\. )({_RESTORED}: [a-z ]+ \S+)\Z")

PLAIN_VETO: Final = f"{_VETO} this"
"""The veto of a restored request, which somebody may have rejected since the backup."""
LIKE_VETO: Final = f"{_VETO}%"
LIKE_RESTORED: Final = f"%{_RESTORED}%"


class Notice(NamedTuple):
    """What people should know about a request.

    Attributes:
        veto: says that no timeout approves it, nor a request that repeats it.
        restored: warns that it may have been answered before.
        is_unused: the code never read its answer. That is stored alone.
        problem: why it is asked again. An edit or an invalid answer replaces only this part.
    """

    veto: str | None = None
    restored: str | None = None
    is_unused: bool = False
    problem: str | None = None

    @property
    def text(self) -> str | None:
        """The stored form. The query ``warn_of_restore`` joins the parts in the same way."""
        if self.is_unused:
            return _UNUSED
        problem = self.problem
        if problem and self.veto not in (None, PLAIN_VETO):
            problem = _REJECTED + problem  # such a veto ends with a person's own words
        return ". ".join(filter(None, (self.veto, problem, self.restored))) or None

    def shown(self, *, is_reopened: bool) -> str:
        """Return it for people, each part after what kind of part it is."""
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
    if rest.startswith(f"{PLAIN_VETO}. "):
        veto, _, rest = rest.partition(". ")
    elif rest.startswith(_VETO):
        veto, _, rest = rest.partition(f". {_REJECTED}")
    return Notice(veto, restored, problem=rest or None)


def with_problem(message: str | None, problem: str | None) -> str | None:
    """Return the message of a request that is asked again, with its veto and its warning."""
    notice = parse_notice(message)
    return Notice(notice.veto, notice.restored, problem=problem).text


def veto_after_rejection(request_id: str, names: str, reasons: str) -> str:
    """Return the veto of a request that repeats a rejected one."""
    text = f"{PLAIN_VETO}, because {names} rejected it in request {request_id}{reasons and ': '}{reasons}"
    return text[: limits.TEXT_CHARACTERS]


def restore_warning(backup_at: int) -> str:
    """Return the warning on a request that was open in a backup."""
    return f"{_RESTORED}: this request may have been answered and acted on since {to_iso(backup_at)}."
