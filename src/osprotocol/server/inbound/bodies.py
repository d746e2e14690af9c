"""Reads the body of an incoming webhook, JSON or a form, as a JSON value."""

from __future__ import annotations

import base64
import binascii
import json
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
"""In which HTML and PayPal name the encoding of a form."""
_LONE_PERCENT: Final = re.compile(rb"%(?![0-9A-Fa-f]{2})")


def read_body(body: bytes, content_type: str) -> Any:
    """Return the value of a body; None for an empty one. Valid JSON is JSON under any content type.

    Raises:
        InvalidValueError: it is neither JSON nor a form of its content type.
    """
    if not body:
        return None
    header = Message()
    header["Content-Type"] = content_type
    kind, charset = header.get_content_type(), header.get_content_charset()
    if kind == _MULTIPART and b"--" + (header.get_boundary() or "").encode() in body and header.get_boundary():
        return _form(_multipart_fields(body, content_type))
    body = body.removeprefix(BOM_UTF8)
    try:
        return parse(_json_text(body, charset), "body")
    except InvalidValueError:
        # curl calls every body a form, so broken JSON must not become the name of a field.
        if kind != _FORM or b"=" not in body or body.lstrip().startswith((b"{", b"[", b'"')):
            raise
    return _form(_urlencoded_fields(body, charset))


def _json_text(body: bytes, charset: str | None) -> str:
    """JSON is Unicode, and some senders name another charset all the same. It counts only if it is needed."""
    try:
        return body.decode(json.detect_encoding(body))
    except UnicodeError:
        return _text(body, charset)


def _text(data: bytes, charset: str | None) -> str:
    name = charset or "utf-8"
    try:
        return data.decode(name)
    except (LookupError, ValueError):
        problem = f"is not text in the charset {name[:40]!r}; name the right one in Content-Type"
        raise InvalidValueError("body", (("$", problem),)) from None


def _urlencoded_fields(body: bytes, charset: str | None) -> Iterable[tuple[str, Any]]:
    pairs = (one.partition(b"=") for one in body.rstrip(b"\r\n").replace(b"+", b" ").split(b"&") if one)
    fields = [(_unquote(name), _unquote(value)) for name, _, value in pairs]
    if charset is None:
        charset = next((_known_charset(value) for name, value in fields if name in _CHARSET_FIELDS), None)
    return ((_text(name, charset), _text(value, charset)) for name, value in fields)


def _unquote(data: bytes) -> bytes:
    """As `unquote_to_bytes`, which takes seconds for 25 MB. Quoted-printable has the same escapes, with ``=``."""
    return binascii.a2b_qp(_LONE_PERCENT.sub(b"%25", data).replace(b"=", b"%3D").replace(b"%", b"="))


def _known_charset(value: bytes) -> str | None:
    """A field of that name may also mean something else."""
    with suppress(LookupError, ValueError):
        if "a".encode(value.decode()) == b"a":
            return value.decode()
    return None


def _multipart_fields(body: bytes, content_type: str) -> Iterable[tuple[str, Any]]:
    message = message_from_bytes(f"Content-Type: {content_type}\r\n\r\n".encode() + body, policy=policy.HTTP)
    if message.defects:
        raise InvalidValueError("body", (("$", f"is not a complete {_MULTIPART} form"),))
    for part in message.iter_parts():
        name, data = part.get_param("name", header="content-disposition"), part.get_payload(decode=True)
        if not isinstance(name, str) or not isinstance(data, bytes):
            raise InvalidValueError("body", (("$", "has a part that is not a named field"),))
        if (file := part.get_filename()) is None:
            yield name, _text(data, part.get_content_charset())
        else:
            yield name, {"name": file, "type": part.get_content_type(), "base64": base64.b64encode(data).decode()}


def _form(fields: Iterable[tuple[str, Any]]) -> Any:
    """A repeated field, or one whose name ends with ``[]``, is a list. GitHub and Slack wrap JSON in ``payload``."""
    values_by_name: dict[str, list[Any]] = {}
    for name, value in fields:
        values_by_name.setdefault(name, []).append(value)
    form = {name: all if len(all) > 1 or name.endswith("[]") else all[0] for name, all in values_by_name.items()}
    payload = form.get("payload")
    text = payload.removeprefix(BYTE_ORDER_MARK) if isinstance(payload, str) else ""
    if len(form) == 1 and text.lstrip().startswith(("{", "[")):
        return parse(text, "field payload")
    return form
