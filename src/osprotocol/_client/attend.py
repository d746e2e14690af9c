"""`Execution.attend`: passes each open request of a run to a function of the program."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from osprotocol._client.responder import Prompt, Responder, current_prompt
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol.errors import RequestClosedError, RequestNotFoundError, StaleRequestError
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus

if TYPE_CHECKING:
    from osprotocol.engine import Engine, Update

Ask = Callable[[Request], Awaitable[object]]


@dataclass(eq=False, repr=False)
class Attending:
    """Calls `ask` once for each revision of each open request, one at a time. See `Execution.attend`.

    Args:
        engine: has the run.
        ask: the program's function.
        updates: receives each update of the run.
        latest: returns the newest update of the run.
        on_answer: called with the update that follows an answer to a request of the run itself, not of a child.
    """

    engine: Engine
    ask: Ask
    updates: asyncio.Queue[Update]
    latest: Callable[[], Update]
    on_answer: Callable[[Update], None]
    _asked: set[tuple[str, int]] = field(default_factory=set, init=False)

    async def until(self, wait_for_end: Callable[[], Coroutine[Any, Any, RunStatus]]) -> RunStatus:
        """Ask until `wait_for_end` returns the final status of the run, and return that status."""
        ended = start_task(wait_for_end())
        try:
            while not ended.done():
                request = next((one for one in await self._open_requests() if _version(one) not in self._asked), None)
                if request is None:
                    await self._wait_for_update(ended)
                else:
                    self._asked.add(_version(request))
                    await self._ask_while_open(request, ended)
            return await ended
        finally:
            await cancel_all(ended)

    async def _open_requests(self) -> list[Request]:
        update = self.latest()
        own = Responder(self.engine, update.run_id, self.on_answer)
        return [
            (own if one.run_id == update.run_id else Responder(self.engine, one.run_id)).bind(one)
            for one in await open_requests(self.engine, update)
        ]

    async def _wait_for_update(self, *tasks: asyncio.Task[Any]) -> None:
        """Wait until the run changes or one of the tasks ends."""
        update = start_task(self.updates.get())
        try:
            await asyncio.wait((update, *tasks), return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_all(update)
        while not self.updates.empty():
            self.updates.get_nowait()

    async def _ask_while_open(self, request: Request, ended: asyncio.Task[RunStatus]) -> None:
        """Call `ask` for one request, and cancel the call if another person answers or the request expires."""
        prompt, is_withdrawn = Prompt(), False
        asking = start_task(self._call(request, prompt))
        try:
            while not asking.done() and not is_withdrawn:
                await self._wait_for_update(*({asking} if ended.done() else {asking, ended}))
                is_open = not ended.done() and _version(request) in map(_version, await self._open_requests())
                is_withdrawn = not is_open and not prompt.is_answered
        finally:
            await cancel_all(asking)
        if not is_withdrawn or not asking.cancelled():
            asking.result()

    async def _call(self, request: Request, prompt: Prompt) -> None:
        current_prompt.set(prompt)
        try:
            await self.ask(request)
        except (RequestClosedError, StaleRequestError) as error:
            if error.request_id != request.id:
                raise
            # Another person answered first, and the update had not arrived yet.


async def open_requests(engine: Engine, update: Update) -> list[Request]:
    """Return the open requests of a run and of the child runs that it waits for, oldest first."""
    found = update.requests()
    for wait in update.read().waiting_on:
        if wait.run_id is not None and wait.request_id is not None and wait.kind != "message":
            try:
                request = await engine.find_request(wait.request_id)
            except RequestNotFoundError:
                continue  # deleted meanwhile
            if request.status == "open":
                found.append(request)
    return sorted(found, key=lambda request: request.opened_at)


def _version(request: Request) -> tuple[str, int]:
    return request.id, request.revision
