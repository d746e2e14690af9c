"""Implements `Execution.attend`, which passes each open request of a run to a function of the user's program.

That function, `ask`, typically prompts a person and sends the answer. The requests include those of the child runs that
the run waits for. A request gets a new *revision* when it is asked again, for example after an invalid answer.
"""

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
class RequestAttendant:
    """Calls `ask` once for each revision of each open request, one at a time. The entry point is `run_until`.

    Args:
        engine: the engine of the run.
        ask: the user's function.
        updates: receives each update of the run. It serves only as a wakeup; the state is read from `latest`.
        latest: returns the newest update of the run.
        on_answer: called with the update that follows an answer to a request of the run itself, not of a child.
    """

    engine: Engine
    ask: Ask
    updates: asyncio.Queue[Update]
    latest: Callable[[], Update]
    on_answer: Callable[[Update], None]
    _asked: set[tuple[str, int]] = field(default_factory=set, init=False)
    """The id and revision of each request that has been passed to `ask`."""

    async def run_until(self, wait_for_end: Callable[[], Coroutine[Any, Any, RunStatus]]) -> RunStatus:
        """Pass requests to `ask` until `wait_for_end` returns the final status of the run, and return that status."""
        end_task = start_task(wait_for_end())
        try:
            while not end_task.done():
                request = await self._next_unasked_request()
                if request is None:
                    await self._wait_for_update(end_task)
                else:
                    self._asked.add(_id_and_revision(request))
                    await self._ask_while_open(request, end_task)
            return await end_task
        finally:
            await cancel_all(end_task)

    async def _next_unasked_request(self) -> Request | None:
        """Return the oldest open request whose current revision has not been passed to `ask`, if there is one."""
        for request in await self._open_requests():
            if _id_and_revision(request) not in self._asked:
                return request
        return None

    async def _is_open(self, request: Request) -> bool:
        """Return whether a request is still open in the same revision."""
        return _id_and_revision(request) in map(_id_and_revision, await self._open_requests())

    async def _open_requests(self) -> list[Request]:
        """Return the open requests, each bound to a `Responder` for its own run so that `ask` can answer it."""
        update = self.latest()
        own_responder = Responder(self.engine, update.run_id, self.on_answer)
        return [
            (own_responder if request.run_id == update.run_id else Responder(self.engine, request.run_id)).bind(request)
            for request in await open_requests(self.engine, update)
        ]

    async def _wait_for_update(self, *tasks: asyncio.Task[Any]) -> None:
        """Wait until the run changes or one of the tasks ends."""
        next_update = start_task(self.updates.get())
        try:
            await asyncio.wait((next_update, *tasks), return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_all(next_update)
        # Discard the other queued updates: the caller reads the newest state anyway.
        while not self.updates.empty():
            self.updates.get_nowait()

    async def _ask_while_open(self, request: Request, end_task: asyncio.Task[RunStatus]) -> None:
        """Call `ask` for one request, and cancel the call if the request is withdrawn.

        A request is *withdrawn* if it closes or gets a new revision without an answer from `ask`: another person has
        answered, it has expired, or the run has ended.
        """
        # `Responder` in `responder.py` finds this through `current_prompt`, and sets `is_answered` when `ask` answers.
        prompt = Prompt()
        is_withdrawn = False
        ask_task = start_task(self._call_ask(request, prompt))
        try:
            while not ask_task.done() and not is_withdrawn:
                # A task that has ended would end every wait at once.
                unfinished_tasks = {ask_task} if end_task.done() else {ask_task, end_task}
                await self._wait_for_update(*unfinished_tasks)
                is_open = not end_task.done() and await self._is_open(request)
                # If `ask` has closed the request with its own answer, let it finish.
                is_withdrawn = not is_open and not prompt.is_answered
        finally:
            await cancel_all(ask_task)
        # Raise what `ask` has raised, except for the cancellation above.
        if not is_withdrawn or not ask_task.cancelled():
            ask_task.result()

    async def _call_ask(self, request: Request, prompt: Prompt) -> None:
        """Call `ask`. This runs in its own task, so `current_prompt` is set only for this call."""
        current_prompt.set(prompt)
        try:
            await self.ask(request)
        except (RequestClosedError, StaleRequestError) as error:
            if error.request_id != request.id:
                raise
            # Another person answered first, and the update had not arrived yet.


async def open_requests(engine: Engine, update: Update) -> list[Request]:
    """Return the open requests of a run and of the child runs that it waits for, oldest first."""
    # These are the run's own requests. In its snapshot (`read`), a wait with a run id and a request id stands for the
    # request of a child run. A wait for a message is not put to `ask`.
    requests = update.requests()
    for wait in update.read().waiting_on:
        if wait.run_id is not None and wait.request_id is not None and wait.kind != "message":
            try:
                request = await engine.find_request(wait.request_id)
            except RequestNotFoundError:
                continue  # deleted meanwhile
            if request.status == "open":
                requests.append(request)
    return sorted(requests, key=lambda request: request.opened_at)


def _id_and_revision(request: Request) -> tuple[str, int]:
    return request.id, request.revision
