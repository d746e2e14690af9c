"""`GraphCodec` brings back what models, tools and nodes give."""

import json
import threading
from dataclasses import dataclass
from datetime import date
from decimal import Decimal

import pytest
from langchain_core.documents import Document
from langchain_core.messages import AIMessage, AIMessageChunk, HumanMessage, RemoveMessage, ToolMessage, message_to_dict
from langgraph.types import Command, Overwrite, Send
from pydantic import BaseModel

from osprotocol.agents._langgraph.values import GraphCodec
from osprotocol.errors import InvalidValueError

pytestmark = pytest.mark.agents


class Order(BaseModel):
    due: date


@dataclass
class Line:
    price: Decimal


class Note(HumanMessage):
    author: str


VALUES = [
    {"due": date(2030, 1, 2), "tags": {"a"}, "raw": b"\xff", "far": float("inf")},
    {1: Line(Decimal("1.10")), (2, 3): Order(due=date(2030, 1, 2))},
    {"langchain": "message", "$type": "float"},
    [Document("text", metadata={"at": date(2030, 1, 2)}), RemoveMessage("m1"), Note("hi", author="ann")],
    ToolMessage("found", tool_call_id="c0", artifact=[Order(due=date(2030, 1, 2)), (1, 2)]),
    AIMessage("", additional_kwargs={"parsed": Order(due=date(2030, 1, 2))}),
    AIMessageChunk("", tool_call_chunks=[{"name": "pay", "args": '{"to', "id": "c0", "index": 0}]),
    Command(update={"lines": Overwrite([Line(Decimal(2))])}, goto=[Send("pay", {"due": date.min}, timeout=5)]),
]


@pytest.mark.parametrize("value", VALUES, ids=range(len(VALUES)))
def test_a_value_comes_back_with_its_types(value):
    back = GraphCodec().load(json.loads(json.dumps(GraphCodec().dump(value), allow_nan=False)))
    assert back == value
    assert repr(back) == repr(value)


def test_a_message_has_the_form_that_releases_stored():
    message = ToolMessage("found", tool_call_id="c0", artifact={"langchain": "dict"})
    assert GraphCodec().dump(message) == {"langchain": "message", **message_to_dict(message)}


def test_a_part_that_cannot_be_stored_is_named():
    with pytest.raises(InvalidValueError, match=r"\$\.update\.guard.*lock cannot be stored"):
        GraphCodec().dump(Command(update={"guard": threading.Lock()}))
