"""A contender's side of `suite.turns`: wait for a turn, perform the action that it names, and send back the samples."""

import asyncio
import json
import os
import signal
import socket
import time
from collections.abc import Awaitable, Callable, Iterator
from importlib import import_module
from importlib.metadata import version
from typing import Any, NoReturn

from workload.contender import UnsupportedError

CHANNEL_VARIABLE = "BENCH_CHANNEL"
TURN_S = 0.1

Samples = dict[str, list[float]]
"""What one turn measured, by figure."""


def serve(actions: list[Callable[..., Samples]], versions: dict[str, str]) -> NoReturn:
    """Report that this contender is ready, and take turns until its process is killed."""
    action_by_name = {action.__name__: action for action in actions}
    channel = _Channel()
    reply: dict[str, Any] = {"versions": versions}
    while True:
        name, *arguments = channel.hand_over(reply)
        reply = {"samples": action_by_name[name](*arguments)}


async def serve_async(actions: list[Callable[..., Awaitable[Samples]]], versions: dict[str, str]) -> NoReturn:
    """Like `serve`. The event loop keeps running between turns."""
    action_by_name = {action.__name__: action for action in actions}
    channel = _Channel()
    reply: dict[str, Any] = {"versions": versions}
    while True:
        name, *arguments = await asyncio.to_thread(channel.hand_over, reply)
        try:
            reply = {"samples": await action_by_name[name](*arguments)}
        except UnsupportedError as reason:
            reply = {"unsupported": str(reason)}


def during_turn(at_least: int = 1) -> Iterator[None]:
    """Repeat for the length of a turn, or longer if a slow contender needs it."""
    deadline = time.perf_counter() + TURN_S
    count = 0
    while count < at_least or time.perf_counter() < deadline:
        yield
        count += 1


async def elapsed_ms(operation: Awaitable[object]) -> float:
    began = time.perf_counter()
    await operation
    return (time.perf_counter() - began) * 1_000


def version_of(package: str) -> dict[str, str]:
    """Ours is that of the imported source, which may be a release's and not the installed one."""
    return {package: import_module(package).__version__ if package == "osprotocol" else version(package)}


class _Channel:
    def __init__(self) -> None:
        self._lines = socket.socket(fileno=int(os.environ[CHANNEL_VARIABLE])).makefile("rw")

    def hand_over(self, reply: dict[str, Any]) -> list[Any]:
        """End this turn, and return the request for the next."""
        print(json.dumps(reply), file=self._lines, flush=True)
        request = self._lines.readline()
        if not request:  # The benchmark was killed, so nobody else ends our workers.
            os.killpg(os.getpid(), signal.SIGKILL)
        return json.loads(request)
