"""Prepares the files and links of a payload for ``_payload.html``."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote, urlencode

from osprotocol._values.attachments import Attachment, attachment_of, link_of, replace_documents
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK
from osprotocol.documents import parse_url
from osprotocol.server.auth.answer_links import FIELD
from osprotocol.server.http.files import INLINE_IMAGE_TYPES


class DocumentLink(str):
    """A file or a link. Its string value is its JSON, so the page compares it and lays it out as a single value.

    Attributes:
        href: the target URL; None if the current user cannot open it.
        text: the link text.
        detail: the text beside it: a link's host, or a file's size.
        file: the attachment; None for a link.
    """

    __slots__ = ("detail", "file", "href", "text")
    href: str | None
    text: str
    detail: str
    file: Attachment | None

    @property
    def is_picture(self) -> bool:
        """Whether the page displays it as an image."""
        return self.file is not None and self.href is not None and self.file.type.lower() in INLINE_IMAGE_TYPES


def with_documents(value: Any, request_id: str, *, can_open: bool, code: str = "") -> Any:
    """Return a payload with each file and link as a `DocumentLink`. `code` is the code of the reader's answer link."""
    query = f"?{urlencode({FIELD: code})}" if code else ""

    def to_document(part: dict[str, Any]) -> DocumentLink | None:
        document = DocumentLink(encode(part))
        document.file = file = attachment_of(part)
        if file is not None:
            document.href = f"/requests/{quote(request_id, safe='')}/files/{file.sha256}{query}" if can_open else None
            document.text, document.detail = file.name, file.display_size
            return document
        if (link := link_of(part)) is None:
            return None
        url = parse_url(link.url)
        document.href, document.text = None if MASK in link.url else str(url), link.label or link.url
        document.detail = f"{url.host}" if url.scheme == "https" else f"{url.host}, not encrypted"
        return document

    return replace_documents(value, to_document)
