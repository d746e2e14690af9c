"""The permission mode of a session. Claude keeps it only in its process, so each call's record has it too."""

from __future__ import annotations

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
class _Mode:
    """What a hook has reported.

    Attributes:
        configured: by the options; None if they leave it to Claude's settings.
        initial: the mode in which that made the turn begin.
        after_plan: the mode to which an accepted plan returns; None if the turn has had no other.
        number: counts the reports, since calls that wait end after later ones.
    """

    configured: str | None
    initial: str
    current: str
    after_plan: str | None = None
    number: int = 0


class Modes:
    """Follows the mode of the main agent through one process, and starts it where the last one has ended."""

    def __init__(self, options: ClaudeAgentOptions) -> None:
        self._given = options
        flags = options.extra_args
        self._configured = _BYPASS if _BYPASS_FLAG in flags else flags.get(_MODE_FLAG) or options.permission_mode
        self._mode: _Mode | None = None
        self._number = 0

    def recover(self, calls: list[TranscriptCall], *, continues_turn: bool) -> None:
        """Take the mode to which this turn has switched, unless the options have named another since."""
        stored = [_Mode(**call.record.fields["mode"]) for call in calls if "mode" in call.record.fields]
        if not stored:
            return
        last = max(stored, key=lambda mode: mode.number)
        self._number = last.number
        has_switched = last.current != last.initial or last.after_plan not in (None, last.initial)
        if not (continues_turn and has_switched):
            return
        if last.configured == self._configured:
            self._mode = last
        elif last.current != self._configured:
            reason = f"permission_mode has changed from {last.configured!r} to {self._configured!r}"
            warn(f"Claude leaves the mode {last.current!r}, because {reason}", in_steps=True)

    def note(self, asked: Any) -> dict[str, Any]:
        """Follow the input of a hook, and return the fields for its call's record."""
        current = asked.get("permission_mode")
        if current is None or asked.get("agent_id"):  # a subagent may have a mode of its own
            return {}
        last = self._mode or _Mode(self._configured, current, current)
        after_plan = last.after_plan if current == _PLAN else current
        self._number += 1
        self._mode = replace(last, current=current, after_plan=after_plan, number=self._number)
        return {"mode": asdict(self._mode)}

    def restore(self, options: ClaudeAgentOptions) -> ClaudeAgentOptions:
        """Return options that start Claude in the recovered mode."""
        if self._mode is None:
            return options
        flags = {name: value for name, value in options.extra_args.items() if name not in (_MODE_FLAG, _BYPASS_FLAG)}
        if self._configured == _BYPASS:  # or Claude could not return to it
            flags[f"allow-{_BYPASS_FLAG}"] = None
        if self._mode.current == _PLAN and options.can_use_tool is not None:
            options = replace(options, can_use_tool=self._can_use_tool)
        return replace(options, permission_mode=self._mode.current, extra_args=flags)

    async def _can_use_tool(self, tool: str, arguments: Any, context: Any) -> Any:
        """Name the mode that follows an accepted plan. A process that starts in plan mode would take ``default``."""
        answer = await self._given.can_use_tool(tool, arguments, context)
        is_accepted = tool == "ExitPlanMode" and isinstance(answer, PermissionResultAllow)
        if not is_accepted or self._mode is None:
            return answer
        updates = answer.updated_permissions or []
        if any(update.type == "setMode" for update in updates):
            return answer
        back = PermissionUpdate("setMode", mode=self._mode.after_plan, destination="session")
        return replace(answer, updated_permissions=[*updates, back])
