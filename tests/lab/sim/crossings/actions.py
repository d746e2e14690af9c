"""What operators do, alone and in bulk. An action waits for a run that allows it, and counts once it is accepted."""

from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import timedelta
from functools import partial
from typing import Any

from osprotocol import Cancel, Retry
from osprotocol._foundation.clock import to_datetime, to_iso
from osprotocol._lifecycle import commands as c
from osprotocol.errors import InputExpiredError, InvalidOptionError, InvalidTransitionError
from tests.lab.sim.crossings import rules, undos
from tests.lab.sim.crossings.blocks import Blocks
from tests.lab.sim.crossings.limited_steps import CROWD
from tests.lab.sim.crossings.office import SLOW_WORK, Office
from tests.lab.sim.crossings.operations import Work, argument_of, draw_work, request_options
from tests.lab.sim.crossings.options import STEP_TIMEOUT_MS
from tests.lab.sim.crossings.runs import Asked, Run


async def _running(office: Office) -> Run:
    """Choose an unfinished run. Parents, and runs that are between attempts or stopped, are likelier than others."""

    def candidates() -> list[Run]:
        runs = [run for run in office.ledger.unfinished() if not run.is_cancelling]
        troubled = [run for run in runs if run.seen.keys() & {"run.retrying", "run.mismatched"}]
        return runs + 4 * [*troubled, *(run.parent for run in runs if run.parent in runs)]

    return await office.find(candidates)


async def _parent(office: Office) -> Run:
    """Choose a run whose child is under way, or after a while any other."""
    for _ in range(12 * ("ctx.run" in office.draw.features)):
        runs = [run for run in office.ledger.unfinished() if not run.is_cancelling]
        if parents := [run.parent for run in runs if run.parent is not None and run.parent in runs]:
            return office.chance.choice(parents)
        await office.nap(50, 50)
    return await _running(office)


def _is_retriable(run: Run) -> bool:
    return run.status in ("failed", "cancelled") and run.parent is None and not run.begun["refund"]


async def _provoke_failure(office: Office) -> None:
    """Start a run whose step fails at first, and which is retried once after a delay."""
    work = {**draw_work(office.draw, "step"), "step": "plain", "failures": 2}
    await office.start("sim.part", [work], {"retry": Retry(attempts=1, delay_ms=200)}, ["event.failure"])


async def _retry_when_ended(office: Office, run: Run) -> None:
    await office.find(lambda: [run] if run.is_final else [])
    await office.nap(0, 200)  # before or after its thread ends
    await (await office.client.get(run.id)).retry(by="olaf")


async def _provoke_timeout(office: Office) -> None:
    """Start a run whose step outlasts its timeout, and retry it."""
    name = office.chance.choice(("timed_thread", "timed_thread_once", "timed_once"))
    work = {**draw_work(office.draw, "step"), "step": name, "ms": 2 * STEP_TIMEOUT_MS}
    retry = office.chance.choice((None, Retry(attempts=1, delay_ms=200)))
    await _retry_when_ended(office, await office.start("sim.part", [work], {"retry": retry}, ["event.step_timeout"]))


async def _provoke_hang(office: Office) -> None:
    """Start a slow sync task, then cancel and retry it, as the manual advises for a hung step."""
    work = {**argument_of(draw_work(office.draw, "step")), "ms": 2 * STEP_TIMEOUT_MS}
    run = await office.start("sim.chore", work, {}, ["event.hang"])
    await office.find(lambda: [run] if run.begun else [])
    await (await office.handle(run)).cancel("it hangs", by="olaf")
    await _retry_when_ended(office, run)


async def _cancel_at_finally(office: Office) -> None:
    """Cancel a run whose `finally` block executes, or is held by a pause."""
    work = {**draw_work(office.draw, "step"), "ms": 150, "unlock_ms": office.chance.choice((150, 350))}
    run = await office.start("sim.part", [work], {}, ["event.cancel_at_finally"])
    await office.find(lambda: [run] if run.begun[work["label"]] else [])
    if office.chance.random() < 0.5:
        await (await office.handle(run)).pause("wait", by="olaf")
    await office.nap(100, 300)
    await (await office.handle(run)).cancel("enough", by="olaf")


def _plain_step(office: Office, **more: Any) -> Work:
    return {**draw_work(office.draw, "step"), "step": "plain", "failures": 0, **more}


