"""Options as dicts, with the protocol's keys or ours, mean what their classes mean."""

import inspect
from datetime import timedelta

import pytest

import osprotocol
from osprotocol import ApprovalConfig, Cancel, Context, Retry, RunOptions, Timeout, step, task, testing, workflow
from osprotocol.errors import InvalidOptionError, InvalidValueError, RunFailedError
from osprotocol.protocol._camel import to_camel


async def sleep_a_minute(ctx: Context) -> str:
    await ctx.sleep(60)
    return "done"


plain = workflow(name="dicts.plain")(sleep_a_minute)


@workflow(name="dicts.echo")
async def echo(ctx: Context, settings: dict | None = None) -> dict | None:
    return settings


@workflow(name="dicts.ask")
async def ask(ctx: Context) -> bool:
    return (await ctx.wait_for_approval("Go?", config={"timeoutMs": 5000, "autoApproveOnTimeout": True})).approved


def nothing() -> None: ...


TAKERS = {
    "RunOptions": lambda given: RunOptions(**given),
    "with_options keywords": lambda given: plain.with_options(**given).run_options,
    "with_options": lambda given: plain.with_options(given).run_options,
    "create_run": lambda given: plain.create_run(given).options,
    "workflow keywords": lambda given: workflow(name="dicts.defined", **given)(sleep_a_minute).options,
    "workflow": lambda given: workflow(name="dicts.defined", options=given)(sleep_a_minute).options,
}
STEP_TAKERS = {
    "step": lambda given: step(**given)(nothing).__osp_step__.options,
    "with_options": lambda given: step(nothing).with_options(**given).__osp_step__.options,
    "task": lambda given: task(name="dicts.task", **given)(nothing)._step.options,
}
OF_STEPS = [
    ("timeout", {"ms": 30000, "onTimeout": "fail"}, Timeout(ms=30000)),
    ("retry", {"attempts": 2, "delayMs": 5, "should_retry": bool}, Retry(2, delay_ms=5, should_retry=bool)),
]
OF_RUNS = [*OF_STEPS, ("cancel", {"gracefulTimeoutMs": timedelta(seconds=1)}, Cancel(graceful_timeout_ms=1000))]


@pytest.mark.parametrize("taker", TAKERS)
@pytest.mark.parametrize(("option", "given", "expected"), OF_RUNS)
def test_a_run_takes_a_dict_for_an_option(taker, option, given, expected):
    assert getattr(TAKERS[taker]({option: given}), option) == expected


@pytest.mark.parametrize("taker", STEP_TAKERS)
@pytest.mark.parametrize(("option", "given", "expected"), OF_STEPS)
def test_a_step_takes_a_dict_for_an_option(taker, option, given, expected):
    assert getattr(STEP_TAKERS[taker]({option: given}), option) == expected


@pytest.mark.parametrize("kind", [Timeout, Retry, Cancel, ApprovalConfig, RunOptions])
def test_a_typed_dict_has_every_argument_in_both_spellings(kind):
    names = set(inspect.signature(kind).parameters)
    if kind is RunOptions:
        names |= set(inspect.signature(plain.with_options).parameters) - {"options"}
    assert set(getattr(osprotocol, f"{kind.__name__}Dict").__annotations__) == names | set(map(to_camel, names))


@pytest.mark.parametrize(
    ("given", "problem"),
    [
        ({"onStatusChanged": print}, r"\.onStatusChanged: is not a known option; did you mean 'onStatusChange'"),
        ({"retry": {"delay": 1}}, r"\.retry\.delay: is not a known option; did you mean 'delay_ms'"),
        ({"timeout": {"seconds": 1}}, r"\.timeout\.seconds: is not a known option; options are ms, on_timeout"),
        ({"cancel": {1: 1}}, r"\.cancel\.1: is not a known option"),
        ({"limit": {"concurrency": 1}}, r"\.limit\.concurrency: is not a known option; options are runs"),
        ({"timeout": {}}, r"\.timeout: needs the key 'ms'"),
        ({"timeout": {"ms": "1"}}, r"Timeout\.ms: must be whole milliseconds"),
        ({"retry": {"delayMs": 1, "delay_ms": 2}}, "has both 'delay_ms' and 'delayMs'"),
        ({"key": "a", "idempotencyKey": "b"}, "has both 'key' and 'idempotency_key'"),
    ],
)
@pytest.mark.parametrize("taker", ["with_options", "create_run"])
def test_a_mistake_in_a_dict_is_named(taker, given, problem):
    with pytest.raises(InvalidOptionError, match=problem):
        TAKERS[taker](given)


def test_the_names_of_labels_are_not_respelled():
    assert plain.create_run({"labels": {"tenantId": "a"}}).options.labels == {"tenantId": "a"}


def test_a_keyword_overrides_the_dict():
    assert plain.with_options({"idempotencyKey": "a"}, key="b").run_options.idempotency_key == "b"


@pytest.mark.parametrize(
    "create",
    [
        lambda keyed: keyed.with_options({"retry": 1}).create_run(),
        lambda keyed: keyed.create_run({"retry": 1}),
        lambda keyed: keyed.create_run(RunOptions(retry=Retry(1))),
    ],
    ids=["with_options", "dict", "object"],
)
def test_earlier_options_stay(create):
    assert create(plain.with_options(key="a")).options == RunOptions(idempotency_key="a", retry=Retry(1))


def test_the_options_of_one_run_leave_the_workflow_alone():
    plain.create_run({"retry": 1})
    assert plain.create_run().options == RunOptions()


async def test_the_options_of_the_protocols_example_take_effect():
    statuses = []
    options = {"timeout": {"ms": 30}, "retry": {"attempts": 3, "delayMs": 1000}, "onStatusChange": statuses.append}
    async with testing.connect() as client:
        execution = await client.create_run(plain, options).start()
        await client.clock.advance(50)
        with pytest.raises(RunFailedError):
            await execution.result
        attempts = execution.snapshot.attempt
    assert (attempts, statuses) == (4, ["pending", "in-progress", "failed"])


def test_the_blocking_client_takes_the_options_too(osp):
    assert osp.create_run(plain, {"key": "a"}).start().id == osp.start(plain.with_options(key="a")).id


def test_a_workflow_with_a_parameter_gets_the_dict_as_its_argument(osp):
    assert osp.create_run(echo, {"timeout": {"ms": 1}}).start().result() == {"timeout": {"ms": 1}}


@pytest.mark.parametrize(("method", "given"), [("start", {"key": "a"}), ("start_many", [{"key": "a"}])])
def test_the_input_of_a_start_is_never_taken_for_options(osp, method, given):
    with pytest.raises(InvalidValueError):
        getattr(osp, method)(plain, given)


def test_an_approval_takes_its_config_as_a_dict(osp):
    run = osp.start(ask)
    osp.clock.advance(5)
    assert run.result() is True


async def test_a_wrong_key_in_the_config_of_a_gate_is_named():
    async with testing.connect():
        execution = await plain.start()
        with pytest.raises(InvalidOptionError, match=r"config\.requiredApprovers: .* 'requiredApprovals'"):
            await execution.wait_for_approval(config={"requiredApprovers": 2})
