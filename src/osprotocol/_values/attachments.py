"""Files and links in a payload's JSON. A file's content is not in that JSON: it is stored as a large value."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple

from osprotocol._foundation.invisible import strip_invisible
from osprotocol._values.json import decode
from osprotocol.documents import FILE, LINK, File, Link, contents_in
from osprotocol.errors import InvalidValueError

_DIGEST: Final = re.compile("[0-9a-f]{64}")
_NOT_IN_NAMES: Final = re.compile(r'[\\/:*?"<>|\x00-\x1f]')
_FILE_FIELDS: Final = {FILE: str, "type": str, "size": int, "sha256": str}


class Attachment(NamedTuple):
    """The metadata of a file in a payload."""

    name: str
    type: str
    size: int
    sha256: str

    @property
    def size_in_words(self) -> str:
        """The size for display, such as ``1.2 MB``."""
        if self.size < 1_000:
            return f"{self.size} byte{'s' * (self.size != 1)}"
        return f"{self.size / 1e3:.0f} kB" if self.size < 999_500 else f"{self.size / 1e6:.1f} MB"

    @property
    def safe_name(self) -> str:
        """The name to save it under: no path, no hidden file, and no character that disguises its extension."""
        return _NOT_IN_NAMES.sub("_", strip_invisible(self.name)).strip(". ") or "file"


class WithFiles(str):
    """The JSON of a payload, with the contents of its files by digest. None means that the store has the content."""

    __slots__ = ("contents",)
    contents: Mapping[str, bytes | None]


def with_files(text: str, contents: Mapping[str, bytes | None]) -> str:
    """Return a payload's JSON with these file contents attached."""
    if not contents:
        return text
    payload = WithFiles(text)
    payload.contents = contents
    return payload


def contents_of(text: str | None) -> dict[str, bytes]:
    """Return the file contents attached to a payload's JSON."""
    found = text.contents if isinstance(text, WithFiles) else {}
    return {digest: data for digest, data in found.items() if data is not None}


def attachment_of(value: Any) -> Attachment | None:
    """Return the file that a JSON value represents. An object with any other field is plain data, and shown in full."""
    if not isinstance(value, dict) or FILE not in value:
        return None
    if {name: type(field) for name, field in value.items()} != _FILE_FIELDS:
        return None
    is_valid = _DIGEST.fullmatch(value["sha256"]) and 0 <= value["size"] < 2**53
    return Attachment(*(value[name] for name in _FILE_FIELDS)) if is_valid else None


def link_of(value: Any) -> Link | None:
    """Return the link that a JSON value represents, or None."""
    try:
        return Link.validate(value) if isinstance(value, dict) and LINK in value else None
    except ValueError:
        return None


def replaced(value: Any, replace: Callable[[dict[str, Any]], Any]) -> Any:
    """Copy JSON data with `replace` applied to each possible file or link. A None result keeps the object."""
    if type(value) is list:
        return [replaced(item, replace) for item in value]
    if type(value) is not dict:
        return value
    if (FILE in value or LINK in value) and (replacement := replace(value)) is not None:
        return replacement
    return {name: replaced(field, replace) for name, field in value.items()}


def attachments_in(value: Any) -> list[Attachment]:
    """Return the distinct files in JSON data."""
    found: dict[Attachment | None, None] = {}
    replaced(value, lambda part: found.setdefault(attachment_of(part)))
    return [attachment for attachment in found if attachment is not None]


def digests_in(text: str | None) -> set[str]:
    """Return the digests of the files in a payload's JSON."""
    return {one.sha256 for one in attachments_in(decode(text))} if text and FILE in text else set()


def has_other_files(changed: Any, asked: Any) -> bool:
    """Return whether an edited payload has a file, with or without content, that the original payload lacks."""

    def files_in(value: Any) -> list[dict[str, Any]]:
        found: list[dict[str, Any]] = []
        replaced(value, lambda part: found.append(part) if FILE in part and part.keys() & {"sha256", "data"} else None)
        return found

    known = files_in(asked)
    return any(file not in known for file in files_in(changed))


def described(value: Any) -> Any:
    """Return JSON data with each file and link replaced by a one-line description."""
    return replaced(value, describe)


def describe(value: Any) -> str | None:
    """Describe a file or a link in one line; return None for any other JSON value."""
    if (file := attachment_of(value)) is not None:
        return f"{file.name} ({file.type}, {file.size_in_words})"
    if (link := link_of(value)) is not None:
        return link.url if link.label is None else f"{link.url} ({link.label})"
    return None


def file_of(value: Any, contents: Mapping[str, bytes]) -> File | None:
    """Return the file that a JSON value represents, if its content is in `contents`."""
    file = attachment_of(value)
    return File(contents[file.sha256], file.name, file.type) if file and file.sha256 in contents else None


def inline(text: str) -> Any:
    """Return a payload's data with its file contents embedded, to send to a server."""
    contents = contents_of(text)

    def with_content(part: dict[str, Any]) -> dict[str, Any] | None:
        file = file_of(part, contents)
        return None if file is None else file.to_json()

    return replaced(decode(text), with_content)


def detach(value: Any, contents: dict[str, bytes]) -> Any:
    """Reverse `inline`: move the file contents of incoming JSON data to `contents`, and return the rest.

    Raises:
        InvalidValueError: a file is not valid.
    """

    def without_content(part: dict[str, Any]) -> dict[str, Any] | None:
        if FILE not in part or "data" not in part:
            return None
        try:
            file: File = File.validate(part)
        except ValueError as error:
            raise InvalidValueError(f"file {part[FILE]!r:.100}", (("$", str(error)),)) from None
        with contents_in(contents):
            return file.to_json()

    return replaced(value, without_content)
