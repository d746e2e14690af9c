"""The buttons that pause and resume a whole queue or workflow."""

from __future__ import annotations

import re
from typing import Annotated, Literal

from fastapi.responses import Response

from osprotocol.protocol._pauses import PauseKind
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, Principal, allow
from osprotocol.server.console.routing import page_router, see
from osprotocol.server.state import RequestState

router = page_router()

_PAGES_WITH_BUTTONS = re.compile(r"/today|/workflows(/[\w.:-]+)?", re.ASCII)


@router.post("/pauses/{kind}/{name}/{action}")
async def change_pause(
    kind: PauseKind,
    name: str,
    action: Literal["pause", "resume"],
    state: RequestState,
    principal: Annotated[Principal, allow(Permission.STEER)],
    back: str = "",
) -> Response:
    """Pause or resume, and return to the page of the button."""
    with acting_as(principal):
        info = await state.engine.set_paused(kind, name, action == "pause", None, principal.name)
    done = "paused-unconfirmed" if info.paused_at and info.warnings else f"{action}d"
    return see(f"{back if _PAGES_WITH_BUTTONS.fullmatch(back) else '/today'}?done={done}")
