"""The wire formats of OpenAI's Responses and Chat Completions and of Anthropic's Messages."""

import json
import re
from collections.abc import Iterator
from itertools import groupby
from typing import Any, Protocol

from tests.agents.suite.scripts import Call, Prompt, Raw

Json = dict[str, Any]
Parts = list[str | Call | Raw]
INPUT_TOKENS, OUTPUT_TOKENS = 10, 5
"""What each answer costs."""
_CREATED = 1_700_000_000


class Api(Protocol):
    def prompt(self, body: Json) -> Prompt:
        """What a request asks."""

    def response(self, model: str, parts: Parts, id: str) -> Json:
        """The body of an answer."""

    def events(self, response: Json) -> Iterator[Json]:
        """The same answer as a stream."""


def _text(content: Any) -> str:
    if isinstance(content, list):
        return "".join(block.get("text", f"[{block.get('type')}]") for block in content)
    return content or ""


def _said_by(messages: list[Json], *roles: str) -> list[str]:
    return [_text(one.get("content")) for one in messages if one.get("role") in roles]


def _words(text: str) -> list[str]:
    return re.findall(r"\S+\s*|\s+", text)


class Responses:
    def prompt(self, body: Json) -> Prompt:
        given = body.get("input", [])
        items = [{"role": "user", "content": given}] if isinstance(given, str) else given
        system = [body.get("instructions"), *_said_by(items, "system", "developer")]
        outputs = [one.get("output") for one in items if one.get("type", "").endswith("_output")]
        results = [json.dumps(one) if isinstance(one, dict) else _text(one) for one in outputs]
        tools = [one.get("name", one["type"]) for one in body.get("tools") or []]
        turn = sum(is_answer for is_answer, _ in groupby(items, self._is_answer))
        users = _said_by(items, "user")
        return Prompt(body.get("model", ""), "\n".join(filter(None, system)), users, results, tools, turn, body)

    def _is_answer(self, item: Json) -> bool:
        return item.get("role") == "assistant" or item.get("type", "").endswith(("_call", "_request", "reasoning"))

    def response(self, model: str, parts: Parts, id: str) -> Json:
        usage = {
            "input_tokens": INPUT_TOKENS, "output_tokens": OUTPUT_TOKENS, "total_tokens": INPUT_TOKENS + OUTPUT_TOKENS,
            "input_tokens_details": {"cached_tokens": 0}, "output_tokens_details": {"reasoning_tokens": 0},
        }  # fmt: skip
        return {
            "id": f"resp_{id}", "object": "response", "created_at": _CREATED, "status": "completed", "model": model,
            "output": [self._item(part, f"{id}_{index}") for index, part in enumerate(parts)], "usage": usage,
            "parallel_tool_calls": True, "tool_choice": "auto", "tools": [],
        }  # fmt: skip

    def _item(self, part: str | Call | Raw, id: str) -> Json:
        if isinstance(part, Raw):
            return part.data
        if isinstance(part, Call):
            called = {"call_id": part.id or f"call_{id}", "name": part.name, "arguments": part.arguments}
            return {"type": "function_call", "id": f"fc_{id}", "status": "completed", **called}
        content = [{"type": "output_text", "text": part, "annotations": []}]
        return {"type": "message", "id": f"msg_{id}", "role": "assistant", "status": "completed", "content": content}

    def events(self, response: Json) -> Iterator[Json]:
        for number, (kind, fields) in enumerate(self._events(response)):
            yield {"type": f"response.{kind}", "sequence_number": number, **fields}

    def _events(self, response: Json) -> Iterator[tuple[str, Json]]:
        yield "created", {"response": {**response, "status": "in_progress", "output": [], "usage": None}}
        for index, item in enumerate(response["output"]):
            at = {"output_index": index, "item_id": item.get("id")}
            empty = {"message": {"content": []}, "function_call": {"arguments": ""}}.get(item["type"], {})
            yield "output_item.added", {"output_index": index, "item": {**item, **empty}}
            if item["type"] == "function_call":
                yield "function_call_arguments.delta", {**at, "delta": item["arguments"]}
                yield "function_call_arguments.done", {**at, "name": item["name"], "arguments": item["arguments"]}
            for number, part in enumerate(item["content"] if item["type"] == "message" else ()):
                within = {**at, "content_index": number}
                yield "content_part.added", {**within, "part": {**part, "text": ""}}
                for word in _words(part.get("text", "")):
                    yield "output_text.delta", {**within, "delta": word, "logprobs": []}
                yield "output_text.done", {**within, "text": part.get("text", ""), "logprobs": []}
                yield "content_part.done", {**within, "part": part}
            yield "output_item.done", {"output_index": index, "item": item}
        yield "completed", {"response": response}


