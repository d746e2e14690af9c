"""Finds, describes and converts the files and links in the payload of an approval.

A *document* is a JSON object with the key ``$file`` or ``$link``, which stands for a `File` or a `Link`
(`documents.py`). A file has three forms:

- *Stored*: the JSON has only its name, media type, size and SHA-256 digest, which is an `Attachment`. The content is a
  large value under that digest, so the payload stays small.
- *Attached*: on its way to the store, the same JSON is a `PayloadWithFiles`, which carries the contents.
- *Embedded*: in an HTTP request, the content is in the JSON, as base64 in the field ``data``. The client calls
  `embed_contents`, and the server `extract_contents`.
"""

import re
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from osprotocol._foundation.invisible import strip_invisible
from osprotocol._values.json import decode
from osprotocol.documents import FILE, LINK, File, Link, contents_in
from osprotocol.errors import InvalidValueError

_DIGEST: Final = re.compile("[0-9a-f]{64}")
_UNSAFE_NAME_CHARACTERS: Final = re.compile(r'[\\/:*?"<>|\x00-\x1f]')
"""Matches the characters that some file system does not allow in a name."""
_FILE_FIELDS: Final = {FILE: str, "type": str, "size": int, "sha256": str}
"""The keys of a stored file with their types, in the order of the fields of `Attachment`."""


class Attachment(NamedTuple):
    """The metadata of a file in a payload.

    Attributes:
        name: the file's name as its sender gave it. Use `safe_name` to save the file.
        type: the media type, such as ``image/png``.
        size: the length of the content in bytes.
        sha256: the digest under which the content is stored.
    """

    name: str
    type: str
    size: int
    sha256: str

    @property
    def display_size(self) -> str:
        """The size for display, such as ``1.2 MB``."""
        if self.size < 1_000:
            return "1 byte" if self.size == 1 else f"{self.size} bytes"
        # From 999,500 bytes, rounding would show "1000 kB".
        return f"{self.size / 1e3:.0f} kB" if self.size < 999_500 else f"{self.size / 1e6:.1f} MB"

    @property
    def safe_name(self) -> str:
        """A name to save the file under: not a path, not hidden, and with no character that disguises the extension."""
        return _UNSAFE_NAME_CHARACTERS.sub("_", strip_invisible(self.name)).strip(". ") or "file"


class PayloadWithFiles(str):
    """The JSON of a payload, with the contents of its files attached.

    String operations return a plain `str`, and so drop the contents.

    Attributes:
        contents: the content of each file by its digest. None means that the store already has that content.
    """

    __slots__ = ("contents",)
    contents: Mapping[str, bytes | None]


def with_files(text: str, contents: Mapping[str, bytes | None]) -> str:
    """Return a payload's JSON with file contents attached, or the text itself if there are no contents."""
    if not contents:
        return text
    payload = PayloadWithFiles(text)
    payload.contents = contents
    return payload


def contents_of(text: str | None) -> dict[str, bytes]:
    """Return the file contents attached to a payload's JSON by digest, except those that the store already has."""
    contents = text.contents if isinstance(text, PayloadWithFiles) else {}
    return {digest: data for digest, data in contents.items() if data is not None}


def attachment_of(value: Any) -> Attachment | None:
    """Return the metadata of the stored file that a JSON value represents, or None if the value is not one.

    An object with any additional field counts as plain data, so that approvers see all of its fields.
    """
    if not isinstance(value, dict) or FILE not in value:
        return None
    if {name: type(field) for name, field in value.items()} != _FILE_FIELDS:
        return None
    # JSON numbers are exact only below 2**53.
    is_valid = _DIGEST.fullmatch(value["sha256"]) and 0 <= value["size"] < 2**53
    return Attachment(*(value[name] for name in _FILE_FIELDS)) if is_valid else None


def link_of(value: Any) -> Link | None:
    """Return the link that a JSON value represents; None if it is no link, or an invalid one."""
    try:
        return Link.validate(value) if isinstance(value, dict) and LINK in value else None
    except ValueError:
        return None


def replace_documents(value: Any, replace: Callable[[dict[str, Any]], Any]) -> Any:
    """Return a copy of JSON data in which files and links are replaced.

    `replace` is called with each object that has the key ``$file`` or ``$link``, valid or not. It returns the
    replacement, or None to keep the object and search inside it.
    """
    if type(value) is list:
        return [replace_documents(item, replace) for item in value]
    if type(value) is not dict:
        return value
    if (FILE in value or LINK in value) and (replacement := replace(value)) is not None:
        return replacement
    return {name: replace_documents(field, replace) for name, field in value.items()}


def attachments_in(value: Any) -> list[Attachment]:
    """Return the distinct files in JSON data, in order of appearance."""
    attachments = filter(None, map(attachment_of, _documents_in(value)))
    return list(dict.fromkeys(attachments))


def _documents_in(value: Any) -> list[dict[str, Any]]:
    """Return each object in JSON data that has the key ``$file`` or ``$link``, valid or not, in order of appearance."""
    documents: list[dict[str, Any]] = []
    replace_documents(value, documents.append)  # `append` returns None, so nothing is replaced
    return documents


def digests_in(text: str | None) -> set[str]:
    """Return the digests of the files in a payload's JSON."""
    return {attachment.sha256 for attachment in attachments_in(decode(text))} if text and FILE in text else set()


def adds_files(edited: Any, original: Any) -> bool:
    """Return whether an edited payload has a file, with or without content, that the original payload lacks."""

    def files_in(value: Any) -> list[dict[str, Any]]:
        # A stored file has "sha256", and an embedded one has "data".
        return [
            document for document in _documents_in(value) if FILE in document and document.keys() & {"sha256", "data"}
        ]

    original_files = files_in(original)
    return any(file not in original_files for file in files_in(edited))


def with_documents_described(value: Any) -> Any:
    """Return a copy of JSON data with each file and link replaced by a one-line description."""
    return replace_documents(value, describe_document)


def describe_document(value: Any) -> str | None:
    """Describe a file or a link in one line; return None for any other JSON value."""
    if (file := attachment_of(value)) is not None:
        return f"{file.name} ({file.type}, {file.display_size})"
    if (link := link_of(value)) is not None:
        return link.url if link.label is None else f"{link.url} ({link.label})"
    return None


def file_of(value: Any, contents: Mapping[str, bytes]) -> File | None:
    """Return the `File` that a JSON value represents. Return None if it is no file, or `contents` lacks its digest."""
    file = attachment_of(value)
    return File(contents[file.sha256], file.name, file.type) if file and file.sha256 in contents else None


def embed_contents(text: str) -> Any:
    """Parse a payload's JSON and embed its attached file contents, so that the data can be sent to a server."""
    contents = contents_of(text)

    def with_content(document: dict[str, Any]) -> dict[str, Any] | None:
        file = file_of(document, contents)
        return None if file is None else file.to_json()

    return replace_documents(decode(text), with_content)


def extract_contents(value: Any, contents: dict[str, bytes]) -> Any:
    """Move the embedded file contents of incoming JSON data into `contents`, and return the data without them.

    This reverses `embed_contents`.

    Raises:
        InvalidValueError: a file is not valid.
    """

    def without_content(document: dict[str, Any]) -> dict[str, Any] | None:
        if FILE not in document or "data" not in document:
            return None
        try:
            file: File = File.validate(document)
        except ValueError as error:
            raise InvalidValueError(f"file {document[FILE]!r:.100}", (("$", str(error)),)) from None
        # In this block, `to_json` puts the content into `contents` and leaves it out of the JSON.
        with contents_in(contents):
            return file.to_json()

    return replace_documents(value, without_content)
