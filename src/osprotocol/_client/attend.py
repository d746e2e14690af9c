"""`attend`: a run's questions, put to a function of the program as they come."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from osprotocol._client.responder import Asked, Responder, being_asked
from osprotocol._tasks import cancel_all
from osprotocol.errors import RequestClosedError, RequestNotFoundError, StaleRequestError
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunStatus

if TYPE_CHECKING:
    from osprotocol.engine import Engine, Update
    from osprotocol.execution import Execution

Ask = Callable[[Request], Awaitable[object]]


class Attending:
    """Asks one question after the other until the run is final, each once. See `Execution.attend`."""

    def __init__(self, execution: Execution[Any], ask: Ask, updates: asyncio.Queue[Update]) -> None:
        self._execution = execution
        self._engine = execution._engine
        self._ask = ask
        self._updates = updates
        self._asked: set[tuple[str, int]] = set()

    async def to_end(self) -> RunStatus:
        """Ask until the run is final; gives the status then."""
        ended = asyncio.create_task(self._execution.wait())
        try:
            while not ended.done():
                request = next((one for one in await self._open() if _version(one) not in self._asked), None)
                if request is None:
                    await self._news(ended)
                else:
                    self._asked.add(_version(request))
                    await self._put(request, ended)
            return await ended
        finally:
            await cancel_all(ended)

    async def _open(self) -> list[Request]:
        execution = self._execution
        found = await open_requests(self._engine, execution._update)
        return [
            (execution._responder if one.run_id == execution.id else Responder(self._engine, one.run_id)).bind(one)
            for one in found
        ]

    async def _news(self, *tasks: asyncio.Task[Any]) -> None:
        """Wait until something happened to the run, or a task has ended."""
        update = asyncio.create_task(self._updates.get())
        try:
            await asyncio.wait((update, *tasks), return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_all(update)
        while not self._updates.empty():
            self._updates.get_nowait()

    async def _put(self, request: Request, ended: asyncio.Task[RunStatus]) -> None:
        """Ask one question; it is withdrawn when somebody else answers it, or its time is over."""
        asked, withdrawn = Asked(), False
        asking = asyncio.create_task(self._call(request, asked))
        try:
            while not asking.done() and not withdrawn:
                await self._news(*({asking} if ended.done() else {asking, ended}))
                is_open = not ended.done() and _version(request) in map(_version, await self._open())
                withdrawn = not is_open and not asked.is_answered
        finally:
            await cancel_all(asking)
        if not withdrawn or not asking.cancelled():
            asking.result()

    async def _call(self, request: Request, asked: Asked) -> None:
        being_asked.set(asked)
        try:
            await self._ask(request)
        except (RequestClosedError, StaleRequestError) as error:
            if error.request_id != request.id:
                raise
            # Somebody else was quicker, by less than it takes to hear of it.


async def open_requests(engine: Engine, update: Update) -> list[Request]:
    """What people are asked by a run, and by its children that it waits for, oldest first."""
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
