"""Turns entries of the audit log into sentences such as "Ana cancelled RUN without cleanup". Pure.

An entry has an action, such as ``run.cancel``, and details that depend on the action. The template
``_audit_entries.html`` calls `sentence_of`, and adds the actor's name and the link to the run. To word a new action,
add it to one of the two tables.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from osprotocol._text.changes import FieldChange, summary
from osprotocol._text.format import count
from osprotocol.protocol.http import AuditEntry


@dataclass(frozen=True, slots=True)
class Sentence:
    """The part of a sentence that follows the actor's name.

    Attributes:
        verb: what the actor did.
        target: the object of the action, unless that is a run.
        more: a qualifier, such as ``without cleanup``.
        reason: the reason that the actor gave.
    """

    verb: str
    target: str = ""
    more: str = ""
    reason: str = ""


_VERB_AND_TARGET_BY_ACTION = {
    "message.send": ("sent message", "name"),
    "queue.pause": ("paused queue", "queue"),
    "queue.resume": ("resumed queue", "queue"),
    "workflow.pause": ("paused workflow", "workflow"),
    "workflow.resume": ("resumed workflow", "workflow"),
    "schedule.set": ("set schedule", "schedule"),
    "schedule.pause": ("paused schedule", "schedule"),
    "schedule.resume": ("resumed schedule", "schedule"),
    "schedule.delete": ("deleted schedule", "schedule"),
    "schedule.trigger": ("triggered schedule", "schedule"),
    "schedule.backfill": ("started missed runs of schedule", "schedule"),
    "user.add": ("added user", "user"),
    "user.change": ("changed user", "user"),
    "user.away": ("set an absence of", "user"),
    "user.back": ("ended the absence of", "user"),
    "link.add": ("created a sign-in link for", "user"),
    "token.add": ("created token", "label"),
    "token.revoke": ("revoked token", "token"),
    "reach.set": ("changed the addresses of", "owner"),
    "slack.confirm": ("confirmed ownership of Slack account", "member"),
    "slack.end": ("revoked the confirmation of Slack account", "member"),
    "device.add": ("switched on notifications on", "device"),
    "device.remove": ("switched off notifications on device", "device"),
    "receiver.set": ("set receiver", "receiver"),
    "receiver.skip": ("skipped delivery", "delivery"),
    "receiver.delete": ("deleted receiver", "receiver"),
    "webhook.set": ("set webhook", "webhook"),
    "webhook.on": ("switched on webhook", "webhook"),
    "webhook.off": ("switched off webhook", "webhook"),
    "webhook.rotate": ("created a new secret for webhook", "webhook"),
    "webhook.replay": ("repeated the messages of webhook", "webhook"),
    "webhook.delete": ("deleted webhook", "webhook"),
    "worker.evict": ("took all runs away from worker", "worker"),
}
"""For actions on something other than a run: the verb, and the key in the details that names the target."""
_VERB_BY_ACTION = {
    "run.start": "started",
    "run.pause": "paused",
    "run.resume": "resumed",
    "run.retry-now": "skipped the retry delay of",
    "run.cancel": "cancelled",
    "run.retry": "retried",
    "run.fork": "forked",
    "run.delete": "deleted",
    "decisions.delete": "deleted the approvals and inputs of",
    "request.respond": "answered",
    "request.delegate": "delegated an answer for",
    "request.reassign": "reassigned a request of",
    "request.open": "added a request to",
    "session.open": "signed in",
    "session.close": "signed out",
    "session.fail": "could not sign in: the password was wrong",
}
"""The verbs of the actions whose object is the entry's run, or that have no object."""
ACTIONS = frozenset((*_VERB_AND_TARGET_BY_ACTION, *_VERB_BY_ACTION, "request.vote", "runs.prune"))
"""The actions that have a sentence. Any other is shown by its name in the log."""


def sentence_of(entry: AuditEntry) -> Sentence:
    """Return the sentence for an audit entry. It need not cover all of the entry's details."""
    detail, reason = entry.detail, str(entry.detail.get("reason") or "")
    # A link for a request is an answer link. The table has the wording for a sign-in link.
    if entry.action == "link.add" and detail.get("request"):
        return Sentence("created a link for", f"{detail.get('user')} to answer")
    if entry.action in _VERB_AND_TARGET_BY_ACTION:
        verb, target_key = _VERB_AND_TARGET_BY_ACTION[entry.action]
        return Sentence(verb, str(detail.get(target_key, "")), _qualifier(entry.action, detail), reason)
    verb = _VERB_BY_ACTION.get(entry.action, entry.action)
    if entry.action == "request.vote":
        verb = "approved" if detail.get("approved") else "rejected"
        changes = [FieldChange(change["field"], change["from"], change["to"]) for change in detail.get("changes", ())]
        if changes:
            qualifier = f"{_qualifier(entry.action, detail)} ({summary(changes)})".lstrip()
            return Sentence(f"changed and {verb}", more=qualifier, reason=reason)
    elif entry.action == "runs.prune":
        return Sentence("deleted", count(detail.get("runs", 0), "old run"))
    return Sentence(verb, more=f"{_qualifier(entry.action, detail)} {_missing_text(entry)}".strip(), reason=reason)


def _missing_text(entry: AuditEntry) -> str:
    """Return a note that an entry's reason or changes are damaged or deleted; "" if the entry is complete.

    Without the note, an approval that edited the payload would look like a plain approval.
    """
    if entry.detail.get("damaged"):
        return "(the details are damaged)"
    missing_parts = "reason or changes" if entry.detail.get("approved") else "reason"
    return f"({missing_parts} deleted with the run)" if entry.detail.get("erased") else ""


def _qualifier(action: str, detail: Mapping[str, Any]) -> str:
    """Return the words that follow the target, such as ``without cleanup``; "" if there are none."""
    match action:
        case "run.cancel" if detail.get("graceful") is False:
            return "without cleanup"
        case "run.fork" if detail.get("afterStep"):
            return f"after step {detail['afterStep']}"
        case "request.delegate":
            return f"to {detail.get('to')}"
        case "request.reassign":
            return f"from {detail.get('from')} to {detail.get('to')}"
        case "message.send" if detail.get("key"):
            return f"with key {detail['key']}"
        case "token.add" | "slack.end":
            return f"for {detail.get('user')}"
        case "user.away":
            return f"with deputy {detail.get('deputy')}"
        case _:
            return f"in place of {detail['onBehalfOf']}" if detail.get("onBehalfOf") else ""
