"""The files and links of a payload, ready for ``_payload.html``."""

from __future__ import annotations

from typing import Any
from urllib.parse import quote, urlencode

from osprotocol._values.attachments import Attachment, attachment_of, link_of, replaced
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK
from osprotocol.documents import parse_url
from osprotocol.server.auth.answer_links import FIELD
from osprotocol.server.http.files import PICTURES


class Shown(str):
    """A file or a link. As a string it is its JSON, so the page compares it and lays it out as one value.

    Attributes:
        href: where it leads; None if this person cannot open it.
        text: the text of the link.
        detail: what stands beside that: the host of a link, or the size of a file.
        file: None for a link.
    """

    __slots__ = ("detail", "file", "href", "text")
    href: str | None
    text: str
    detail: str
    file: Attachment | None

    @property
    def is_picture(self) -> bool:
        """Whether the page shows it."""
        return self.file is not None and self.href is not None and self.file.type.lower() in PICTURES


def with_documents(value: Any, request_id: str, *, can_open: bool, code: str = "") -> Any:
    """A payload with `Shown` for its files and links. `code` is that of the link by which its reader came."""
    query = f"?{urlencode({FIELD: code})}" if code else ""

    def show(part: dict[str, Any]) -> Shown | None:
        shown = Shown(encode(part))
        shown.file = file = attachment_of(part)
        if file is not None:
            shown.href = f"/requests/{quote(request_id, safe='')}/files/{file.sha256}{query}" if can_open else None
            shown.text, shown.detail = file.name, file.size_in_words
            return shown
        if (link := link_of(part)) is None:
            return None
        url = parse_url(link.url)
        shown.href, shown.text = None if MASK in link.url else str(url), link.label or link.url
        shown.detail = f"{url.host}" if url.scheme == "https" else f"{url.host}, not encrypted"
        return shown

    return replaced(value, show)
