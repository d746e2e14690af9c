"""`File` and `Link`: documents that people open before they approve.

Both are immutable values that may appear anywhere in a payload. In JSON, each is an object with a marker key, ``$file``
or ``$link``, whose value is the file's name or the URL. A file's content is normally inline, in base64. The engine
stores it apart from the JSON instead; see `contents_in` and `_values/attachments.py`.
"""

import binascii
from base64 import b64decode, b64encode
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from contextvars import ContextVar
from hashlib import sha256
from typing import Any, Final

from pydantic_core import CoreSchema, Url, ValidationError, core_schema

from osprotocol._foundation import limits
from osprotocol._foundation.invisible import has_invisible
from osprotocol.errors import InvalidOptionError, LimitExceededError

__all__ = ["File", "Link"]

FILE: Final = "$file"
LINK: Final = "$link"
_TYPE_BY_SIGNATURE: Final = {
    b"\x89PNG\r\n\x1a\n": "image/png",
    b"\xff\xd8\xff": "image/jpeg",
    b"GIF87a": "image/gif",
    b"GIF89a": "image/gif",
    b"%PDF-": "application/pdf",
}
"""The media type of a file by its first bytes. WebP has no fixed prefix, so `type_of` tests it separately."""
UNKNOWN_TYPE: Final = "application/octet-stream"
_MAX_NAME_CHARACTERS: Final = 255

_content_by_digest: ContextVar[dict[str, bytes] | None] = ContextVar("files", default=None)
"""Inside `contents_in`: the contents of files, by SHA-256. Otherwise None."""


@contextmanager
def contents_in(contents: dict[str, bytes]) -> Iterator[None]:
    """Keep the contents of files out of their JSON in this block.

    Serializing a `File` adds its content to `contents`, by SHA-256, and omits ``data``. Parsing looks it up there.
    """
    token = _content_by_digest.set(contents)
    try:
        yield
    finally:
        _content_by_digest.reset(token)


def type_of(data: bytes) -> str:
    """Return the media type that the first bytes of a file indicate; `UNKNOWN_TYPE` if they match no known format."""
    if data[:4] == b"RIFF" and data[8:12] == b"WEBP":
        return "image/webp"
    return next(
        (media_type for signature, media_type in _TYPE_BY_SIGNATURE.items() if data.startswith(signature)), UNKNOWN_TYPE
    )


class Document:
    """The base of `File` and `Link`: an immutable value that pydantic reads and writes as one JSON object."""

    __slots__ = ()
    _FIELDS: Mapping[str, Any]
    """The JSON Schema of each field of that object."""
    _REQUIRED: tuple[str, ...]

    def to_json(self) -> dict[str, Any]:
        """Return the JSON representation of the document."""
        raise NotImplementedError

    @classmethod
    def _from_json(cls, fields: Mapping[str, Any]) -> Document:
        """Build a document from a JSON object whose keys `validate` has checked."""
        raise NotImplementedError

    def _key(self) -> tuple[Any, ...]:
        """Return the values by which documents are compared and hashed."""
        raise NotImplementedError

    def __eq__(self, other: object) -> bool:
        return isinstance(other, type(self)) and self._key() == other._key()

    def __hash__(self) -> int:
        return hash(self._key())

    @classmethod
    def validate(cls, value: Any) -> Any:
        """Return an instance unchanged, or build one from its JSON representation.

        Raises:
            ValueError: the value is neither. Pydantic turns this error into a validation error.
        """
        if isinstance(value, cls):
            return value
        # The object must have every required key, and no unknown key.
        if not isinstance(value, Mapping) or not set(cls._REQUIRED) <= value.keys() <= cls._FIELDS.keys():
            raise ValueError(f"must be a {cls.__name__}: an object with the fields {', '.join(cls._FIELDS)}")
        try:
            return cls._from_json(value)
        except InvalidOptionError as error:
            raise ValueError(str(error)) from None

    @classmethod
    def __get_pydantic_core_schema__(cls, source: Any, handler: Any) -> CoreSchema:
        write = core_schema.plain_serializer_function_ser_schema(_serialize, when_used="json")
        return core_schema.no_info_plain_validator_function(cls.validate, serialization=write)

    @classmethod
    def __get_pydantic_json_schema__(cls, schema: CoreSchema, handler: Any) -> dict[str, Any]:
        fields = {name: dict(field) for name, field in cls._FIELDS.items()}
        return {"type": "object", "properties": fields, "required": list(cls._REQUIRED)}


def _serialize(value: Any) -> Any:
    """Serialize a document for pydantic. Other values pass through, because a union also tries this on its members."""
    return value.to_json() if isinstance(value, Document) else value


