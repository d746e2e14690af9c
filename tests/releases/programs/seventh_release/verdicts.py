"""Steps whose effects may differ between releases, and finishes that say which outcomes are right.

An outcome is a text such as ``completed after refund, close``: how the run came to rest, and what it has done since the
upgrade. So a finish that accepts several outcomes still notices a repeated or dropped effect.
"""

import asyncio
from collections import defaultdict
from contextlib import suppress
from importlib import import_module

from osprotocol import Retry, current_step, step
from osprotocol.errors import RequestClosedError, RequestNotFoundError

from ..bank import PAYMENTS
from ..fifth_release.watching import journaled
from ..fourth_release.stops import LAST, asking, continued
from ..scenario import PHASE, ended, scenario, until
from ..sixth_release.ledger import HOUR_MS, at_rest, attention_of

ONE_RETRY = Retry(1, delay_ms=HOUR_MS, max_delay_ms=None)
DONE = defaultdict(list)
BEGUN = set()
QUESTIONED = set()
WAITING, FAILED, DELAYED = "waiting", "failed", "in a retry delay"


def today():
    """An import statement would make that module, which changes, a part of the workflows' code version."""
    return import_module("...today", __name__)


async def perform(name, what, stop=None):
    """Have an effect. `stop` is as in `bank.transfer`; the tests demand that such a call keeps its idempotency key."""
    BEGUN.add((name, what))
    if stop:
        PAYMENTS.append([f"{name} {what}", current_step().idempotency_key])
    if PHASE == "before" and stop == "failed":
        raise ConnectionError("the reply is lost")
    if PHASE == "before" and stop == "in flight":
        await asyncio.Event().wait()
    DONE[name].append(what)
    return what


@step
async def act(name: str, what: str, stop: str | None = None) -> str:
    return await perform(name, what, stop)


async def close(ctx, name):
    """The last step, before which a waiting run stands, and in which any other has failed."""
    if name.endswith(WAITING):
        await ctx.wait_for_approval(LAST)
    await ctx.step(act, name, "close", "failed" if name.endswith((FAILED, DELAYED)) else None)


async def having_begun(run, name, what):
    await until(run, lambda run: (name, what) in BEGUN or run.status.is_final)
    assert (name, what) in BEGUN, run.snapshot.error
    return run


async def attended(run, name, is_same_call=lambda done: True):
    """Return the run at rest, after an operator has answered whatever lets it go on."""
    while request := attention_of(await at_rest(run)):
        answer = today().answer_to(request, is_same_call(DONE[name]))
        if answer is None:
            break
        QUESTIONED.add(name)
        with suppress(RequestClosedError, RequestNotFoundError):
            await run.respond(answer, request_id=request.id, by="ann")
    return run


def judged(name, state, *right, fault=None):
    """Return the same text for every outcome that is `right`, or for that of a `fault` which is not yet mended.

    Args:
        name: the scenario.
        state: how its run came to rest.
        right: the outcomes that every release may have.
        fault: an entry of `today.FAULTS`, and the outcome that it causes.
    """
    seen = f"{state} after {', '.join(DONE[name]) or 'nothing'}"
    if seen in right or (fault and fault[0] in today().FAULTS and seen == fault[1]):
        return " | ".join(right) + (f" | while {fault[0]}: {fault[1]}" if fault else "")
    return {"unexpected": seen, "right": right}


async def verdict(run, name, *right, fault=None):
    request = attention_of(await at_rest(run))
    result = judged(name, "asks" if request else run.status.value, *right, fault=fault)
    if isinstance(result, dict):
        result["why"] = request.prompt if request else run.snapshot.error and run.snapshot.error.message
    return result


async def stored(flow, name, *arguments):
    """Start a run, and return it in the state with which its name ends."""
    if name.endswith(DELAYED):
        return await journaled(await flow.with_options(retry=ONE_RETRY).start(name, *arguments), "run.retrying")
    run = await flow.start(name, *arguments)
    if name.endswith(WAITING):
        return await asking(run, LAST)
    assert (await ended(run)).status == FAILED
    return run


def register(flow, states, *right, fault=None, is_same_call=lambda done: True, unasked=None):
    """Register a workflow that takes its scenario's name, in each of the states. The finish approves or retries it.

    An operator attends to a retry, while a replay must need nobody. `unasked` names the fault of asking no operator.
    """

    def register_one(name):
        async def finish(client, run):
            run = await continued(run)
            if not name.endswith(WAITING):
                await attended(run, name, is_same_call)
            if unasked and name not in QUESTIONED and unasked not in today().FAULTS:
                return {"unexpected": unasked}
            return await verdict(run, name, *right, fault=fault)

        scenario(finish, name)(lambda client: stored(flow, name))

    for state in states:
        register_one(f"{flow.name}: {state}")
