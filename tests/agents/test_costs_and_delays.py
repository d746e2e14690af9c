"""What all adapters do with prices, with `Retry-After`, and with a tool's own approval."""

import pytest

from osprotocol import Budget, Retry, current_step, testing, workflow
from osprotocol.agents import Allow, Ask
from osprotocol.agents._hosted import as_step
from osprotocol.agents._prices import spend
from osprotocol.agents.policy import names

pytestmark = pytest.mark.agents


async def spent(model, budget=None, **usage):
    async def ask():
        spend(current_step(), model, **{"input_tokens": 1_000_000, "output_tokens": 0} | usage)

    @workflow(name="prices", budget=budget)
    async def flow(ctx):
        await as_step("model", None, ask)

    async with testing.connect():
        execution = await flow.start()
        await execution.result
        return (await execution.refresh()).snapshot.spending.usd, [line.message for line in await execution.read_logs()]


@pytest.mark.parametrize("model", ["gpt-4o", "openai:gpt-4o", "litellm/openai/gpt-4o"])
async def test_a_model_has_its_price_however_it_is_named(model):
    assert await spent(model) == (2.5, [])


async def test_cached_tokens_cost_less():
    assert (await spent("gpt-4o", cache_read_tokens=1_000_000))[0] == 1.25


async def test_an_unknown_price_is_reported_to_a_run_with_a_budget_in_dollars():
    assert await spent("homemade") == (0, [])
    assert "no price is known for model 'homemade'" in (await spent("homemade", Budget(usd=1)))[1][0]


class SlowDownError(Exception):
    def __init__(self, headers):
        self.headers = headers


@pytest.mark.parametrize(
    ("headers", "seconds"),
    [
        ({"Retry-After": "30"}, 30),
        ({"retry-after-ms": "1500", "retry-after": "2"}, 1.5),
        ({"Retry-After": "Thu, 01 Jan 2026 00:01:00 GMT"}, 60),
        ({"Retry-After": "soon"}, 0),
    ],
)
async def test_a_retry_waits_as_long_as_the_provider_says(headers, seconds):
    times = []

    async def ask():
        times.append(client.clock.now())
        if len(times) == 1:
            raise RuntimeError from SlowDownError(headers)

    @workflow(name="delays")
    async def flow(ctx):
        await as_step("model", None, ask, settings={"retry": Retry(1, delay_ms=0)})

    async with testing.connect() as client:
        await (await flow.start()).result
    assert (times[1] - times[0]) / 1e6 == seconds


def matching(tool, arguments):
    match tool:
        case "pay":
            return Allow()
    return Ask()


POLICIES = {
    "key": ({"pay": Allow()}, True),
    "wildcard": ({"*": Allow()}, False),
    "comparison": (lambda tool, _: Ask() if tool != "pay" else Allow(), True),
    "membership": (lambda tool, _: Allow() if tool in {"pay", "read"} else Ask(), True),
    "lookup": (lambda tool, _: {"pay": Allow()}.get(tool, Ask()), True),
    "match": (matching, True),
    "all others": (lambda tool, _: Ask() if tool == "delete" else Allow(), False),
    "pattern": (lambda tool, _: Allow() if tool.startswith("p") else Ask(), False),
}


@pytest.mark.parametrize("policy", POLICIES)
def test_whether_a_policy_names_a_tool(policy):
    assert names(POLICIES[policy][0], "pay", {}) is POLICIES[policy][1]
