"""The route behind the buttons that pause and resume a whole queue or workflow.

It has no page of its own: the buttons are on the Today page and on the pages of workflows.
"""

import re
from typing import Annotated, Literal

from fastapi.responses import Response

from osprotocol.protocol._pauses import PauseKind
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.routing import page_router, redirect
from osprotocol.server.state import RequestState

router = page_router()

_PAGES_WITH_BUTTONS = re.compile(r"/today|/workflows(/[\w.:-]+)?", re.ASCII)
"""The only paths that the route redirects back to, so that a crafted URL cannot lead to another site."""


@router.post("/pauses/{kind}/{name}/{action}")
async def change_pause(
    kind: PauseKind,
    name: str,
    action: Literal["pause", "resume"],
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.STEER)],
    back: str = "",
) -> Response:
    """Pause or resume a queue or workflow, and redirect to `back`, the path of the page with the button."""
    with acting_as(principal):
        # The None is the reason, for which these buttons do not ask.
        pause_info = await state.engine.set_paused(kind, name, action == "pause", None, principal.name)
    # The key selects a text from `NOTICES` in `rendering.py`. Warnings mean that workers have not confirmed the pause.
    notice_key = "paused-unconfirmed" if pause_info.paused_at and pause_info.warnings else f"{action}d"
    return redirect(f"{back if _PAGES_WITH_BUTTONS.fullmatch(back) else '/today'}?done={notice_key}")
