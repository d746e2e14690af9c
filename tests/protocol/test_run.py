"""What someone gets who writes the protocol's TypeScript as Python."""

import pickle

import pytest

import osprotocol
from osprotocol import Context, RunOptions, Timeout, task, testing, workflow
from osprotocol.errors import InvalidOptionError, InvalidValueError


@workflow(name="protocol.plain")
async def plain(ctx: Context) -> str:
    return "done"


@workflow(name="protocol.fetch")
async def fetch(ctx: Context, url: str, timeout: int = 1) -> None:
    await ctx.wait_for_approval("Fetch?")


@task(name="protocol.double")
def double(number: int) -> int:
    return 2 * number


def test_options_with_an_output_type_equal_those_without():
    options = RunOptions[str](timeout=Timeout(ms=5))
    assert options == pickle.loads(pickle.dumps(options)) == RunOptions(timeout=Timeout(ms=5))


@pytest.mark.parametrize(
    "create",
    [
        lambda: osprotocol.run(plain, RunOptions()),
        lambda: osprotocol.run(plain, {"timeout": {"ms": 30000}, "onStatusChange": print}),
        lambda: plain.create_run(timeout=30),
        lambda: fetch.create_run(RunOptions()),
        lambda: fetch.create_run("url", 1, RunOptions()),
        lambda: fetch.create_run("url", options=RunOptions()),
        lambda: fetch.create_run({"timeout": {"ms": 30000}}),
        lambda: double.create_run(1, retry=3),
    ],
    ids=["object", "dict", "keyword", "as argument", "after arguments", "named", "dict as argument", "task"],
)
def test_options_among_the_arguments_are_referred_to_with_options(create):
    with pytest.raises(InvalidValueError, match=r"with_options\(\.\.\.\)"):
        create()


@pytest.mark.parametrize("arguments", [{"url": "a", "timeout": "soon"}, {"url": {}}, {"url": {"limit": 1, "page": 2}}])
def test_another_wrong_argument_gets_no_advice_about_options(arguments):
    with pytest.raises(InvalidValueError) as caught:
        fetch.create_run(**arguments)
    assert "with_options" not in str(caught.value)


def test_the_error_for_a_limit_as_a_dict_shows_the_call_to_write():
    with pytest.raises(InvalidOptionError, match=r"cannot be a dict; write Limit\(runs=1, when_full='reject'\)"):
        plain.with_options({"limit": {"runs": 1, "whenFull": "reject"}})


def test_the_error_for_all_options_in_one_dict_shows_the_call_to_write():
    with pytest.raises(InvalidOptionError, match=r"write RunOptions\(timeout=\.\.\., on_failed=\.\.\.\)"):
        RunOptions({"timeout": {"ms": 30000}, "onFailed": print})


async def test_the_repr_of_a_run_has_its_workflow_id_and_status():
    async with testing.connect():
        run = plain.create_run()
        assert repr(run) == "<run of protocol.plain: not started, pending>"
        await (await run.start()).result
        assert repr(run) == f"<run of protocol.plain: {run.id}, completed>"


def test_a_timeout_takes_its_milliseconds_by_position():
    assert Timeout(1_000) == Timeout(ms=1_000)
