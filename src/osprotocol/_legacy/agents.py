"""What the agent adapters must do differently in the runs of earlier releases, for any framework."""

import os
from typing import Any

from osprotocol._lifecycle.formats import SAFE_RECOVERY, STOPPED_WORK
from osprotocol._runtime.adapters import NextCall, PastOperation
from osprotocol.agents._hosted import INVALID_NAME_CHARACTERS, own_host, step_name, this_run
from osprotocol.agents.policy import Allow, Ask, Deny, Policy, rule_for


def is_old_journal() -> bool:
    """Return whether 0.1 began the outermost `ctx.host`. It made fewer steps, and a replay must add none."""
    host = own_host()
    return host is not None and host.old.is_from_0_1


def takes_new_path(place: Any, *, is_recorded: bool = False) -> bool:
    """Return False if a release up to 0.2.0 may have reached a point in an adapter's code; see `OldPaths`."""
    host = own_host()
    return host is None or host.old.takes_new_path(place, is_recorded=is_recorded)


def name_without_suffix(name: str, call: object, others: tuple[str, ...]) -> str:
    """Return the name for a step to which releases up to 0.2.0 added a suffix.

    If the journal has this call under a name of the form ``NAME.SUFFIX``, the name of its earliest matching record is
    returned, so that the record is replayed. Otherwise, the result is `name`.

    Args:
        name: the name without a suffix.
        call: see `as_step`.
        others: the beginnings of the suffixes that belong to other kinds of steps.
    """
    host = own_host()
    if host is None:
        return name
    prefix = INVALID_NAME_CHARACTERS.sub("_", f"{name}.")
    past_names = host.past_names
    suffixed_names = [
        past_name
        for past_name in past_names
        if past_name.startswith(prefix) and not past_name.removeprefix(prefix).startswith(others)
    ]
    name_by_event_number = {}
    if suffixed_names:
        for candidate in (*suffixed_names, step_name(name)):
            if record := host.find(NextCall.of_step(candidate, call)):
                name_by_event_number[record.event_number] = candidate
    return name_by_event_number[min(name_by_event_number)] if name_by_event_number else name


def rule_before_patterns(policy: Policy, tool: str, arguments: dict[str, Any]) -> Allow | Deny | None:
    """Return the `Allow` or `Deny` that a release up to 0.2.0 applied to a call.

    Those releases knew only exact names and ``*``, and these two rules left no trace in the journal. Return None unless
    such a release may have executed the run and a pattern gives the call a different rule today.
    """
    if callable(policy) or not this_run().old.may_lack_verdicts:
        return None
    old_rule = policy.get(tool, policy.get("*"))
    is_overruled = old_rule != rule_for(policy, tool, arguments)
    return old_rule if is_overruled and isinstance(old_rule, Allow | Deny) else None


def question_after_guard(rule: Allow | Ask | Deny, tool: str) -> Ask | None:
    """Return the question for an allowed call that 0.3.0 passed without executing it; None for another rule.

    That release did not record that a guard (middleware or a guardrail) blocked a call.
    """
    message = f"Allow {tool}? A guard may have blocked this call before an upgrade."
    return Ask(message=message) if isinstance(rule, Allow) else None


def sent_own_results(step: PastOperation) -> bool:
    """Return whether the step of a node streamed its tool results itself, as up to 0.3.0."""
    return step.format < SAFE_RECOVERY


def predates_handovers(step: PastOperation | None) -> bool:
    """Return whether a release up to 0.4.0 began a tool's step, which must then not be handed over to `Durable`."""
    return step is not None and step.format < STOPPED_WORK


def directory_of_claude(entries: list[Any]) -> str:
    """Return the directory of Claude's shell after a step that did not store it, from that step's transcript."""
    directories = [entry["cwd"] for entry in entries if "cwd" in entry] or ["."]
    return str(os.path.relpath(directories[-1], directories[0]))