def _beside(office: Office, *branches: Work) -> Work:
    return _plain_step(office) | {"kind": "gather", "features": [], "inner": list(branches)}


async def _provoke_outage(office: Office) -> None:
    """Start a run in which a step and its `finally` step fail once each, and have it retried."""
    chance, work = office.chance, _plain_step(office, failures=1, unlock_ms=5)
    failure = chance.choice((rules.OUTAGE, rules.OUTAGE, rules.DECLINED))
    work["label"] = failure + work["label"]
    if chance.random() < 0.3:
        work = _beside(office, work, _plain_step(office))
    density = chance.choice((0, 0, 0.5))
    if failure == rules.DECLINED:
        density = 0  # a retry begins a block again, even if the failure of a cleanup has hidden a terminal one in it
    program = Blocks(chance, density).around([_plain_step(office), work, _plain_step(office)])
    retry = Retry(attempts=chance.choice((0, 1, 1, 2)), delay_ms=chance.choice((0, 150)))
    await _retry_when_ended(office, await office.start("sim.part", program, {"retry": retry}, ["event.outage"]))


async def _provoke_slow_work(office: Office) -> None:
    """Start a run whose thread, or that of its child, outlasts both its timeout and the time for cleanup."""
    work = _plain_step(office, step="timed_thread", ms=5 * STEP_TIMEOUT_MS, hangs=True, is_deaf=True)
    if office.chance.random() < 0.3:
        work = _plain_step(office, kind="run", inner=[work])
    block = Blocks(office.chance, 0).enclosing([work, _plain_step(office, kind="raise")])
    await office.start("sim.part", [block], {"cancel": Cancel(graceful_timeout_ms=120)}, [SLOW_WORK])


async def _cancel_at_end_of_block(office: Office) -> None:
    """Cancel a run at about the instant when the last step of its block returns."""
    work = _plain_step(office, ms=100)
    run = await office.start("sim.part", [Blocks(office.chance, 0).enclosing([work])], {}, ["event.cancel_at_end"])
    execution = await office.handle(run)
    await office.find(lambda: [run] if run.begun[work["label"]] else [])
    elapsed_ms = (office.world.now_us - run.seen["saga.started"]) / 1_000
    await office.nap(92 - elapsed_ms, 102 - elapsed_ms)
    await execution.cancel("enough", by="olaf")


async def _crowd_limit(office: Office) -> None:
    """Start runs whose threads outlast their timeouts, and others that are cancelled with little time for cleanup."""
    for _ in range(3):
        work = _plain_step(office, step="timed_thread", ms=3 * STEP_TIMEOUT_MS, hangs=True, is_deaf=True)
        await office.start("sim.part", [work | {"is_free": True}], {}, [CROWD])
        office.spawn(_cancel_in_crowd(office))


async def _cancel_in_crowd(office: Office) -> None:
    work = _plain_step(office, ms=350, unlock_ms=5)
    outermost = office.chance.choice((work, Blocks(office.chance, 0).enclosing([work]))) | {"is_free": True}
    run = await office.start("sim.part", [outermost], {"cancel": Cancel(graceful_timeout_ms=200)}, [CROWD])
    await office.find(lambda: [run] if run.begun[work["label"]] else [])
    await (await office.handle(run)).cancel("enough", by="olaf")


async def start_with_bug(office: Office) -> Run:
    """Start a run whose block raises in releases that are not fixed, perhaps beside another block."""
    chance, blocks = office.chance, Blocks(office.chance, office.chance.choice((0, 0.6)))
    work = blocks.enclosing([_plain_step(office) for _ in range(chance.randint(1, 3))])
    label = f"{undos.BUG}-{work['label']}"
    undo = {"label": label, "block": work["label"], "step": "plain", "ms": 300}
    work["inner"] = [_plain_step(office, undo=undo), *work["inner"], _plain_step(office, kind="bug")]
    work["inner"] += [_plain_step(office)] * chance.randint(0, 1)
    if chance.random() < 0.4:
        work = _beside(office, work, blocks.enclosing([_plain_step(office, ms=350), _plain_step(office, ms=350)]))
    retry = Retry(attempts=chance.choice((0, 1)), delay_ms=0)
    return await office.start("sim.part", [work | {"is_free": True}], {"retry": retry}, [])


