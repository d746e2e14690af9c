"""The files of a request as responses: a picture is shown, and anything else is only ever downloaded."""

from __future__ import annotations

from typing import cast
from urllib.parse import quote

from starlette.responses import Response

from osprotocol._values.attachments import attachments_in
from osprotocol.documents import UNKNOWN_TYPE, type_of
from osprotocol.errors import AttachmentNotFoundError
from osprotocol.server.auth.scoped_engine import SeenEngine
from osprotocol.server.state import ServingFor

PICTURES = frozenset(("image/png", "image/jpeg", "image/gif", "image/webp"))
"""SVG is not among them: it can hold script."""


async def file_response(here: ServingFor, request_id: str, sha256: str) -> Response:
    """A file that this person sees in the payload of a request. Its content, not its declared type, makes a picture.

    Raises:
        AttachmentNotFoundError: the request has none with this digest.
    """
    request = await here.engine.find_request(request_id)
    file = next((one for one in attachments_in([request.payload, request.original]) if one.sha256 == sha256), None)
    if file is None:
        raise AttachmentNotFoundError(request.run_id, request.id, sha256[:80])
    data = await cast(SeenEngine, here.engine).file_of(request, sha256)
    found = type_of(data)
    is_picture = found in PICTURES and file.type.lower().startswith("image/")
    disposition = f"{'inline' if is_picture else 'attachment'}; filename*=UTF-8''{quote(file.safe_name, safe='')}"
    headers = {"Content-Disposition": disposition, "Cache-Control": "no-store"}
    return Response(data, media_type=found if is_picture else UNKNOWN_TYPE, headers=headers)
