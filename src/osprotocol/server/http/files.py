"""Responses for the files of a request: images are shown inline, and everything else is a download."""

from __future__ import annotations

from typing import cast
from urllib.parse import quote

from starlette.responses import Response

from osprotocol._values.attachments import attachments_in
from osprotocol.documents import UNKNOWN_TYPE, type_of
from osprotocol.errors import AttachmentNotFoundError
from osprotocol.server.auth.scoped_engine import ScopedEngine
from osprotocol.server.state import ScopedState

INLINE_IMAGE_TYPES = frozenset(("image/png", "image/jpeg", "image/gif", "image/webp"))
"""SVG is excluded because it can contain scripts."""


async def file_response(state: ScopedState, request_id: str, sha256: str) -> Response:
    """Return a file from a request's payload as the user sees it. It is inline only if its content is an image.

    Raises:
        AttachmentNotFoundError: the request has no file with this digest.
    """
    request = await state.engine.find_request(request_id)
    file = next((one for one in attachments_in([request.payload, request.original]) if one.sha256 == sha256), None)
    if file is None:
        raise AttachmentNotFoundError(request.run_id, request.id, sha256[:80])
    data = await cast(ScopedEngine, state.engine).file_of(request, sha256)
    detected_type = type_of(data)
    is_image = detected_type in INLINE_IMAGE_TYPES and file.type.lower().startswith("image/")
    disposition = f"{'inline' if is_image else 'attachment'}; filename*=UTF-8''{quote(file.safe_name, safe='')}"
    headers = {"Content-Disposition": disposition, "Cache-Control": "no-store"}
    return Response(data, media_type=detected_type if is_image else UNKNOWN_TYPE, headers=headers)