async def _pause(office: Office) -> None:
    run = await _running(office)
    execution = await office.client.get(run.id)
    await execution.pause("wait", by="olaf")
    office.ledger.note(run.id, "run.pause")
    await office.nap(10, 500)
    await (await office.handle(run)).resume(by="olaf")
    office.ledger.note(run.id, "run.resume")


async def _cancel(office: Office, *, graceful: bool | None = None) -> None:
    await office.nap(0, 400)
    run = await _running(office)
    if graceful is False:
        office.ledger.forced.add(run.id)
    execution = await office.handle(run)
    said = await execution.cancel("enough", by="olaf", graceful=graceful)
    office.ledger.note(run.id, "run.cancel" if graceful is None else "run.cancel.graceful")
    if said == "cancelled" and run.status != "cancelled":
        office.world.wrong(f"{run} was said to be cancelled and is {run.status}")


async def _retry(office: Office, *, again: bool = False) -> None:
    def candidates() -> list[Run]:
        runs = [run for run in office.ledger.runs() if _is_retriable(run) and ("run.retried" in run.seen) <= again]
        return runs + 4 * [run for run in runs if run.requests or "child.ended" in run.seen]

    await office.nap(0, 800)
    run = await office.find(candidates)
    execution = await office.client.get(run.id)
    for _ in range(2 if again and "run.retried" not in run.seen else 1):
        new = await execution.retry(again=again, by="olaf")
    for run_id in (run.id, new.id):
        office.ledger.note(run_id, "run.retry.again" if again else "run.retry")


async def _fork(office: Office) -> None:
    patience_us = office.world.now_us + 1_000_000 * ("ctx.wait_for_approval" in office.draw.features)

    def candidates() -> list[tuple[Run, str]]:
        steps = [(run, label) for run in office.ledger.runs() for label in run.done if label != "refund"]
        approved = [(run, label) for run, label in steps if label.startswith("prepare")]
        return approved or (steps if office.world.now_us > patience_us else [])

    run, label = await office.find(candidates)
    position = run.done[label]
    with suppress(InvalidOptionError):  # a new attempt or chapter has set the step aside
        new = await (await office.client.get(run.id)).fork(position, by="olaf")
        for run_id in (run.id, new.id):
            office.ledger.note(run_id, "run.fork")


async def _retry_now(office: Office, *, in_bulk: bool = False) -> None:
    run = await office.find(
        lambda: (one for one in office.ledger.unfinished() if one.retries_until_us > office.world.now_us)
    )
    execution = await office.handle(run)
    if not in_bulk:
        await execution.retry_now(by="olaf")
        office.ledger.note(run.id, "run.retry_now")
        return
    runs = office.ledger.unfinished()
    async for result in office.client._engine.steer([one.id for one in runs], c.RetryNow("olaf")):  # as `osp` does
        if result.ok:
            office.ledger.note(result.run_id, "bulk.retry_now")


async def _gate(office: Office, *, kind: str) -> None:
    run, prompt = await office.chance.choice((_parent, _parent, _running))(office), f"gate {office.world.new_number()}"
    execution = await office.client.get(run.id)
    options = request_options(office.draw.options("ctx.wait_for_approval", share=0.3))
    office.draw.take_used()
    if kind == "approval":
        on_reject: Any = office.chance.choice(("cancel", "continue"))
        waiting: Awaitable[Any] = execution.wait_for_approval(prompt, on_reject=on_reject, **options)
    else:
        waiting = execution.wait_for_input(prompt, int, timeout=options.get("timeout"))
    with suppress(InputExpiredError, InvalidTransitionError):
        await waiting
    if any(asked.prompt == prompt for asked in run.requests.values()):
        office.ledger.note(run.id, f"run.wait_for_{kind}")


async def _open_request(office: Office, *kinds: str) -> Asked:
    return await office.find(
        lambda: (one for run in office.ledger.unfinished() for one in run.open_requests if one.kind in kinds)
    )


async def _reject(office: Office) -> None:
    asked = await _open_request(office, "approval")
    await (await office.handle(asked.run)).reject("no", request_id=asked.id, by="bob")
    office.ledger.note(asked.run.id, "run.reject")


