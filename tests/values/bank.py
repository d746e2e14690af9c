"""A bank whose transfers can fail, and retries of the code that calls it."""

from types import SimpleNamespace

import pytest

from osprotocol import current_step, testing, workflow
from osprotocol.errors import StepFailedError

WORLD = SimpleNamespace()


@pytest.fixture(autouse=True)
def _fresh_world():
    WORLD.paid, WORLD.down, WORLD.keys = [], {"a"}, []
    WORLD.books = {"all": []}
    BANK.calls = 0


def transfer(name):
    WORLD.keys.append((name, current_step().idempotency_key))
    if name in WORLD.down:
        raise ConnectionError(name)
    WORLD.paid.append(name)
    return name


class Bank:
    calls = 0

    def pay(self, name):
        self.calls += 1
        return transfer(name)


BANK = Bank()


async def retried(client, body):
    """A run of the code that has failed, and is retried when all is well."""

    async def flow(ctx):
        return await body(ctx)

    run = await workflow(name="values.retries")(flow).start()
    assert await run.wait() == "failed"
    WORLD.down.clear()
    again = await run.retry()
    await client.clock.settle()
    return again


async def outcome(body):
    async with testing.connect() as client:
        run = await retried(client, body)
        return await run.result


def behind_a_failure(call):
    """Code that calls something with 1 after a failure, and with 2 after a success."""

    async def body(ctx):
        try:
            await ctx.step(transfer, "a")
        except StepFailedError as error:
            await ctx.step(*call(1))
            raise RuntimeError("provisional") from error
        return await ctx.step(*call(2))

    return body


async def question(client, body):
    run = await retried(client, body)
    for _ in range(1_000):
        if (await run.refresh()).requests or run.status.is_final:
            break
        await client.clock.settle()
    return run, run.requests[0]
