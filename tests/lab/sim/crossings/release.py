"""The code of a world: steps, tasks and workflows with drawn options, in two releases that do not match."""

import asyncio
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Any

from osprotocol import (
    Approval,
    Context,
    CurrentStep,
    Workflow,
    around_step,
    current_step,
    on_start,
    step,
    task,
    workflow,
)
from osprotocol.errors import TerminalError
from tests.lab.sim.crossings.imports import SAVES, Importer, draw_long_steps
from tests.lab.sim.crossings.ledger import Ledger
from tests.lab.sim.crossings.limited_steps import OF_STEP, OF_TASK, PAUSE, draw_releases
from tests.lab.sim.crossings.operations import Chapter, Work
from tests.lab.sim.crossings.options import STEP_TIMEOUT_MS, Draw
from tests.lab.sim.crossings.rules import DECLINED, FIXED, OUTAGE, STOPPED, TASKS
from tests.lab.sim.crossings.uses import APPROVAL_USES, SIGNER
from tests.lab.sim.node import Node
from tests.lab.sim.step_limits import Call, Quota
from tests.lab.sim.threads import SteppedThread

ROOTS = ("sim.order", "sim.letter")
IN_STEPS: dict[str, Callable[[CurrentStep], None]] = {
    "current_step.spend": lambda current: current.spend(usd=0.6, tokens=60),
    "current_step.send": lambda current: current.send("word"),
    "current_step.log": lambda current: current.log("at work"),
    "current_step.report_progress": lambda current: current.report_progress(1, 2),
}
HOOKS = ("hook.on_start", "hook.around_step")
BUSY_LOOP = "event.busy_loop"
WATCHFUL = "current_step.cancelled"
"""Sync steps look at it while they work, and return early or raise when it is set."""
_LOOK_MS = 50
_Begun = tuple[Importer | None, Callable[[], str]]
_TIMED_STEPS: tuple[tuple[str, bool, dict[str, Any]], ...] = (
    ("timed_thread", False, {}),
    ("timed_thread_once", False, {"at_most_once": True}),
    ("timed_once", True, {"at_most_once": True}),
)