async def _hand_over(office: Office, *, by_admin: bool) -> None:
    asked = await _open_request(office, "approval", "input")
    execution = await office.client.get(asked.run.id)
    with suppress(InvalidOptionError):  # everybody may answer it
        if by_admin:
            await execution._execute(c.Reassign("olaf", "bob", "emil", asked.id))  # as `osp reassign` does
        else:
            await execution.delegate("dora", request_id=asked.id, by="ann")
        office.ledger.note(asked.run.id, "run.reassign" if by_admin else "run.delegate")


async def _stream(office: Office) -> None:
    run = await _running(office)
    execution = await office.client.get(run.id)
    office.ledger.note(run.id, "run.stream")
    last = [item async for item in execution.stream()][-1:]
    if run in office.ledger.runs() and [(item.kind, item.data["status"]) for item in last] != [("end", run.status)]:
        office.world.wrong(f"{run} is {run.status}, and its stream ended with {last}")


# ---------------------------------------------------------------------- in bulk


async def _in_bulk(office: Office, action: str, example: Run, allows: Callable[[Run], bool], **more: Any) -> None:
    """Act on the runs of a filter that the example matches."""
    ledger, by = office.ledger, f"olaf's {action}_many {office.world.new_number()}"
    filters: list[tuple[dict[str, Any], Callable[[Run], bool]]] = [
        ({"workflow": example.workflow}, lambda run: run.workflow == example.workflow),
        ({"children": example.parent is not None}, lambda run: (run.parent is None) == (example.parent is None)),
        *5 * [({"text": "sim."}, lambda run: True)],
    ]
    if example.parent is not None:
        filters.append(({"parent": example.parent.id}, lambda run: run.parent is example.parent))
    if tenant := example.labels.get("tenant"):
        filters += 2 * [({"label": {"tenant": tenant}}, lambda run: run.labels.get("tenant") == tenant)]
    given, matches = office.chance.choice(filters)
    limit = {"limit": 2} if office.chance.random() < 0.2 else {}
    before = [(run, dict(run.seen)) for run in ledger.runs() if matches(run) and allows(run)]
    if action in ("cancel", "resume"):
        ledger.touched.update(run.family for run in ledger.runs() if matches(run))
    ledger.bulk_actions[office.node] += 1
    try:
        results = await getattr(office.client, f"{action}_many")(by=by, **given, **limit, **more)
    finally:
        ledger.bulk_actions[office.node] -= 1
    codes = {one.run_id: None if one.ok else one.code for one in results}
    due = [run for run, seen in before if run.seen == seen and run in ledger.runs()]
    matching = [run for run in ledger.books.runs.values() if matches(run)]
    ledger.report(rules.wrong_bulk(ledger, by, codes, due, matching, limit.get("limit")))
    for run in ledger.books.runs.values():
        if any(codes.get(one.id, "") is None for one in run.lineage[: 1 + (action == "retry")]):
            ledger.note(run.id, f"client.{action}_many")


async def _cancel_many(office: Office) -> None:
    await office.nap(0, len(office.draw.features) ** 2 / 20)  # it leaves few runs for the other features
    await _in_bulk(office, "cancel", await _parent(office), lambda run: not (run.is_final or run.is_cancelling))


async def _pause_many(office: Office) -> None:
    example = await _running(office)
    await _in_bulk(office, "pause", example, lambda run: not (run.is_final or run.is_cancelling or run.paused_us))
    await office.nap(10, 400)
    await _in_bulk(office, "resume", example, lambda run: not run.is_final and run.paused_us is not None)
    await office.resume_runs("olaf's%")


async def _retry_many(office: Office) -> None:
    def allows(run: Run) -> bool:
        return _is_retriable(run) and not run.seen.keys() & {"run.retried", "run.forked"}

    example = await office.find(lambda: filter(allows, office.ledger.runs()))
    await _in_bulk(office, "retry", example, allows, status=("failed", "cancelled"))


async def _start_many(office: Office) -> None:
    inputs = [argument_of(draw_work(office.draw, "step")) for _ in range(3)]
    task = office.client.workflow(office.chance.choice(rules.TASKS)).with_options(**office.starter)
    for run_id in await office.client.start_many(task, inputs):
        office.ledger.note(run_id, "client.start_many")


async def _pause_all(office: Office, *, kind: str) -> None:
    name = getattr(await _running(office), kind)
    for verb in ("pause", "resume"):
        await office.set_paused(kind, name, paused=verb == "pause")
        for run in office.ledger.unfinished():
            if getattr(run, kind) == name:
                office.ledger.note(run.id, f"client.{verb}_{kind}")
        await office.nap(50, 500)


