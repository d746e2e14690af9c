"""Prepares the documents in a request's payload for ``_payload.html``.

A document is an attached file or a link, which JSON holds as an object with the key ``$file`` or ``$link``.
`with_documents` replaces each such object with a `DocumentLink`, so that the page shows a link instead of a table of
the object's fields.
"""

from typing import Any
from urllib.parse import quote, urlencode

from osprotocol._values.attachments import Attachment, attachment_of, link_of, replace_documents
from osprotocol._values.json import encode
from osprotocol._values.redaction import MASK
from osprotocol.documents import parse_url
from osprotocol.server.auth.answer_links import FIELD
from osprotocol.server.http.files import INLINE_IMAGE_TYPES


class DocumentLink(str):
    """A file or a link, ready to render.

    The class is a string that holds the document's JSON. The code that lays out and compares payloads therefore treats
    a document as a single value, and needs no special case.

    Attributes:
        href: the target URL; None if the user may not open the file, or if the link's URL is redacted.
        text: the link text.
        detail: the text beside the link: a link's host, or a file's size.
        file: the attachment; None for a link.
    """

    __slots__ = ("detail", "file", "href", "text")
    href: str | None
    text: str
    detail: str
    file: Attachment | None

    @property
    def is_picture(self) -> bool:
        """Whether the page displays the file inline, as an image."""
        return self.file is not None and self.href is not None and self.file.type.lower() in INLINE_IMAGE_TYPES


def with_documents(value: Any, request_id: str, *, can_open: bool, code: str = "") -> Any:
    """Return a copy of a payload in which each file and link is a `DocumentLink`.

    Args:
        value: the payload, as JSON data.
        request_id: the request that the payload belongs to. Its files are served under its path.
        can_open: whether the user may download files.
        code: the secret of the answer link by which the user came, which also authorizes downloads; "" if they are
            signed in.
    """
    query = f"?{urlencode({FIELD: code})}" if code else ""

    def to_document(part: dict[str, Any]) -> DocumentLink | None:
        document = DocumentLink(encode(part))
        document.file = file = attachment_of(part)
        if file is not None:
            document.href = f"/requests/{quote(request_id, safe='')}/files/{file.sha256}{query}" if can_open else None
            document.text, document.detail = file.name, file.display_size
            return document
        # The object is neither a valid file nor a valid link. Returning None keeps it as ordinary data.
        if (link := link_of(part)) is None:
            return None
        url = parse_url(link.url)
        document.href = None if MASK in link.url else str(url)
        document.text = link.label or link.url
        document.detail = f"{url.host}" if url.scheme == "https" else f"{url.host}, not encrypted"
        return document

    return replace_documents(value, to_document)
