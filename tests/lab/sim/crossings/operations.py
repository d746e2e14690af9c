"""The operations of `ctx`: how programs of them are drawn, and the workflow code that executes those programs."""

import asyncio
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from osprotocol import ApprovalConfig, Context, Saga, Workflow
from osprotocol.errors import ChildFailedError, InputExpiredError, InvalidTransitionError
from tests.lab.sim.crossings import undos
from tests.lab.sim.crossings.ledger import Ledger
from tests.lab.sim.crossings.options import OPTIONS, Draw
from tests.lab.sim.crossings.rules import FIXED, OUTAGE, TASKS
from tests.lab.sim.crossings.runs import Run, Sagas
from tests.lab.sim.crossings.uses import APPROVAL_USES, USES, Order

Work = dict[str, Any]
"""One operation as JSON: its `kind`, a unique `label`, its `options`, the `features` that it uses, and more."""

_IMMEDIATE: dict[str, Callable[[Context, str], object]] = {
    "publish": lambda ctx, label: ctx.publish(last=label),
    "patched": lambda ctx, label: ctx.patched(label),
    "report_progress": lambda ctx, label: ctx.report_progress(1, 2, label),
    "log": lambda ctx, label: ctx.log(label),
    "now": lambda ctx, label: ctx.now(),
    "uuid": lambda ctx, label: ctx.uuid(),
    "random": lambda ctx, label: ctx.random(),
}
_WAITS = ("sleep", "wait_for_approval", "wait_for_input", "wait_for_message", "wait_for_call")
_NESTING = ("gather", "first", "host", "run")
KINDS = (*_IMMEDIATE, *_WAITS, *_NESTING, "step", "map", "start", "continue_with")
FINALLY = "code.finally"
"""Some operations are in a `try` whose `finally` has a step."""
_STEPS = ("retried", "once", "thread")
_MAPPED = (*_STEPS, *TASKS, *3 * ["slow_thread"])


def draw_programs(draw: Draw, count: int) -> list[list[Work]]:
    """Deal every operation that the world may use, and each of its steps, to one of so many programs."""
    kinds = [kind for kind in KINDS if f"ctx.{kind}" in draw.features]
    deck = [draw_work(draw, kind) for kind in kinds] + [{**draw_work(draw, "step"), "step": name} for name in _STEPS]
    if "run" in kinds and len(kinds) < 6:
        deck += [draw_work(draw, "run") for _ in range(3)]
    if "ctx.map.finish" in draw.features:
        deck.append(draw_work(draw, "map", finishes=True))
    while sum(work["kind"] not in _IMMEDIATE for work in deck) < 2.5 * count:
        deck.append(draw_work(draw, draw.chance.choice([kind for kind in kinds if kind not in _IMMEDIATE])))
    draw.chance.shuffle(deck)
    for work in deck if FINALLY in draw.features else ():
        _draw_finally(draw, work)
    for work in deck if APPROVAL_USES in draw.features else ():
        _draw_uses(draw, work)
    deck.sort(key=lambda work: work["kind"] not in _IMMEDIATE)  # so that they are replayed
    return [deck[number::count] for number in range(count)]


def _draw_finally(draw: Draw, work: Work) -> None:
    """Give some of an operation and its inner ones a cleanup, which may outlast the shortest time for it."""
    if work["kind"] not in (*_IMMEDIATE, "continue_with") and draw.chance.random() < 0.3:
        work["unlock_ms"] = draw.chance.choice((0, 50, 50, 350))
    for inner in work.get("inner", ()):
        _draw_finally(draw, inner)


def _draw_uses(draw: Draw, work: Work) -> None:
    """Give most approvals in an operation one of the `USES`."""
    if work["kind"] == "wait_for_approval" and draw.chance.random() < 0.7:
        draw_use(draw, work)
    for inner in work.get("inner", ()):
        _draw_uses(draw, inner)


def draw_use(draw: Draw, work: Work) -> None:
    """Choose how the code uses an approval, and the effect that needs it."""
    work["kind"], work["use"] = "use_approval", draw.chance.choice([*USES])
    work["effect"] = draw.chance.choice(("step", "step", "run", "start"))
    work["features"].append(APPROVAL_USES)