# ---------------------------------------------------------------------- schedules and deletion


async def _schedule(office: Office) -> None:
    """Keep a schedule for one tick, and do to it what the world may do. That counts for all of its runs."""
    client, ledger = office.client, office.ledger
    run = client.create_run(client.workflow("sim.part"), [draw_work(office.draw, "step")])
    overlap: Any = office.chance.choice(("skip", "allow", "cancel"))
    schedule = await client.schedule("ticking", timedelta(seconds=1), run, overlap=overlap, by="olaf")
    done = ["client.schedule"]
    for verb in ("backfill", "pause", "trigger", "resume", "delete"):
        if f"schedule.{verb}" in office.draw.features:
            await (office.nap(900, 1_200) if verb == "delete" else office.nap(0, 100))
            now = to_datetime(office.node.wall_us)
            if verb == "backfill":  # a person asks for these; only ticks that were due since the backup are held
                older = f"ticking {to_iso(ledger.backup_us)}"
                ledger.touched.update(family for family, _ in ledger.lost if "ticking " < family <= older)
            period = (now - timedelta(seconds=2), now) if verb == "backfill" else ()
            try:
                await getattr(schedule, verb)(*period, by="olaf")
            except InvalidTransitionError:
                if (verb, overlap) != ("trigger", "skip"):
                    raise
            else:
                done.append(f"schedule.{verb}")

    def ticks() -> list[Run]:
        return [one for one in ledger.books.runs.values() if one.labels.get("schedule") == "ticking"]

    await office.find(ticks)
    for one in ticks():
        ledger.note(one.id, *done)


async def _delete(office: Office, *, prunes: bool) -> None:
    ledger = office.ledger
    await office.nap(0, 1_000)
    run = await office.find(lambda: (one for one in ledger.runs() if one.is_final and one.parent is None))
    before = ledger.runs()
    if prunes:
        await office.client.prune(older_than=0, workflow=run.workflow, started=office.chance.random() < 0.5)
    else:
        await office.client.delete(run.id)
    left = ledger.runs()
    for one in before:
        if one not in left:
            ledger.note(one.id, "client.prune" if prunes else "client.delete")
            ledger.report(None if one.is_final else f"{one} was deleted while it was {one.status}")
    linked = {one for (one,) in ledger.world.rows("SELECT id FROM runs WHERE started_in IN (SELECT id FROM runs)")}
    for one in left:
        above = one.started_in
        while above is not None and above not in left:
            above = above.parent or above.started_in
        ledger.report(None if above is None or one.id in linked else f"no prune of {above} would find {one}")


ACTIONS: dict[str, Callable[[Office], Awaitable[None]]] = {
    "run.pause": _pause,
    "run.cancel": _cancel,
    "run.cancel.graceful": partial(_cancel, graceful=False),
    "run.retry": _retry,
    "run.retry.again": partial(_retry, again=True),
    "run.fork": _fork,
    "run.retry_now": _retry_now,
    "run.wait_for_approval": partial(_gate, kind="approval"),
    "run.wait_for_input": partial(_gate, kind="input"),
    "run.reject": _reject,
    "run.delegate": partial(_hand_over, by_admin=False),
    "run.reassign": partial(_hand_over, by_admin=True),
    "run.stream": _stream,
    "bulk.retry_now": partial(_retry_now, in_bulk=True),
    "client.cancel_many": _cancel_many,
    "client.pause_many": _pause_many,
    "client.retry_many": _retry_many,
    "client.start_many": _start_many,
    "client.pause_queue": partial(_pause_all, kind="queue"),
    "client.pause_workflow": partial(_pause_all, kind="workflow"),
    "client.schedule": _schedule,
    "client.delete": partial(_delete, prunes=False),
    "client.prune": partial(_delete, prunes=True),
    "event.failure": _provoke_failure,
    "event.step_timeout": _provoke_timeout,
    "event.hang": _provoke_hang,
    "event.cancel_at_finally": _cancel_at_finally,
    "event.outage": _provoke_outage,
    SLOW_WORK: _provoke_slow_work,
    "event.cancel_at_end": _cancel_at_end_of_block,
    CROWD: _crowd_limit,
}
