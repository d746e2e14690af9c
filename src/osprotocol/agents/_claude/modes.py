"""Carries Claude's permission mode over from one process to the next.

The mode, such as ``plan`` or ``acceptEdits``, can change during a turn, which is one call of `run_claude`. Claude keeps
it only in memory, so the process after an approval or a crash would start in the configured mode again. Every hook's
input has the current mode, and `calls.py` stores it in the call's record through `ModeTracker.note`. Before it starts a
process, `session.py` calls `recover` and then `restore`.
"""

from dataclasses import asdict, dataclass, replace
from typing import Any

from claude_agent_sdk import ClaudeAgentOptions, PermissionResultAllow, PermissionUpdate

from osprotocol.agents._claude.transcript import TranscriptCall
from osprotocol.agents._hosted import warn

_PLAN = "plan"
_BYPASS = "bypassPermissions"
_MODE_FLAG = "permission-mode"
_BYPASS_FLAG = "dangerously-skip-permissions"


@dataclass(frozen=True)
class _ModeReport:
    """The permission mode at the time of one hook. It is stored by its field names.

    Attributes:
        configured: the mode in the user's options; None if they leave it to Claude's settings.
        initial: the first mode that a hook has reported in this turn.
        current: the mode that this hook has reported.
        after_plan: the mode to return to when a plan is accepted; None if the turn has only been in plan mode.
        number: a sequence number. The order of the calls does not show which report is the newest, because a call that
            waits ends after later calls.
    """

    configured: str | None
    initial: str
    current: str
    after_plan: str | None = None
    number: int = 0


class ModeTracker:
    """Tracks the main agent's permission mode in one process, beginning where the previous process ended."""

    def __init__(self, options: ClaudeAgentOptions) -> None:
        self._user_options = options
        flags = options.extra_args
        # The user can set the mode in three ways. The two command-line flags take precedence over the option.
        self._configured = _BYPASS if _BYPASS_FLAG in flags else flags.get(_MODE_FLAG) or options.permission_mode
        self._mode: _ModeReport | None = None
        """The newest report. None until a hook reports a mode, unless `recover` has found a switched mode to
        restore."""
        self._number = 0
        """The `_ModeReport.number` of the newest report in the session's records."""

    def recover(self, calls: list[TranscriptCall], *, continues_turn: bool) -> None:
        """Load the newest mode from the calls' records, if the turn continues and has switched its mode.

        If a deploy has changed the mode in the options since, the options win, with a warning.
        """
        stored = [_ModeReport(**call.record.fields["mode"]) for call in calls if "mode" in call.record.fields]
        if not stored:
            return
        last = max(stored, key=lambda mode: mode.number)
        self._number = last.number
        # The second test covers a turn that is back in its initial plan mode, but has been in another mode since.
        has_switched = last.current != last.initial or last.after_plan not in (None, last.initial)
        if not (continues_turn and has_switched):
            return
        if last.configured == self._configured:
            self._mode = last
        elif last.current != self._configured:
            reason = f"permission_mode has changed from {last.configured!r} to {self._configured!r}"
            warn(f"Claude leaves the mode {last.current!r}, because {reason}", in_steps=True)

    def note(self, hook_input: Any) -> dict[str, Any]:
        """Take the mode from a hook's input, and return the fields to store in the call's record, if any."""
        current = hook_input.get("permission_mode")
        if current is None or hook_input.get("agent_id"):  # a subagent may have a mode of its own
            return {}
        last = self._mode or _ModeReport(self._configured, current, current)
        # Remember the newest mode other than plan mode.
        after_plan = last.after_plan if current == _PLAN else current
        self._number += 1
        self._mode = replace(last, current=current, after_plan=after_plan, number=self._number)
        return {"mode": asdict(self._mode)}

    def restore(self, options: ClaudeAgentOptions) -> ClaudeAgentOptions:
        """Return options that start Claude in the recovered mode, or the same options if there is none."""
        if self._mode is None:
            return options
        flags = {name: value for name, value in options.extra_args.items() if name not in (_MODE_FLAG, _BYPASS_FLAG)}
        if self._configured == _BYPASS:  # Without this flag, Claude could not switch back to that mode.
            flags[f"allow-{_BYPASS_FLAG}"] = None
        if self._mode.current == _PLAN and options.can_use_tool is not None:
            options = replace(options, can_use_tool=self._can_use_tool)
        return replace(options, permission_mode=self._mode.current, extra_args=flags)

    async def _can_use_tool(self, tool: str, arguments: Any, context: Any) -> Any:
        """Call the user's `can_use_tool`. If it accepts a plan and sets no mode, add a switch to the earlier mode.

        A process that starts in plan mode does not know the earlier mode, and would switch to ``default``.
        """
        answer = await self._user_options.can_use_tool(tool, arguments, context)
        is_accepted = tool == "ExitPlanMode" and isinstance(answer, PermissionResultAllow)
        if not is_accepted or self._mode is None:
            return answer
        updates = answer.updated_permissions or []
        if any(update.type == "setMode" for update in updates):
            return answer
        switch_back = PermissionUpdate("setMode", mode=self._mode.after_plan, destination="session")
        return replace(answer, updated_permissions=[*updates, switch_back])