def draw_work(draw: Draw, kind: str, depth: int = 0, *, finishes: bool = False) -> Work:
    """Draw one operation."""
    chance, owner = draw.chance, f"ctx.{kind}"
    without = ("return_exceptions" if finishes else "finish",) if kind == "map" else ()  # they exclude each other
    options = (
        draw.options(owner, without=without, share=0.6 if kind == "wait_for_message" else 0.9)
        if owner in OPTIONS
        else {}
    )
    work: Work = {"kind": kind, "label": f"{chance.getrandbits(24):06x}", "options": options}
    work |= {"features": [owner, *draw.take_used()], "ms": chance.choice((0, 5, 50, 150))}
    if kind in ("step", "map", "start"):
        work["failures"] = chance.choice((0, 0, 0, 0, 0, 1))
        work["step"] = chance.choice({"step": _STEPS, "map": _MAPPED, "start": TASKS}[kind])
    elif kind == "wait_for_approval":
        work["in_child"] = depth < 2 and "ctx.run" in draw.features and chance.random() < 0.5
    elif kind == "continue_with":
        others = [one for one in ("wait_for_call", "wait_for_approval") if f"ctx.{one}" in draw.features]
        work["beside"] = [draw_work(draw, one, 2) for one in others if chance.random() < 0.7]
    elif kind in _NESTING:
        inner = [one for one in (*_WAITS, "step", *(() if depth else _NESTING)) if f"ctx.{one}" in draw.features]
        work["inner"] = [draw_work(draw, one, depth + 1) for one in (chance.choice(inner), "step")]
        if kind == "run":
            work["inner"].insert(0, {**draw_work(draw, "step"), "step": "plain", "ms": 250, "failures": 0})
    return work


@dataclass
class _Block:
    """A saga as plain Python sees it: the labels of its undos, and of the steps whose results its code has got."""

    saga: Saga
    undos: set[str] = field(default_factory=set)
    results: set[str] = field(default_factory=set)


