"""Converts the body of an incoming webhook to a JSON value, whether it is JSON, a URL-encoded form or multipart.

A body has the charset that it declares, or else UTF-8. Senders often declare the wrong content type, so valid JSON is
read as JSON under any. A form becomes an object of its fields.
"""

import base64
import binascii
import re
from codecs import BOM_UTF8
from collections.abc import Iterable
from contextlib import suppress
from email import message_from_bytes, policy
from email.message import Message
from typing import Any, Final

from osprotocol._foundation.encodings import BYTE_ORDER_MARK
from osprotocol._values.parsing import parse
from osprotocol.errors import InvalidValueError

_FORM: Final = "application/x-www-form-urlencoded"
_MULTIPART: Final = "multipart/form-data"
_CHARSET_FIELDS: Final = (b"_charset_", b"charset")
"""The form fields in which HTML and PayPal name the form's encoding."""
_LONE_PERCENT: Final = re.compile(rb"%(?![0-9A-Fa-f]{2})")
"""Matches a percent sign that does not begin an escape, and so stands for itself."""


def read_body(body: bytes, content_type: str) -> Any:
    """Return the value of a body; None if it is empty. Valid JSON is read as JSON under any content type.

    Raises:
        InvalidValueError: the body is neither JSON nor the kind of form that its content type names.
    """
    if not body:
        return None
    # The email package parses the header's parameters, such as the charset and the boundary.
    header = Message()
    header["Content-Type"] = content_type
    media_type = header.get_content_type()
    charset = header.get_content_charset()
    if media_type == _MULTIPART and _has_boundary(body, header.get_boundary()):
        return _form_value(_multipart_fields(body, content_type))
    body = body.removeprefix(BOM_UTF8)
    try:
        return parse(_decode_text(body, charset), "body")
    except InvalidValueError:
        # curl labels every body as a form by default, so broken JSON must not become the name of a field.
        is_form = media_type == _FORM and b"=" in body and not body.lstrip().startswith((b"{", b"[", b'"'))
        if not is_form:
            raise
    return _form_value(_urlencoded_fields(body, charset))


def _has_boundary(body: bytes, boundary: str | None) -> bool:
    """Return whether a body contains the line that its header announces as the separator of a multipart form."""
    if not boundary:
        return False
    return b"--" + boundary.encode() in body


def _decode_text(data: bytes, charset: str | None) -> str:
    """Decode bytes in a charset; None means UTF-8.

    Raises:
        InvalidValueError: the charset is unknown, or the bytes are not valid in it.
    """
    name = charset or "utf-8"
    try:
        return data.decode(name)
    except LookupError, ValueError:
        problem = f"is not text in the charset {name[:40]!r}; name the right one in Content-Type"
        raise InvalidValueError("body", (("$", problem),)) from None


def _urlencoded_fields(body: bytes, charset: str | None) -> Iterable[tuple[str, Any]]:
    """Return the names and values of a URL-encoded form. Without a `charset`, a field of the form may name one."""
    pairs = (pair.partition(b"=") for pair in body.rstrip(b"\r\n").replace(b"+", b" ").split(b"&") if pair)
    fields = [(_unquote(name), _unquote(value)) for name, _, value in pairs]
    if charset is None:
        charset = next((_known_charset(value) for name, value in fields if name in _CHARSET_FIELDS), None)
    return ((_decode_text(name, charset), _decode_text(value, charset)) for name, value in fields)


def _unquote(data: bytes) -> bytes:
    """Decode percent escapes like `unquote_to_bytes`, which would take seconds for 25 MB.

    Quoted-printable has the same escapes with ``=`` instead of ``%``, and its decoder is written in C. So this escapes
    each literal ``%`` and ``=``, and then swaps the escape character.
    """
    return binascii.a2b_qp(_LONE_PERCENT.sub(b"%25", data).replace(b"=", b"%3D").replace(b"%", b"="))


def _known_charset(value: bytes) -> str | None:
    """Return a field's value if it names an ASCII-compatible charset; None if the field means something else."""
    with suppress(LookupError, ValueError):
        if "a".encode(value.decode()) == b"a":
            return value.decode()
    return None


def _multipart_fields(body: bytes, content_type: str) -> Iterable[tuple[str, Any]]:
    """Yield the names and values of a multipart form.

    A file becomes an object with ``name``, ``type`` and ``base64``.
    """
    message = message_from_bytes(f"Content-Type: {content_type}\r\n\r\n".encode() + body, policy=policy.HTTP)
    if message.defects:
        raise InvalidValueError("body", (("$", f"is not a complete {_MULTIPART} form"),))
    for part in message.iter_parts():
        name = part.get_param("name", header="content-disposition")
        content = part.get_payload(decode=True)
        if not isinstance(name, str) or not isinstance(content, bytes):
            raise InvalidValueError("body", (("$", "has a part that is not a named field"),))
        if (filename := part.get_filename()) is None:
            yield name, _decode_text(content, part.get_content_charset())
        else:
            encoded = base64.b64encode(content).decode()
            yield name, {"name": filename, "type": part.get_content_type(), "base64": encoded}


def _form_value(fields: Iterable[tuple[str, Any]]) -> Any:
    """Return a form's fields as a dict. A repeated field, or a field whose name ends with ``[]``, becomes a list.

    If the only field is ``payload`` and holds JSON, as GitHub and Slack send it, return that JSON's value instead.
    """
    values_by_name: dict[str, list[Any]] = {}
    for name, value in fields:
        values_by_name.setdefault(name, []).append(value)
    form = {}
    for name, values in values_by_name.items():
        is_list = len(values) > 1 or name.endswith("[]")
        form[name] = values if is_list else values[0]
    payload = form.get("payload")
    text = payload.removeprefix(BYTE_ORDER_MARK) if isinstance(payload, str) else ""
    if len(form) == 1 and text.lstrip().startswith(("{", "[")):
        return parse(text, "field payload")
    return form