class ChatCompletions:
    def prompt(self, body: Json) -> Prompt:
        messages = body["messages"]
        system = "\n".join(_said_by(messages, "system", "developer"))
        tools = [one["function"]["name"] for one in body.get("tools") or []]
        turn = len(_said_by(messages, "assistant"))
        return Prompt(body["model"], system, _said_by(messages, "user"), _said_by(messages, "tool"), tools, turn, body)

    def response(self, model: str, parts: Parts, id: str) -> Json:
        message: Json = {"role": "assistant", "content": "".join(one for one in parts if isinstance(one, str)) or None}
        for index, part in enumerate(parts):
            if isinstance(part, Call):
                function = {"name": part.name, "arguments": part.arguments}
                called = {"id": part.id or f"call_{id}_{index}", "type": "function", "function": function}
                message.setdefault("tool_calls", []).append(called)
            elif isinstance(part, Raw):
                message |= part.data
        choice = {"index": 0, "message": message, "finish_reason": "tool_calls" if "tool_calls" in message else "stop"}
        usage = {"prompt_tokens": INPUT_TOKENS, "completion_tokens": OUTPUT_TOKENS}
        return {
            "id": f"chatcmpl-{id}", "object": "chat.completion", "created": _CREATED, "model": model,
            "choices": [choice], "usage": {**usage, "total_tokens": INPUT_TOKENS + OUTPUT_TOKENS},
        }  # fmt: skip

    def events(self, response: Json) -> Iterator[Json]:
        (choice,) = response["choices"]
        message, chunk = choice["message"], {**response, "object": "chat.completion.chunk", "usage": None}
        deltas = [
            {name: value for name, value in message.items() if name not in ("content", "tool_calls")},
            *({"content": word} for word in _words(message["content"] or "")),
            *({"tool_calls": [{"index": index, **one}]} for index, one in enumerate(message.get("tool_calls", ()))),
        ]
        for delta in deltas:
            yield {**chunk, "choices": [{"index": 0, "delta": delta, "finish_reason": None}]}
        yield {**chunk, "choices": [{"index": 0, "delta": {}, "finish_reason": choice["finish_reason"]}]}
        yield {**chunk, "choices": [], "usage": response["usage"]}


class Messages:
    def prompt(self, body: Json) -> Prompt:
        contents = [one["content"] for one in body["messages"] if one["role"] == "user"]
        blocks = [
            block
            for content in contents
            for block in ([{"type": "text", "text": content}] if isinstance(content, str) else content)
        ]
        users = [block["text"] for block in blocks if block["type"] == "text"]
        results = [_text(block.get("content")) for block in blocks if block["type"] == "tool_result"]
        tools = [one["name"] for one in body.get("tools") or []]
        turn = sum(one["role"] == "assistant" for one in body["messages"])
        return Prompt(body["model"], _text(body.get("system")), users, results, tools, turn, body)

    def response(self, model: str, parts: Parts, id: str) -> Json:
        blocks = [self._block(part, f"{id}_{index}") for index, part in enumerate(parts)]
        return {
            "id": f"msg_{id}", "type": "message", "role": "assistant", "model": model, "content": blocks,
            "stop_reason": "tool_use" if any(block["type"] == "tool_use" for block in blocks) else "end_turn",
            "stop_sequence": None, "usage": {"input_tokens": INPUT_TOKENS, "output_tokens": OUTPUT_TOKENS},
        }  # fmt: skip

    def _block(self, part: str | Call | Raw, id: str) -> Json:
        if isinstance(part, Call):
            given = json.loads(part.arguments)  # this API cannot carry broken arguments
            return {"type": "tool_use", "id": part.id or f"toolu_{id}", "name": part.name, "input": given}
        return part.data if isinstance(part, Raw) else {"type": "text", "text": part}

    def events(self, response: Json) -> Iterator[Json]:
        usage = {"input_tokens": INPUT_TOKENS, "output_tokens": 0}
        yield {"type": "message_start", "message": {**response, "content": [], "stop_reason": None, "usage": usage}}
        for index, block in enumerate(response["content"]):
            empty, deltas = block, []
            if block["type"] == "text":
                empty = {**block, "text": ""}
                deltas = [{"type": "text_delta", "text": word} for word in _words(block["text"])]
            elif block["type"] == "tool_use":
                empty = {**block, "input": {}}
                deltas = [{"type": "input_json_delta", "partial_json": json.dumps(block["input"])}]
            yield {"type": "content_block_start", "index": index, "content_block": empty}
            for delta in deltas:
                yield {"type": "content_block_delta", "index": index, "delta": delta}
            yield {"type": "content_block_stop", "index": index}
        stop = {"stop_reason": response["stop_reason"], "stop_sequence": None}
        yield {"type": "message_delta", "delta": stop, "usage": {"output_tokens": OUTPUT_TOKENS}}
        yield {"type": "message_stop"}


API_BY_PATH: dict[str, Api] = {
    "/v1/responses": Responses(),
    "/v1/chat/completions": ChatCompletions(),
    "/v1/messages": Messages(),
}