class Chapter:
    """Executes a program as one chapter of a run.

    Args:
        items: the values of the calls that earlier chapters have answered.
    """

    def __init__(
        self,
        ctx: Context,
        ledger: Ledger,
        steps: dict[str, Any],
        workflows: dict[str, Workflow[..., Any]],
        items: list[str] | None,
        number: int,
    ) -> None:
        self._ctx, self._ledger, self._steps, self._workflows = ctx, ledger, steps, workflows
        self._items, self._number = list(items or ()), number
        self._rest: list[Work] = []
        self._blocks: dict[str, _Block] = {}
        self._is_fixed = False

    async def run(self, program: list[Work], release: int) -> None:
        """Greet in the words of a release, charge, execute the program, and refund if it is cancelled."""
        self._is_fixed = release >= FIXED
        duration = {"ms": program[0]["greeting_ms"]} if program and "greeting_ms" in program[0] else {}
        await self._effect("greet", release=release % FIXED, **duration)
        is_free = bool(program and program[0].get("is_free"))  # a run that has refunded cannot be retried
        try:
            if program and not self._number and not is_free:
                await self._effect("charge")
            for number, work in enumerate(program, 1):
                self._rest = program[number:]
                await self._do(work)
        except asyncio.CancelledError:
            # Its error must not stand in for that of an unfinished `finally` block.
            may_fail = "unlock_ms" not in str(program)
            if not is_free:
                await self._clean_up("refund", ms=30, failures=int(may_fail))
            raise
        except Exception:
            self._leave()
            raise
        self._leave()

    def _leave(self) -> None:
        if (run := self._ledger.books.runs.get(self._ctx.id)) is not None:
            run.has_left = True

    async def _effect(self, label: str, **more: Any) -> None:
        await self._ctx.step(self._steps["plain"], {"label": label, **more})

    async def _clean_up(self, label: str, first: Work | None = None, **more: Any) -> None:
        """Execute a cleanup step, perhaps after another operation."""
        is_unwinding = not isinstance(
            sys.exception(), Exception | asyncio.CancelledError | None
        )  # as when it is parked
        if (run := self._own_run()) is not None and not is_unwinding:
            run.cleanups.add(label)
        if first is None or first["kind"] in ("sleep", "step"):
            if first is not None:
                await self._do(first)
            await self._effect(label, **more)
            return
        # A cancel that arrives during a cleanup withdraws its request, and cancels its child run.
        try:
            with suppress(InvalidTransitionError, ChildFailedError):
                await self._do(first)
        finally:
            await self._effect(label, **more)

    def _own_run(self) -> Run | None:
        """Return the run, unless it has ended or this worker has lost it."""
        run = self._ledger.books.runs.get(self._ctx.id)
        return None if run is None or run.is_final or self._has_lost(run) else run

    def _has_lost(self, run: Run) -> bool:
        """Return whether this worker has lost the run. It then cancels hosted code, and records nothing of that."""
        node = self._ledger.world.turning
        return run.is_recovered or (node is not None and node.number != run.worker)

    async def _do(self, work: Work) -> None:
        if "undo" in work:
            self._register(work["undo"])
        await (self._operate_and_unlock(work) if "unlock_ms" in work else self._operate(work))

    async def _operate_and_unlock(self, work: Work) -> None:
        self._ledger.note(self._ctx.id, FINALLY)
        label = f"unlock {work['label']}"
        if (run := self._own_run()) is not None:
            run.entered.add(label)
        try:
            await self._operate(work)
        finally:
            outage = {"failures": 1} if work["label"].startswith(OUTAGE) else {}
            await self._clean_up(label, work.get("before_unlock"), ms=work["unlock_ms"], **outage)

    async def _operate(self, work: Work) -> None:
        self._ledger.note(self._ctx.id, *work["features"])
        if work["kind"] in _IMMEDIATE:
            _IMMEDIATE[work["kind"]](self._ctx, work["label"])
        else:
            with suppress(InputExpiredError):
                await getattr(self, f"_{work['kind']}")(work)

    async def _step(self, work: Work) -> None:
        await self._ctx.step(self._steps[work["step"]], argument_of(work) | _facts_of_block(work))
        self._note_result(work, work["label"])

    async def _sequence(self, work: Work) -> None:
        for inner in work["inner"]:
            await self._do(inner)

    async def _race(self, work: Work) -> None:
        await self._ctx.first(*map(self._do, work["inner"]))

    async def _guard(self, work: Work) -> None:
        try:
            await self._sequence(work)
        except Exception as error:
            await self._effect(f"drop {work['label']}", ms=work["ms"])
            if not work["is_handled"]:
                raise
            self._note_handled(error)

    def _note_handled(self, error: Exception) -> None:
        run = self._ledger.books.runs[self._ctx.id]
        failed_cleanups = {label for label in run.cleanups if label in str(error)}
        run.handled |= failed_cleanups
        # As in plain Python, the error of a `finally` block has taken the place of the cancel.
        run.sagas.has_swallowed_cancel |= bool(failed_cleanups) and "cancel.delivered" in run.seen

    async def _delegate(self, work: Work) -> None:
        await self._ctx.run(self._workflows["sim.part"], work["inner"])

    async def _raise(self, work: Work) -> None:
        raise ConnectionError(work["label"])

    async def _bug(self, work: Work) -> None:
        if not self._is_fixed:
            raise ConnectionError(work["label"])
        self._sagas.is_abandoned = self._sagas.must_fail

    async def _saga(self, work: Work) -> None:
        try:
            block = await self._pass_block(work)
        except Exception as error:
            if not work["is_handled"]:
                raise
            self._note_handled(error)
            await self._effect(f"handle {work['label']}")
            return
        if work["enclosing"] is not None:
            self._blocks[work["enclosing"]].undos |= block.undos
            self._blocks[work["enclosing"]].results |= block.results
            return
        self._sagas.kept |= block.undos
        if reused := sorted(block.results & self._sagas.undone):
            self._ledger.report(f"run {self._ctx.id} has completed a block with the results of the undone {reused}")
        if work["is_confirmed"]:
            await self._effect(f"confirm {work['label']}")

    async def _pass_block(self, work: Work) -> _Block:
        async with self._ctx.saga() as saga:
            block = self._blocks[work["label"]] = _Block(saga)
            try:
                await self._sequence(work)
            except Exception, asyncio.CancelledError:
                self._sagas.due |= block.undos
                raise
        return block

    @property
    def _sagas(self) -> Sagas:
        return self._ledger.books.runs[self._ctx.id].sagas

    def _register(self, undo: Work) -> None:
        block = self._blocks[undo["block"]]
        block.saga.undo(self._steps[undo["step"]].with_options(name=undo["label"]), undo)
        block.undos.add(undo["label"])

    def _note_result(self, work: Work, label: str) -> None:
        if "block" in work:
            self._blocks[work["block"]].results.add(label)

    async def _sleep(self, work: Work) -> None:
        await self._ctx.sleep(work["ms"] / 250)

    async def _map(self, work: Work) -> None:
        count, ms = (3, 450) if work["step"] == "slow_thread" else (2, work["ms"])
        items = [{**argument_of(work), "label": f"{work['label']} {number}", "ms": ms} for number in range(count)]
        await self._ctx.map({**self._steps, **self._workflows}[work["step"]], items, **work["options"])
        if "return_exceptions" not in work["options"]:
            self._note_result(work, items[0]["label"])

    async def _start(self, work: Work) -> None:
        await self._ctx.start(self._workflows[work["step"]], argument_of(work))

    async def _run(self, work: Work) -> None:
        with suppress(ChildFailedError):
            await self._ctx.run(self._workflows["sim.part"], work["inner"])
            self._note_result(work, work["inner"][0]["label"])

    async def _gather(self, work: Work) -> None:
        await self._ctx.gather(*map(self._do, work["inner"]), **work["options"])

    async def _first(self, work: Work) -> None:
        await self._ctx.first(self._do(work["inner"][0]), self._sleep(work))

    async def _host(self, work: Work) -> None:
        async def framework() -> None:
            await asyncio.gather(
                self._ctx.host(self._do(work["inner"][0]), **work["options"]), self._do(work["inner"][1])
            )

        await self._ctx.host(framework())

    async def _wait_for_approval(self, work: Work) -> None:
        if work["in_child"]:
            signing = {name: value for name, value in work.items() if name != "undo"}
            await self._ctx.run(self._workflows["sim.part"], [signing | {"kind": "sign"}])
        else:
            await self._sign(work)
        await self._effect(f"prepare {work['label']}")
        await self._effect(f"pay {work['label']}")

    async def _sign(self, work: Work) -> None:
        (await self._ctx.wait_for_approval(f"pay {work['label']}", **request_options(work["options"]))).require()

    async def _use_approval(self, work: Work) -> None:
        with suppress(ChildFailedError):
            await USES[work["use"]](self.order_of(work))

    def order_of(self, work: Work) -> Order:
        return Order(self._ctx, work, request_options(work["options"]), self._workflows, self._effect)

    async def _wait_for_input(self, work: Work) -> None:
        await self._ctx.wait_for_input(f"count {work['label']}", int, **request_options(work["options"]))

    async def _wait_for_message(self, work: Work) -> None:
        name = "news" if "key" in work["options"] else "note"
        message = await self._ctx.wait_for_message(name, str, **work["options"])
        if "block" in work:
            self._ledger.report(undos.lost_message(self._ledger.books.runs[self._ctx.id], message))

    async def _wait_for_call(self, work: Work) -> None:
        call = await self._ctx.wait_for_call("add", str, **work["options"])
        self._ledger.read_calls.add(call.value)
        await self._effect(f"reserve {work['label']}", ms=work["ms"])
        self._items.append(call.value)
        call.reply(self._number)

    async def _continue_with(self, work: Work) -> None:
        async def roll_over() -> None:
            await self._ctx.sleep(0.15 if work["beside"] else 0)
            self._leave()
            await self._ctx.continue_with(self._rest, self._items, self._number + 1)

        await self._ctx.gather(roll_over(), *map(self._do, work["beside"]))


def argument_of(work: Work) -> Work:
    """Return what the step or task of an operation gets."""
    return {name: work[name] for name in ("label", "ms", "failures")}


def _facts_of_block(work: Work) -> Work:
    return {name: work[name] for name in ("before", "undo", "hangs", "is_deaf", "stalls", "is_slow") if name in work}


def request_options(drawn: dict[str, Any]) -> dict[str, Any]:
    """Complete the drawn options of a request with those that they need. Olaf, the operator, may never answer."""
    options = {"not_by": ["olaf"], **drawn}
    if drawn.keys() & {"escalate", "escalate_to"}:
        options = {"approvers": ["ann", "bob"], "escalate": 0.1, "escalate_to": ["cleo"], **options}
    if "edit" in drawn:
        options.setdefault("payload", {})
    if "config" in drawn:
        options["config"] = ApprovalConfig(**drawn["config"])
    return options
