"""Keys, joins, child runs and a schedule with the label ``tenant``, which is an ordinary label in 0.6.0."""

from osprotocol import Context, Limit, workflow

from ..fourth_release.stops import LAST, asking, continued
from ..scenario import ended, scenario
from .verdicts import DONE, FAILED, WAITING, act, close, judged, register, stored, verdict

ACME = {"tenant": "acme"}
CLOSED = "completed after close"


@workflow
async def tenants_invoice(ctx: Context, name: str):
    await ctx.step(act, name, "bill")
    await close(ctx, name)
    return ctx.labels.get("tenant")


def _register_key(name, first, second):
    """Register a run with a key and the labels `first`. A start with that key and `second` must get the same run."""

    async def finish(client, run):
        run = await continued(run)
        result = await verdict(run, name, "completed after nothing" if name.endswith("completed") else CLOSED)
        again = await tenants_invoice.with_options(key=name, labels=second).start(name)
        return [result, again.id == run.id]

    @scenario(finish, name)
    async def prepare(client):
        flow = tenants_invoice.with_options(key=name, labels=first)
        return await (ended(await flow.start(name)) if name.endswith("completed") else stored(flow, name))


for _state in (WAITING, FAILED, "completed"):
    _register_key(f"key that its tenant repeats: {_state}", ACME, ACME)
_register_key("key of a tenant, repeated without one: waiting", ACME, {})
_register_key("key without a tenant, repeated with one: waiting", {}, ACME)

_SHARED = "key that another tenant repeats: completed"


async def start_as_another_tenant(client, run):
    other = await tenants_invoice.with_options(key=_SHARED, labels={"tenant": "globex"}).start(_SHARED)
    fault = ("a key returns another tenant's run", "for acme after nothing")
    result = judged(_SHARED, f"for {await other.result}", "for globex after bill, close", fault=fault)
    return [result, (await tenants_invoice.with_options(key=_SHARED, labels=ACME).start(_SHARED)).id == run.id]


@scenario(start_as_another_tenant, _SHARED)
async def shared_key(client):
    return await ended(await tenants_invoice.with_options(key=_SHARED, labels=ACME).start(_SHARED))


@workflow(limit=Limit(1, when_full="join"))
async def tenants_rebuild(ctx: Context, name: str):
    await close(ctx, name)


_JOINED = "key that joined a run of its tenant: waiting"


async def join_and_repeat_the_key(client, run):
    joined = await tenants_rebuild.with_options(labels=ACME).start(_JOINED)
    result = await verdict(await continued(run), _JOINED, CLOSED)
    repeated = await tenants_rebuild.with_options(key="joined", labels=ACME).start(_JOINED)
    return [result, joined.id == run.id, repeated.id == run.id]


@scenario(join_and_repeat_the_key, _JOINED)
async def joined_key(client):
    run = await stored(tenants_rebuild.with_options(labels=ACME), _JOINED)
    assert (await tenants_rebuild.with_options(key="joined", labels=ACME).start(_JOINED)).id == run.id
    return run


@workflow
async def tenants_receipt(ctx: Context, name: str, what: str):
    await ctx.step(act, name, what)


@workflow(labels=ACME)
async def tenants_parent(ctx: Context, name: str):
    """Its child and the run that it starts have no tenant in 0.6.0."""
    await ctx.start(tenants_receipt.with_options(key=name), name, "receipt")
    await ctx.run(tenants_receipt, name, "child")
    await close(ctx, name)


def _register_parent(state):
    name = f"{tenants_parent.name}: {state}"

    async def finish(client, run):
        result = await verdict(await continued(run), name, CLOSED)
        await (await tenants_receipt.with_options(key=name, labels=ACME).start(name, "receipt")).wait()
        return [result, DONE[name]]

    @scenario(finish, name)
    async def prepare(client):
        run = await stored(tenants_parent, name)
        await (await tenants_receipt.with_options(key=name).start(name, "receipt")).wait()
        return run


_register_parent(WAITING)
_register_parent(FAILED)


@workflow(labels=ACME)
async def tenants_reminder(ctx: Context, name: str):
    (await ctx.wait_for_approval(LAST, approvers=["ann"], remind=3_600, escalate=7_200, escalate_to=["bob"])).require()
    await ctx.step(act, name, "close")


register(tenants_reminder, [WAITING], CLOSED)
_TRIGGERED = "run that a person triggered from a tenant's schedule: waiting"


async def approve_the_triggered_run(client, run):
    return [await verdict(await continued(run), _TRIGGERED, CLOSED), await run.result]


@scenario(approve_the_triggered_run, _TRIGGERED)
async def triggered(client):
    run = tenants_invoice.with_options(labels=ACME).create_run(_TRIGGERED)
    schedule = await client.schedule("monthly", "0 3 1 * *", run)
    await schedule.pause()
    return await asking(await schedule.trigger(by="cy"), LAST)
