"""The process that imports a framework once, and forks for each life of a program.

It reads one `Life` from each line of its input, and writes two lines for it: the id of its process, and its status.
"""

import asyncio
import gc
import json
import os
import signal
import sys
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from importlib import import_module
from importlib.util import find_spec
from itertools import count
from typing import Any

from osprotocol import Context, Execution, Request, workflow
from osprotocol.connect import connect_hooked
from osprotocol.errors import RunFailedError
from tests.agents.suite import programs
from tests.agents.suite.programs import GO_ON, ORIGIN_HEADER, Edit, Program, Question, Reject, Run, origin

_program_by_name: dict[str, Program] = {}


@dataclass(frozen=True)
class Life:
    """One process that runs a program.

    Attributes:
        folder: gets its notes. It works in ``work`` below it.
        database: of the workflow; None for the framework alone.
        dies_at: ``effect`` or ``wait``, and at which one, from 1.
        warms_up: it runs in the process that the others are forked from.
    """

    program: str
    folder: str
    database: str | None = None
    dies_at: tuple[str, int] | None = None
    warms_up: bool = False

    def live(self) -> None:
        os.chdir(f"{self.folder}/work")
        os.environ[programs.EFFECTS_VARIABLE] = f"{self.folder}/effects"
        programs.before_effect[:] = [self._mortal("effect")]
        asyncio.run(self._alone() if self.database is None else self._in_workflow())

    def _mortal(self, point: str) -> Callable[[], None]:
        numbers = count(1)

        def reach() -> None:
            if self.dies_at is not None and tuple(self.dies_at) == (point, next(numbers)):
                os.killpg(os.getpid(), signal.SIGKILL)

        return reach

    async def _alone(self) -> None:
        run = Run(_program_by_name[self.program], None)
        _note("output", repr(await run.program.function(run)))
        for tool in run.asked:
            _note("asked", tool)

    async def _in_workflow(self) -> None:
        async with connect_hooked(self.database, linger_ms=0, durability="off") as client:
            execution = await client.start(_flow.with_options(key="one"), self.program)
            await self._attend(execution)
            for line in await execution.read_logs(limit=1_000):
                if line.level == "warning":
                    _note("warning", line.message)
            try:
                await execution.result
            except RunFailedError as error:
                _note("error", "".join(traceback.format_exception(error)))

    async def _attend(self, execution: Execution[None]) -> None:
        """Answer one request each time that the run has left memory."""
        opened, reach_wait = set(), self._mortal("wait")
        async for event in execution.events():
            if event.type == "request.opened":
                opened.add(event.data["requestId"])
            elif event.type == "run.mismatched":
                raise AssertionError(f"the replay differs: {event.data}")
            # A run also leaves memory when it asks about an interrupted step.
            if event.type == "run.parked" or (event.type, event.name) == ("request.opened", "attention"):
                waiting = [one for one in (await execution.refresh()).requests if one.id in opened]
                if waiting:
                    reach_wait()
                    await self._answer(waiting[0])

    async def _answer(self, request: Request) -> None:
        question = Question(request.kind, request.prompt, request.payload)
        answer = True if request.prompt == GO_ON else _program_by_name[self.program].answer(question)
        if request.kind != "approval":
            await request.respond(answer, by="ann")
        elif isinstance(answer, Reject):
            await request.reject(answer.reason, by="ann")
        elif isinstance(answer, Edit):
            await request.approve(value={**request.payload, "arguments": answer.arguments}, by="ann")
        else:
            assert answer is True, f"{answer!r} is no answer to an approval"
            await request.approve(by="ann")
        _note("wait", request.kind)
        if question.tool is not None:
            _note("asked", question.tool)


@workflow(name="suite")
async def _flow(ctx: Context, name: str) -> None:
    run = Run(_program_by_name[name], ctx)
    _note("output", repr(await run.program.function(run)))
    await run.wait()


def _note(kind: str, text: str) -> None:
    folder = os.path.dirname(os.environ[programs.EFFECTS_VARIABLE])
    with open(f"{folder}/notes", "a", encoding="utf-8") as file:
        file.write(json.dumps([kind, text]) + "\n")


def _name_origins(client: Any) -> None:
    """Let each request tell which step sends it: one that was under way at a kill may send it again."""
    build = client.build_request

    def build_request(*args: Any, **kwargs: Any) -> Any:
        request = build(*args, **kwargs)
        request.headers[ORIGIN_HEADER] = origin().strip()
        return request

    client.build_request = build_request


def _status_of(life: Life) -> int:
    try:
        life.live()
    except BaseException:  # noqa: BLE001 - the test shows it
        _note("crash", traceback.format_exc())
        return 1
    return 0


def _serve(module: str) -> None:
    orders, replies = os.fdopen(os.dup(0)), os.fdopen(os.dup(1), "w", buffering=1)
    os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
    os.dup2(2, 1)  # what programs print is no reply
    _program_by_name.update({str(program): program for program in import_module(module).suite.programs})
    for library in map(import_module, filter(find_spec, ("httpx", "httpx2"))):
        _name_origins(library.Client)
        _name_origins(library.AsyncClient)
    for line in orders:
        life = Life(**json.loads(line))
        if life.warms_up:
            replies.write(f"{os.getpid()}\n")
            replies.write(f"{_status_of(life)}\n")
            gc.collect()
            gc.freeze()
        elif child := os.fork():
            replies.write(f"{os.waitpid(child, 0)[1]}\n")
        else:
            os.setsid()  # a kill also ends the processes that it starts
            replies.write(f"{os.getpid()}\n")
            os._exit(_status_of(life))


if __name__ == "__main__":
    _serve(sys.argv[1])
