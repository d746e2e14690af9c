"""Validates the options of requests, builds the commands that open them, and converts an approval to its result.

Workflow code (`ctx.wait_for_approval` and its relatives) uses these functions, and so do clients that open a *gate*, a
request from outside the run's code. So both get the same checks and store the same requests.

The three functions named ``..._request`` begin with the same arguments: `key` for the request's new row, the `epoch` of
the attempt that asks, and the `position` of the call. A gate has None for the last two. `open_request.py` handles the
commands.
"""

from collections.abc import Sequence
from typing import Any

from osprotocol._foundation import limits
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import Editable, shown_digest
from osprotocol._lifecycle.eligibility import GROUP, check_quorum, identity, is_group
from osprotocol._lifecycle.schema import with_type_mark
from osprotocol._values.attachments import with_files
from osprotocol._values.json import encode
from osprotocol._values.problems import find_problem
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import Role, dump_untyped
from osprotocol.documents import contents_in
from osprotocol.errors import InvalidOptionError, LimitExceededError
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.request import Approval, Request


def check_config(config: ApprovalConfig, starters: Sequence[str] = ()) -> None:
    """Reject an approval that could never be granted, or an escalation that could never happen.

    Args:
        config: who decides, and by when.
        starters: the people known to have started the run.

    Raises:
        InvalidOptionError: it needs more approvals than there are approvers, or its escalation is inconsistent.
    """
    for option in ("approvers", "escalate_to"):
        if any(identity(name) in ("", GROUP) for name in getattr(config, option)):  # A bare "@" names no group.
            raise InvalidOptionError(f"ApprovalConfig.{option}", "has an empty name")
    if any(map(is_group, config.not_by)):
        raise InvalidOptionError("ApprovalConfig.not_by", "must be names of people, not of groups")
    excluded = (*config.not_by, *(starters if config.four_eyes else ()))
    check_quorum((*config.approvers, *config.escalate_to), config.required_approvals, excluded)
    problem = _escalation_problem(config)
    if problem is not None:
        raise InvalidOptionError("ApprovalConfig.escalate_ms", problem)


def _escalation_problem(config: ApprovalConfig) -> str | None:
    """Return what is wrong with `escalate_ms`, as the end of a sentence about it; None if nothing is."""
    if config.escalate_ms is None:
        return "is required with escalate_to" if config.escalate_to else None
    if not config.escalate_to:
        return "needs escalate_to, the people who may answer then"
    if not config.approvers:
        return "needs approvers; without them, anyone may answer from the start"
    if config.timeout_ms is not None and config.escalate_ms >= config.timeout_ms:
        return "must be less than the timeout"
    return None


def approval_text(payload: Any, subject: str, role: Role) -> str | None:
    """Return the JSON of an approval's payload, or None without one. File contents travel beside the JSON, not in it.

    `subject` names the value in error messages. `role` is ``editable`` if approvers may change the payload, ``shown``
    if they may not, and ``edit`` for an approver's changed payload.
    """
    if payload is None:
        return None
    contents: dict[str, bytes] = {}
    # Dumping fills `contents` with the bytes of each file in the payload.
    with contents_in(contents):
        text = dump_untyped(payload, subject, role)
    return with_files(text, contents)


def check_prompt(prompt: str, argument_name: str) -> str:
    """Validate a prompt and return it. `argument_name` is for the error message.

    Raises:
        InvalidOptionError: the prompt is empty or not text.
        LimitExceededError: the prompt is too long.
    """
    if not str(prompt).strip() or find_problem(prompt) is not None:
        raise InvalidOptionError(argument_name, "must be readable text and not empty")
    if len(prompt) > limits.TEXT_CHARACTERS:
        raise LimitExceededError(argument_name, len(prompt), "TEXT_CHARACTERS", limits.TEXT_CHARACTERS)
    return prompt


def approval_request(
    key: int,
    epoch: int | None,
    position: str | None,
    message: str,
    config: ApprovalConfig,
    payload: str | None,
    on_reject: str = "return",
    editable: Editable | None = None,
) -> c.OpenRequest:
    """Return the command that opens an approval request, with `message` as its prompt and the JSON `payload`.

    With ``on_reject="cancel"``, the rejection of a gate cancels the run. Without `editable`, approvers cannot change
    the payload.
    """
    return c.OpenRequest(
        epoch=epoch,
        key=key,
        kind="approval",
        position=position,
        prompt=message,
        payload=payload,
        digest=shown_digest(message, payload),
        schema=None if editable is None else encode(editable.stored_schema),
        timeout_ms=config.timeout_ms,
        required=config.required_approvals,
        threshold=config.reject_threshold,
        auto_approve=config.auto_approve_on_timeout,
        channels=config.channels,
        on_reject=on_reject,
        **eligibility_fields(config),
    )


def eligibility_fields(config: ApprovalConfig) -> dict[str, Any]:
    """Return the `OpenRequest` fields for who may answer, from when, and how often they are reminded."""
    names = ("approvers", "four_eyes", "not_by", "escalate_ms", "escalate_to", "remind_ms")
    return {name: getattr(config, name) for name in names}


def rules_of(config: ApprovalConfig) -> tuple[dict[str, Any], ...]:
    """Return the rules of who may answer, other than the approvers, for the fingerprint that replay compares.

    The result is a tuple of one dict, or an empty tuple if no such rule is set. Unpacked into the fingerprint, it
    thus adds nothing for a request without these rules.
    """
    names = ("four_eyes", "not_by", "escalate_ms", "escalate_to")
    rules = {name: value for name in names if (value := getattr(config, name))}
    return (rules,) if rules else ()


def input_request(
    key: int, epoch: int | None, position: str | None, prompt: str, answer: Codec[Any], timeout_ms: int | None
) -> c.OpenRequest:
    """Return the command that opens an input request. `answer` is the codec of the answer's type."""
    schema = answer.shared_schema(with_extensions=True)
    return c.OpenRequest(
        epoch=epoch,
        key=key,
        kind="input",
        position=position,
        prompt=prompt,
        payload=None,
        digest=shown_digest(prompt, encode(schema)),
        # The mark says that a Python type reads the answer, so the schema is checked loosely (`schema.py`).
        schema=encode(with_type_mark(schema)),
        timeout_ms=timeout_ms,
    )


def topic_of(name: str, key: str) -> str:
    """Return the *topic* by which a message finds the request that waits for it: its name and its user-chosen key."""
    return encode([name, key])


def message_request(
    key: int,
    epoch: int | None,
    position: str | None,
    name: str,
    topic: str,
    answer: Codec[Any],
    timeout_ms: int | None,
) -> c.OpenRequest:
    """Return the command that opens a wait for a message."""
    command = input_request(key, epoch, position, name, answer, timeout_ms)
    return command._replace(kind="message", topic=topic)


def approval_of(request: Request) -> Approval:
    """Return the result of a closed approval request, with the name and reason of the vote that decided it."""
    expired = request.status == "expired"
    deciding_vote = request.responses[-1] if request.responses and not expired else None
    approved = request.status == "approved" or (expired and request.auto_approve_on_timeout)
    # Only an editable approval has a schema. Its payload is the approved version, edited or not.
    value_field = {"value": request.payload} if approved and request.schema_ is not None else {}
    return Approval(
        approved=approved,
        reason=deciding_vote.reason if deciding_vote else None,
        approved_by=deciding_vote.by if deciding_vote else None,
        timestamp=request.closed_at or request.opened_at,
        outcome="expired" if expired else ("approved" if request.status == "approved" else "rejected"),
        responses=request.responses,
        run_id=request.run_id,
        **value_field,
    )
