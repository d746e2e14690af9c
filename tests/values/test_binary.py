"""Bytes in types: an image is a value like any other."""

from typing import Annotated, Any, Literal

import pytest
from pydantic import BaseModel, ConfigDict, Field

from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.untyped import dump_untyped
from osprotocol.errors import InvalidValueError

IMAGE = b"\x89PNG\r\n\x1a\n" + bytes(range(256))


class Photo(BaseModel):
    data: bytes


class Encoded(BaseModel):
    model_config = ConfigDict(ser_json_bytes="base64", val_json_bytes="base64")
    data: bytes


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (bytes, IMAGE),
        (bytes, b""),
        (bytes, b"data:;base64,AAAA"),
        (list[bytes], [IMAGE, b"text"]),
        (dict[str, bytes | None], {"a": IMAGE, "b": None}),
        (tuple[bytes, Literal["x"]], (IMAGE, "x")),
        (Annotated[bytes, Field(max_length=9_000)], IMAGE),
        (Encoded, Encoded(data=IMAGE)),
    ],
    ids=["image", "nothing", "what looks encoded", "list", "optional", "tuple", "annotated", "model that says how"],
)
def test_any_bytes_come_back(kind: Any, value: Any) -> None:
    """From JSON, which has only text."""
    codec = Codec[Any](kind, "value")
    data, back = codec.dump(value)
    assert back == value
    assert codec.load(data) == value


def test_bytes_that_are_text_stay_text() -> None:
    """As journals of earlier versions have them, and as people type them."""
    codec = Codec[bytes](bytes, "value")
    assert codec.dump("Tōkyō".encode())[0] == '"Tōkyō"'.encode()
    assert codec.dump(b"\xff")[0] == b'"data:;base64,/w=="'


def test_a_model_has_to_say_how_its_bytes_are_encoded() -> None:
    """Its fields are its own; the error says which field, and what to write."""
    with pytest.raises(InvalidValueError, match=r"\$\.data: contains bytes that are not text; set ser_json_bytes"):
        Codec[Photo](Photo, "value").dump(Photo(data=IMAGE))


def test_people_can_be_shown_bytes_of_a_model_that_says_how_they_are_encoded() -> None:
    """Other bytes are an error that says where they are."""
    assert dump_untyped([Encoded(data=b"\xff")], "payload", "shown") == '[{"data":"_w=="}]'
    with pytest.raises(InvalidValueError, match=r"\$\[1\]: contains bytes that are not text"):
        dump_untyped([Encoded(data=b"\xff"), b"\xff"], "payload", "shown")
