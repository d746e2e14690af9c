"""The people who keep a world moving: they start runs, answer what runs wait for, and end every hold at last."""

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, TypeVar

from osprotocol import Execution
from osprotocol.errors import CallError, EngineError, InvalidTransitionError, RunError
from tests.lab.sim.crossings import rules
from tests.lab.sim.crossings.ledger import Ledger
from tests.lab.sim.crossings.options import Draw
from tests.lab.sim.crossings.release import Code
from tests.lab.sim.crossings.runs import Asked, Run
from tests.lab.sim.crossings.uses import SHIP
from tests.lab.sim.node import Node

T = TypeVar("T")
SLOW_WORK = "event.slow_work"
"""Nobody answers a rollback that waits for running work."""


class Office:
    """A process from which people act. They look into the ledger to aim, and act through the public API."""

    def __init__(self, ledger: Ledger, draw: Draw, code: Code, node: Node) -> None:
        self.ledger, self.draw, self.code, self.node = ledger, draw, code, node
        self.world, self.chance, self.client = ledger.world, draw.chance, node.client
        self._answering: dict[Asked, asyncio.Task[None]] = {}

    async def nap(self, least_ms: float, most_ms: float) -> None:
        await asyncio.sleep(self.chance.uniform(least_ms, most_ms) / 1_000)

    async def find(self, candidates: Callable[[], Iterable[T]]) -> T:
        """Wait until there are candidates, and choose one."""
        while not (found := list(candidates())):  # noqa: ASYNC110 - people look now and then
            await asyncio.sleep(0.05)
        return self.chance.choice(found)

    async def handle(self, run: Run) -> Execution[Any]:
        """Return the handle of a run in order to act on it."""
        self.ledger.touched.add(run.family)
        return await self.client.get(run.id)

    @property
    def starter(self) -> dict[str, Any]:
        """The options that name who starts a run, in a world where a request with `four_eyes` may need that."""
        return {"by": "sam"} if any(feature.endswith(".four_eyes") for feature in self.draw.features) else {}

    async def start(self, name: str, work: Any, options: dict[str, Any], features: list[str]) -> Run:
        """Start a run of a workflow or task."""
        given = self.starter | options
        self.code.tenant = self.chance.choice("aab")
        execution = await self.client.start(
            self.client.workflow(name).with_options(given.pop("options", None), **given), work
        )
        run = self.ledger.books.runs[execution.id]
        if run.inputs[0].get("work") == work:  # otherwise it has joined another run
            self.ledger.note(run.id, "client.start", *features, *(["hook.on_start"] if "tenant" in run.labels else []))
        return run

    # ------------------------------------------------------------------ answering

    async def attend(self) -> None:
        """Answer everything, each after a while, and ask why runs wait."""
        asked_why: set[Run] = set()
        while True:
            await asyncio.sleep(0.04)
            for run in self.ledger.unfinished():
                for asked in run.open_requests:
                    if asked not in self._answering or self._answering[asked].done():
                        self._answering[asked] = self.spawn(self._answer_later(asked))
                if run not in asked_why and rules.blockers(self.ledger, run):
                    asked_why.add(run)
                    self.spawn(self._ask_why(run))

    def spawn(self, doing: Any) -> asyncio.Task[None]:
        """Do something that may be rejected or meet a failing disk. Any other error is a problem."""

        def check(task: asyncio.Task[None]) -> None:
            error = None if task.cancelled() else task.exception()
            if error is not None and not isinstance(error, EngineError | RunError):
                self.world.wrong(f"{doing.__qualname__} raised {error!r}")

        task = self.node.run(doing)
        task.add_done_callback(check)
        return task

    async def _ask_why(self, run: Run) -> None:
        before = rules.blockers(self.ledger, run)
        snapshot = (await self.client.get(run.id)).snapshot
        waits = any(wait.kind == "place" for wait in snapshot.waiting_on)
        if waits and before and before == rules.blockers(self.ledger, run):
            self.world.mark("a run waited behind a held one")
            if snapshot.stuck is None:
                self.world.wrong(f"{run} waits behind the held {before[0][0]}, and is not told why")

    async def _answer_later(self, asked: Asked) -> None:
        if not self.world.is_calm:
            is_slow = asked.is_gate or asked.kind == "attention" or asked.id in self.ledger.lost_requests
            await (self.nap(200, 700) if is_slow else self.nap(0, self.chance.choice((100, 100, 500))))
        is_about_running_work = asked.reason == "undo" and asked.payload["problem"] == "running"
        if asked.outcome is not None or (is_about_running_work and SLOW_WORK in self.draw.features):
            return
        try:
            feature = await self._answer(asked, await self.handle(asked.run))
        except InvalidTransitionError as error:
            if asked in asked.run.open_requests:
                self.world.wrong(f"the open request {asked.id} of {asked.run} cannot be answered: {error}")
        else:
            self.ledger.note(asked.run.id, feature)

    async def _answer(self, asked: Asked, execution: Execution[Any]) -> str:
        if asked.kind == "message":
            return await self._send(asked, execution)
        request = next((one for one in execution.requests if one.id == asked.id), None)
        if request is None:
            raise InvalidTransitionError(asked.run.id, "answer", execution.status.value, "its handle lacks the request")
        is_doubtful = asked.id in self.ledger.lost_requests and asked.kind != "attention" and request.revision == 1
        if is_doubtful and "backup" not in (request.message or ""):
            self.world.wrong(f"request {asked.id} was open at the backup, and has no warning after the restore")
        people = ("ann", "bob", *(one.to for one in request.delegations))
        if self.world.is_calm and request.delegations and request.responses:
            people += ("cleo",)  # a person and their delegate have only one vote
        voted = {one.by for one in request.responses}
        by = self.chance.choice([one for one in people if one not in voted] or ["cleo"])
        if asked.prompt.startswith(SHIP) and self.chance.random() < 0.7:
            await execution.reject("no", request_id=asked.id, by=by)
            return "run.reject"
        # Only the old release could continue an interrupted step whose argument has changed, or after its bug's error.
        needs_old_code = "greeting_ms" in str(asked.run.inputs[-1]) or asked.run.sagas.must_fail
        if asked.reason == "mismatch" and "accept" not in asked.prompt and needs_old_code:
            self.ledger.forced.add(asked.run.id)
            await execution.cancel("its code is gone", by=by, graceful=False)
            return "run.cancel.graceful"
        if asked.kind == "approval":
            edits = request.schema_ is not None and request.revision == 1 and self.chance.random() < 0.3
            value = {"amount": 2} if edits else None
            await execution.approve(value=value, request_id=asked.id, by=by, seen=request.seen)
            return "run.approve"
        answer: Any = 1_000
        if asked.kind == "attention":
            answer = "accept" if asked.reason in ("mismatch", "uncertain") and "accept" in asked.prompt else "retry"
        if asked.reason == "undo" and self.chance.random() < 0.25:
            answer = "skip"
        await execution.respond(answer, request_id=asked.id, by=by)
        return "run.respond"

    async def _send(self, asked: Asked, execution: Execution[Any]) -> str:
        if asked.prompt == "news":
            self.ledger.touched.update(run.family for run in self.ledger.unfinished() if "news" in _prompts(run))
            await self.client.send("news", f"shipped {asked.id}", key="order", by="eve")
            return "client.send"
        if asked.prompt == "note":
            await execution.send("note", f"hello {asked.id}", by="eve")
            return "run.send"
        value = f"call {self.world.new_number()}"
        for is_repeated in (False, True):
            try:
                chapter = await execution.call("add", value, id=value, timeout=2)
            except CallError as error:
                if value in self.ledger.read_calls and not error.was_read:
                    self.world.wrong(f"{asked.run} has read {value}, and its caller was told that it has not")
                if error.outcome == "ended" and error.was_read and not asked.run.is_final:
                    self.world.mark("a chapter ended a call that it had read")
                    continue
            else:
                self.ledger.books.replies.append((asked.run, chapter, value))
                if is_repeated:
                    self.world.wrong(f"{value} to {asked.run} had ended, and was answered when it was repeated")
            break
        return "run.call"

    # ------------------------------------------------------------------ mending

    async def interrupt(self, execution: Execution[Any], how: str, *, longest_pause_ms: float) -> None:
        """Cancel a run, force it to end, or pause it for a while."""
        if how == "cancel":
            await execution.cancel("enough", by="olaf")
        elif how == "force":
            self.ledger.forced.add(execution.id)
            await execution.cancel("enough", by="olaf", graceful=False)
        else:
            await execution.pause("wait", by="olaf")
            await self.nap(10, longest_pause_ms)
            await execution.resume(by="olaf")

    async def set_paused(self, kind: str, name: str, *, paused: bool) -> None:
        """Pause or resume a queue or workflow."""
        known = self.ledger.books.paused
        known[kind, name] = None
        await getattr(self.client, f"{'pause' if paused else 'resume'}_{kind}")(name, by="olaf")
        if paused:
            known[kind, name] = self.world.now_us
        else:
            del known[kind, name]

    async def resume_runs(self, paused_by: str) -> None:
        """Resume the runs that were paused by somebody whose name is like an SQL pattern."""
        for (run_id,) in self.world.rows("SELECT id FROM runs WHERE pause_by LIKE ? AND ended_at IS NULL", paused_by):
            with suppress(RunError):
                await (await self.handle(self.ledger.books.runs[run_id])).resume(by="olaf")

    async def bring_to_an_end(self) -> None:
        """Stop the schedules and end every pause that a person has made, until all runs are final."""
        for kind, name in list(self.ledger.books.paused):
            await self.set_paused(kind, name, paused=False)
        while True:
            if self.world.rows("SELECT 1 FROM schedules WHERE paused_at IS NULL"):
                for schedule in await self.client.schedules():
                    await schedule.pause(by="olaf")
            if not self.ledger.unfinished():
                return
            await self.resume_runs("olaf%")
            await asyncio.sleep(0.1)


def _prompts(run: Run) -> list[str]:
    return [asked.prompt for asked in run.open_requests]