class Code:
    """Defines and registers the code of a world.

    Attributes:
        steps: by name, without their limits. `retried`, `once` and `thread` have drawn options.
        release_by_node: the number of the release that each process has.
        tenant: the label that the start hook gives.
    """

    def __init__(self, ledger: Ledger, draw: Draw) -> None:
        self._ledger, self._draw, self._world = ledger, draw, ledger.world
        self._releases: dict[int, dict[str, Workflow[..., Any]]] = {}
        self._steps_by_release: dict[int, dict[str, Any]] = {}
        self.release_by_node: dict[Node, int] = {}
        self._blocks = 2 * (BUSY_LOOP in draw.features)
        self.tenant = "a"
        self.steps = {"plain": step(name="plain")(self._function({}, [], is_async=True))}
        for name, without in (("retried", "at_most_once"), ("once", "retry"), ("thread", self._one_of_two())):
            options = draw.options("step", without=(without,), share=0.9)
            function = self._function(options, draw.take_used(), is_async=name != "thread")
            self.steps[name] = step(name=name, **options)(function)
        self.steps["slow_thread"] = step(name="slow_thread")(self._function({}, [], is_async=False))
        for name, is_async, more in _TIMED_STEPS:
            options = {"timeout": STEP_TIMEOUT_MS / 1_000, **more}
            self.steps[name] = step(name=name, **options)(self._function(options, [], is_async=is_async))
        for name, options, used in draw_long_steps(draw):
            self.steps[name] = step(name=name, **options)(self._function(options, used, is_async=name == "import"))
        for name, without in zip(TASKS, draw.chance.sample(("at_most_once", "retry"), 2), strict=True):
            self._draw_definition(name, "task", without)
        for name in (*ROOTS, "sim.part"):
            self._draw_definition(name, "workflow")
        if APPROVAL_USES in draw.features:
            self._draw_definition(SIGNER, "workflow")
        if "hook.on_start" in draw.features:
            on_start(lambda started: {"tenant": self.tenant})
        if "hook.around_step" in draw.features:
            around_step(self._around)
        self._quotas = draw_releases(draw, self.steps)

    def _one_of_two(self) -> str:
        return self._draw.chance.choice(("at_most_once", "retry"))

    def _around(self, current: CurrentStep) -> Iterator[None]:
        self._ledger.note(current.run_id, "hook.around_step")
        yield

    def _draw_definition(self, name: str, owner: str, *without: str) -> None:
        has_ticks = name in (TASKS[0], ROOTS[0])
        options = self._draw.options(owner, without=without if has_ticks else (*without, "schedule", "zone"), share=0.8)
        if "zone" in options:
            options.setdefault("schedule", "* * * * *")
        self._ledger.definitions[name] = options, self._draw.take_used()

    def release(self, number: int) -> dict[str, Workflow[..., Any]]:
        """Return the workflows and tasks of a release by name. Releases differ in an argument of the first step."""
        if number not in self._releases:
            found = self._releases[number] = {}
            limits = {name: quota.as_limit(name) for name, quota in self._quotas[number % FIXED].items()}
            self._steps_by_release[number] = {
                name: plain.with_options(limit=limits[name]) if name in limits else plain
                for name, plain in self.steps.items()
            }
            for name, (options, _) in self._ledger.definitions.items():
                given = {**options, "version": str(number % FIXED + 1)} if "version" in options else options
                if name in TASKS:
                    function = self._function(options, [], is_async=name == TASKS[0])
                    found[name] = task(name=name, step_limit=limits.get(name), **given)(function)
                else:
                    found[name] = workflow(name=name, **given)((self._signer if name == SIGNER else self._body)(number))
                # As the digest of an edited source file.
                found[name].code = found[name]._source_version = str(number + 1)
        return self._releases[number]

    def quotas_here(self) -> dict[str, Quota]:
        """Return the quotas of the process whose turn it is, by the name of the step or task."""
        assert self._world.turning is not None
        return self._quotas[self.release_by_node[self._world.turning] % FIXED]

    def _body(self, number: int) -> Any:
        async def body(ctx: Context, work: Any = None, items: Any = None, chapter: int = 0) -> Any:
            steps, workflows = self._steps_by_release[number], self._releases[number]
            await Chapter(ctx, self._ledger, steps, workflows, items, chapter).run(work or [], number)

        return body

    def _signer(self, number: int) -> Any:
        async def body(ctx: Context, work: Any, helper: str) -> Approval:
            steps, workflows = self._steps_by_release[number], self._releases[number]
            return await getattr(Chapter(ctx, self._ledger, steps, workflows, None, 0).order_of(work), helper)()

        return body

    def _function(self, options: dict[str, Any], features: list[str], *, is_async: bool) -> Any:
        # Steps are told apart by what their closures hold, so they hold only this function.
        _BEGIN[:] = [self._begin]
        once, used = "at_most_once" in options, tuple(features)
        timeouts = tuple(name for name in ("timeout", "idle_timeout") if name in options)

        async def on_the_loop(work: Any = None) -> str:
            with _BEGIN[0](work or {"label": "tick"}, used, once, timeouts, False) as (importer, end):
                if importer is not None:
                    await importer.run()
                elif work and work.get("ms"):
                    await asyncio.sleep(work["ms"] / 1_000)
                return end()

        def in_a_thread(work: Any = None) -> str:
            with _BEGIN[0](work, used, once, timeouts, True) as (_, end):
                return end()

        return on_the_loop if is_async else in_a_thread

    @contextmanager
    def _begin(
        self, work: Work, features: tuple[str, ...], once: bool, timeouts: tuple[str, ...], in_thread: bool
    ) -> Iterator[_Begun]:
        """Begin an effect. Yield its importer, if it saves checkpoints, and the function that ends it."""
        ledger, world, label = self._ledger, self._world, work["label"]
        current: Any = current_step()
        node, where = world.turning, (current.run_id, current.position)
        assert node is not None
        effect = ledger.begins(*where, work, current.idempotency_key, once=once)
        run = ledger.books.runs[current.run_id]
        call = self._show_to_meter(work)
        ledger.in_time.discard(where)
        ledger.note(current.run_id, *features)
        for feature, use in IN_STEPS.items():
            if feature in self._draw.features and "ms" in work:
                use(current)
                ledger.note(current.run_id, feature)
        is_watchful = in_thread and WATCHFUL in self._draw.features
        lingers = in_thread and not is_watchful and (not timeouts or "hangs" in work)
        linger_ms = work.get("ms", 0) if lingers else 0
        if lingers:
            node.loop.thread_s = linger_ms / 1_000
        ledger.has_slow_threads |= current.name == "slow_thread"
        saves = SAVES in self._draw.features and work.get("ms") and not once and "hangs" not in work
        importer = Importer(ledger, effect, work, has_idle_timeout="idle_timeout" in timeouts) if saves else None

        def end() -> str:
            if is_watchful and self._is_told_to_stop(work, importer):
                return self._stop_early(label)
            ledger.tries[label] += 1
            if ledger.tries[label] <= work.get("failures", 0):
                run.in_doubt.discard(label)
                raise self._failure(label, call)
            if "hangs" not in work and node.wall_us - current.started_at < STEP_TIMEOUT_MS * 1_000:
                ledger.in_time.add(where)
            if in_thread and self._blocks:
                self._blocks -= 1
                node.loop.call_soon(node.stop, STEP_TIMEOUT_MS * 1_200)  # as a slow plain callback does
                ledger.note(current.run_id, BUSY_LOOP)
            return f"did {label}"

        try:
            yield importer, end
        finally:
            effect.until_us = world.now_us + linger_ms * 1_000
            if call is not None:
                call.until_us = effect.until_us

    def _show_to_meter(self, work: Work) -> Call | None:
        """Show the current step to the meter, if its release gives it a limit. An undo has that of its step."""
        current = current_step()
        name = work["step"] if work["label"].startswith("undo-") else current.name
        if (quota := self.quotas_here().get(name)) is None:
            return None
        self._ledger.note(current.run_id, OF_TASK if name in TASKS else OF_STEP)
        return self._ledger.meter.begins(quota, work)

    def _failure(self, label: str, call: Call | None) -> Exception:
        """Return the error of a try. Some rules know outages and cleanups by the label in its message."""
        needs_label = OUTAGE in label or label == "refund"
        if call is None or needs_label or PAUSE not in self._draw.features:
            return (TerminalError if label.startswith(DECLINED) else ConnectionError)(label)
        self._ledger.note(current_step().run_id, PAUSE)
        return call.refusal()

    def _is_told_to_stop(self, work: Work, importer: Importer | None) -> bool:
        """Work in a thread to the end, or until the stop signal is set. A deaf step never looks at that."""
        thread, current = threading.current_thread(), current_step()
        assert isinstance(thread, SteppedThread)
        self._ledger.note(current.run_id, WATCHFUL)
        if importer is not None:
            return importer.run_in_thread()
        for _ in range(work.get("ms", 0) // _LOOK_MS):
            thread.sleep(_LOOK_MS / 1_000)
            if "is_deaf" not in work and current.cancelled.is_set():
                return True
        return False

    def _stop_early(self, label: str) -> str:
        if self._draw.chance.random() < 0.3:
            self._world.mark("a step raised when told to stop")
            raise ConnectionError(label)
        self._world.mark("a step returned when told to stop")
        return f"{STOPPED}{label}"


_BEGIN: list[Callable[..., AbstractContextManager[_Begun]]] = []
