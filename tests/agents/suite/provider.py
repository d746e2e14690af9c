"""A provider of models on loopback, for the real clients of OpenAI and Anthropic."""

import hashlib
import json
import threading
import traceback
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Self

from tests.agents.suite.apis import API_BY_PATH, INPUT_TOKENS, Api
from tests.agents.suite.scripts import Answer, Broken, Failure, Prompt, Script, in_turn

_NO_EXPORTS = {
    "OPENAI_AGENTS_DISABLE_TRACING": "1",
    "LANGSMITH_TRACING": "false",
    "LANGCHAIN_TRACING_V2": "false",
    "DISABLE_TELEMETRY": "1",
    "DISABLE_AUTOUPDATER": "1",
    "DISABLE_ERROR_REPORTING": "1",
    "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
}


class Provider:
    """Answers what a script says, while its ``with`` block runs.

    Attributes:
        prompts: what it was asked, oldest first.
    """

    def __init__(self, script: Script | None = None) -> None:
        self.script = script or in_turn()
        self.prompts: list[Prompt] = []

    def __enter__(self) -> Self:
        self._server = _Server(("127.0.0.1", 0), _Handler)
        self._server.provider = self
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.02,), daemon=True)
        self._thread.start()
        return self

    def __exit__(self, *raised: object) -> None:
        self._server.shutdown()
        self._server.server_close()
        self._thread.join()

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._server.server_port}"

    @property
    def environment(self) -> dict[str, str]:
        """Variables that point clients here, and turn off all that they would send elsewhere."""
        openai = {"OPENAI_BASE_URL": f"{self.url}/v1", "OPENAI_API_KEY": "none"}
        anthropic = {"ANTHROPIC_BASE_URL": self.url, "ANTHROPIC_API_URL": self.url, "ANTHROPIC_API_KEY": "none"}
        return openai | anthropic | _NO_EXPORTS | {"no_proxy": "127.0.0.1", "NO_PROXY": "127.0.0.1"}

    def normalize(self, body: str) -> str:
        """The body of a request as the script sees it."""
        return body

    def answer(self, prompt: Prompt, headers: Mapping[str, str]) -> Answer | None:
        """What to say. None closes the connection."""
        self.prompts.append(prompt)
        return self.script(prompt)


class _Server(ThreadingHTTPServer):
    request_queue_size = 128
    provider: Provider


class _Handler(BaseHTTPRequestHandler):
    """Closes each connection, so that no client carries one into a forked process."""

    server: _Server

    def handle(self) -> None:
        with suppress(ConnectionError):  # its process was killed
            super().handle()

    def do_GET(self) -> None:
        self._send("{}")

    def do_HEAD(self) -> None:
        self._send("")

    def do_POST(self) -> None:
        length = int(self.headers.get("Content-Length", 0))
        data, path = self.rfile.read(length), self.path.partition("?")[0]
        if not data or len(data) < length:
            return  # its process was killed
        if path.endswith(("/count_tokens", "/input_tokens")):
            self._send(json.dumps({"input_tokens": INPUT_TOKENS}))
        elif path not in API_BY_PATH:
            self._fail(Failure(404, message=f"The mock provider has no {path}."))
        else:
            try:
                self._answer(API_BY_PATH[path], json.loads(self.server.provider.normalize(data.decode())))
            except ConnectionError:
                raise
            except Exception:  # noqa: BLE001 - a mistake in a script shows in the client's error
                self._fail(Failure(400, message=traceback.format_exc()))

    def _answer(self, api: Api, body: dict[str, Any]) -> None:
        prompt = api.prompt(body)
        answer = self.server.provider.answer(prompt, {name.lower(): value for name, value in self.headers.items()})
        if answer is None:
            return
        if isinstance(answer, Broken):
            if body.get("stream"):
                begun = [*api.events(api.response(prompt.model, [answer.text], "broken"))][:-2]
                error = {"error": {"message": "overloaded", "type": "server_error", "code": "server_error"}}
                self._send("".join(f"data: {json.dumps(one)}\n\n" for one in (*begun, error)), "text/event-stream")
                return
            answer = Failure(500, {"x-should-retry": "false"})
        if isinstance(answer, Failure):
            self._fail(answer)
            return
        given = answer if isinstance(answer, list) else [answer]
        parts = [json.dumps(part) if isinstance(part, dict) else part for part in given]
        id = hashlib.sha256(repr(replace(prompt, body={})).encode()).hexdigest()[:12]
        response = api.response(prompt.model, parts, id)
        if not body.get("stream"):
            self._send(json.dumps(response))
            return
        events = [
            (f"event: {event['type']}\n" if "type" in event else "") + f"data: {json.dumps(event)}\n\n"
            for event in api.events(response)
        ]
        self._send("".join(events) + ("data: [DONE]\n\n" if "choices" in response else ""), "text/event-stream")

    def _fail(self, failure: Failure) -> None:
        error = {"type": "error", "error": {"type": "api_error", "message": failure.message}}
        self._send(json.dumps(error), status=failure.status, headers=failure.headers)

    def _send(
        self, text: str, kind: str = "application/json", status: int = 200, headers: Mapping[str, str] | None = None
    ) -> None:
        data = text.encode()
        self.send_response(status)
        for name, value in {"Content-Type": kind, "Content-Length": str(len(data)), **(headers or {})}.items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, format: str, *args: Any) -> None:
        """Nothing on the terminal."""
