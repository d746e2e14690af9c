"""Serves the files that a run has attached to a request to a person, for the API and the console.

The files are untrusted, so only images are shown inline. Everything else is a download of an unknown type.
"""

from typing import cast
from urllib.parse import quote

from starlette.responses import Response

from osprotocol._values.attachments import attachments_in
from osprotocol.documents import UNKNOWN_TYPE, type_of
from osprotocol.errors import AttachmentNotFoundError
from osprotocol.server.auth.scoped_engine import ScopedEngine
from osprotocol.server.state import ScopedState

INLINE_IMAGE_TYPES = frozenset(("image/png", "image/jpeg", "image/gif", "image/webp"))
"""The media types that a browser may display. SVG is excluded because it can contain scripts."""


async def file_response(state: ScopedState, request_id: str, sha256: str) -> Response:
    """Return the response for a file in the part of a request's payload that the user may see.

    The file is inline only if both its declared type and its content say that it is an image.

    Raises:
        AttachmentNotFoundError: the request has no file with this digest.
    """
    request = await state.engine.find_request(request_id)
    # `original` is the payload before a person edited it.
    file = next(
        (
            attachment
            for attachment in attachments_in([request.payload, request.original])
            if attachment.sha256 == sha256
        ),
        None,
    )
    if file is None:
        raise AttachmentNotFoundError(request.run_id, request.id, sha256[:80])
    content = await cast(ScopedEngine, state.engine).file_of(request, sha256)
    detected_type = type_of(content)
    is_image = detected_type in INLINE_IMAGE_TYPES and file.type.lower().startswith("image/")
    disposition = f"{'inline' if is_image else 'attachment'}; filename*=UTF-8''{quote(file.safe_name, safe='')}"
    headers = {"Content-Disposition": disposition, "Cache-Control": "no-store"}
    return Response(content, media_type=detected_type if is_image else UNKNOWN_TYPE, headers=headers)
