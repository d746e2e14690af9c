"""A customer's name in everything that a run can hold, and a search for it in every table. For both engines."""

from datetime import timedelta

import httpx2
from pydantic import BaseModel

from osprotocol import Context, step, task, workflow
from tests.served import Served

NAME = "Zebrastripe"


class Refund(BaseModel):
    to: str


@step(title="Look up {customer}")
async def look_up(customer: str) -> str:
    return customer * 10_000


@workflow(name="erased_child")
async def notify(ctx: Context, customer: str) -> str:
    return customer


@task(name="erased_welcome")
def welcome(customer: str) -> str:
    return customer


@task(name="erased_sign_up")
def sign_up(customer: str) -> None:
    welcome.delay(customer)


@workflow(name="erased_account")
async def account(ctx: Context, customer: str) -> None:
    await ctx.start(sign_up, customer)
    (await ctx.wait_for_call("close")).reply(customer)


async def leave_started_runs(client):
    run = await account.with_options(labels={"customer": NAME}).start(NAME)
    await run.call("close", NAME, id=NAME)
    for started in (sign_up, welcome):  # the clock does not wait for their threads
        (one,) = (await client.runs(workflow=started.name)).items
        await (await client.get(one.id)).wait()
    await client.clock.advance(timedelta(seconds=1))


@workflow(name="erased", title="Refund {customer}")
async def refund(ctx: Context, customer: str) -> None:
    ctx.log(f"refunding {customer}")
    await ctx.step(look_up, customer)
    await ctx.run(notify, customer)
    await ctx.wait_for_approval(f"Refund {customer}?", payload=Refund(to=customer), edit=Refund)
    await ctx.wait_for_message("paid")
    await ctx.wait_for_input(f"Note on {customer}?")
    await ctx.sleep(timedelta(days=1))


async def leave_traces(client):
    """Makes a run and its retry, both ended, partly over HTTP. Returns their ids."""
    async with Served(client) as served, httpx2.AsyncClient(base_url=f"{served.url}/api/v1", trust_env=False) as http:
        await served.token_of("ann")
        _, secret = await served.services.tokens.add("ann", "test", ("operator", "approver"), by="tests")

        async def post(path, key, **body):
            headers = {"Authorization": f"Bearer {secret}", "Idempotency-Key": key}
            answer = (await http.post(path, json=body, headers=headers)).raise_for_status().json()
            await client.clock.settle()
            return answer

        start = {"workflow": "erased", "input": {"customer": NAME}}
        options = {"labels": {"customer": NAME}, "idempotencyKey": "refund"}
        first = (await post("/runs", "start", **start, options=options))["id"]
        await post("/runs", "the same start", **start, options=options)
        await post(f"/runs/{first}/approve", "vote", reason=f"{NAME} called", value={"to": f"Mrs {NAME}"})
        run = await client.get(first)
        await run.send("paid", NAME, id=NAME)
        await run.send("unread", NAME * 10_000)
        await client.clock.settle()
        await post(f"/runs/{first}/respond", "answer", value=NAME)
        await post(f"/runs/{first}/cancel", "cancel", reason=f"{NAME} left")
        second = (await post(f"/runs/{first}/retry", "retry"))["id"]
        await post(f"/runs/{second}/cancel", "cancel", reason=f"{NAME} left")
    await client.clock.advance(timedelta(seconds=1))
    return first, second


def tables_with_the_name(rows_by_table):
    return sorted(table for table, rows in rows_by_table.items() if NAME in repr(rows))