class File(Document):
    """A file in the payload of an approval. Images are shown inline; other files are offered as downloads.

    A vote applies to exactly this content: the digest of the request covers its SHA-256.

    The console displays PNG, JPEG, GIF and WebP; SVG and HTML are only downloaded. Viewers cannot open files, and
    approvers cannot add or replace one. To attach a file to a gate over HTTP, send ``{"$file": NAME, "data": BASE64}``.

    Args:
        data: the content, up to 64 MiB.
        name: the name under which it is shown and saved, such as ``invoice.pdf``.
        type: the media type. Default: detected from the content for PNG, JPEG, GIF, WebP and PDF.

    Raises:
        InvalidOptionError: an argument is not valid.
        LimitExceededError: the content is too large.
    """

    __slots__ = ("_data", "_name", "_sha256", "_type")
    _FIELDS: Mapping[str, Any] = {
        FILE: {"type": "string", "title": "Name"},
        "type": {"type": "string"},
        "size": {"type": "integer"},
        "sha256": {"type": "string"},
        "data": {"type": "string", "contentEncoding": "base64"},
    }
    _REQUIRED = (FILE,)

    def __init__(self, data: bytes, name: str, type: str | None = None) -> None:
        if not isinstance(data, bytes | bytearray | memoryview):
            raise InvalidOptionError(
                "File.data", f"must be bytes, not {data.__class__.__name__}; read or encode it first"
            )
        self._data = bytes(data)
        self._name = _check_text(name, "File.name", _MAX_NAME_CHARACTERS)
        self._type = type_of(self._data) if type is None else _check_text(type, "File.type", _MAX_NAME_CHARACTERS)
        if len(self._data) > limits.VALUE_BYTES:
            raise LimitExceededError(f"file {name!r}", len(self._data), "VALUE_BYTES", limits.VALUE_BYTES)
        self._sha256 = sha256(self._data).hexdigest()

    @property
    def data(self) -> bytes:
        """The content."""
        return self._data

    @property
    def name(self) -> str:
        """The name under which it is shown and saved."""
        return self._name

    @property
    def type(self) -> str:
        """The media type."""
        return self._type

    @property
    def sha256(self) -> str:
        """The SHA-256 digest of the content, in hexadecimal."""
        return self._sha256

    def __repr__(self) -> str:
        return f"File(<{len(self._data):,} bytes, sha256 {self._sha256}>, {self._name!r}, {self._type!r})"

    def _key(self) -> tuple[Any, ...]:
        return self._sha256, self._name, self._type

    def to_json(self) -> dict[str, Any]:
        """Return the JSON representation of the file."""
        fields = {FILE: self._name, "type": self._type, "size": len(self._data), "sha256": self._sha256}
        if (contents := _content_by_digest.get()) is None:
            return {**fields, "data": b64encode(self._data).decode()}
        contents[self._sha256] = self._data
        return fields

    @classmethod
    def _from_json(cls, fields: Mapping[str, Any]) -> File:
        # Inside `contents_in`, the content is found by its digest. Otherwise it must be inline.
        data = (_content_by_digest.get() or {}).get(str(fields.get("sha256")))
        if data is None:
            try:
                data = b64decode(fields["data"], validate=True)
            except KeyError, TypeError, ValueError, binascii.Error:
                raise InvalidOptionError("File.data", "must be the content, in base64") from None
        file = cls(data, fields[FILE], fields.get("type"))
        # The digest and the size are optional, but must match the content if they are present.
        if (fields.get("sha256", file.sha256), fields.get("size", len(data))) != (file.sha256, len(data)):
            raise InvalidOptionError("File.data", "does not have the given sha256 and size")
        return file


class Link(Document):
    """A link in the payload of an approval, shown with its host. Plain strings are never turned into links.

    A vote applies to the URL, not to the content behind it. Use `File` for content that must not change.

    Args:
        url: an ``https`` or ``http`` URL without a user name or password.
        label: the text of the link. Default: the URL.

    Raises:
        InvalidOptionError: an argument is not valid.
    """

    __slots__ = ("_label", "_url")
    _FIELDS: Mapping[str, Any] = {
        LINK: {"type": "string", "title": "Address", "pattern": "^ *[hH][tT][tT][pP][sS]?:"},
        "label": {"type": ["string", "null"]},
    }
    _REQUIRED = (LINK,)

    def __init__(self, url: str, label: str | None = None) -> None:
        is_pydantic_url = type(url).__module__.startswith("pydantic")
        self._url = _check_text(str(url) if is_pydantic_url else url, "Link.url", limits.TEXT_CHARACTERS)
        self._label = None if label is None else _check_text(label, "Link.label", limits.TEXT_CHARACTERS)
        parse_url(self._url)

    @property
    def url(self) -> str:
        """The URL."""
        return self._url

    @property
    def label(self) -> str | None:
        """The text of the link."""
        return self._label

    def __repr__(self) -> str:
        return f"Link({self._url!r}, {self._label!r})"

    def _key(self) -> tuple[Any, ...]:
        return self._url, self._label

    def to_json(self) -> dict[str, Any]:
        """Return the JSON representation of the link."""
        return {LINK: self._url, "label": self._label}

    @classmethod
    def _from_json(cls, fields: Mapping[str, Any]) -> Link:
        return cls(fields[LINK], fields.get("label"))


def parse_url(text: str) -> Url:
    """Parse a URL as a browser does, with its host in ASCII.

    Raises:
        InvalidOptionError: the URL is not that of a web page, or could be mistaken for another URL.
    """
    try:
        url = Url(text)
    except ValidationError:
        url = None
    if url is None or url.scheme not in ("https", "http") or not url.host:
        raise InvalidOptionError("Link.url", "must be a whole address that begins with https:// or http://")
    # These could mislead an approver: ``https://bank.com@evil.com`` leads to evil.com, and the parser drops tabs and
    # newlines.
    if url.username or url.password or has_invisible(text) or "\n" in text or "\t" in text:
        raise InvalidOptionError("Link.url", "must not contain a user name, a password or invisible characters")
    return url


def _check_text(text: Any, option: str, max_characters: int) -> str:
    """Return `text` if it is a non-blank string within the limit and valid in UTF-8; otherwise raise."""
    if (
        not isinstance(text, str)
        or not text.strip()
        or len(text) > max_characters
        or text != text.encode(errors="replace").decode()
    ):
        raise InvalidOptionError(option, f"must be text of 1 to {max_characters:,} characters")
    return str(text)
