"""A `partial` of a task or workflow is the same call with all its arguments. Other wrappers lose options, and warn."""

import pytest

WAIT = "\nawait ctx.wait_for_message('go')"
PUSH = """
from functools import partial

@{decorator}
async def push({context}tenant: str, record: int) -> str:
    await {effect}f"{{tenant}}{{record}}")
    return f"{{tenant}}{{record}}"

@step
async def note(name: str):
    await effect(name)
"""


def push(kind="task", options=""):
    context, effect = ("ctx, ", "ctx.step(note, ") if kind == "workflow" else ("", "effect(")
    return PUSH.format(decorator=f"{kind}(name='partials.push', {options})", context=context, effect=effect)


async def run(app, body, steps):
    await app.deploy(body, steps)
    await app.start()
    return app.runs[0]


async def warnings_of(execution):
    return [line.message for line in await execution.read_logs() if line.level == "warning"]


CALLS = {
    "map": "ctx.map(partial(push, 'a'), [1])",
    "map over a set": "ctx.map(partial(push, 'a'), {1})",
    "keyword": "ctx.map(partial(push, record=1), ['a'])",
    "with the context": "ctx.map(partial(push, ctx, 'a'), [1])",
    "hosted": "ctx.host(ctx.map(partial(push, 'a'), [1]))",
    "run": "ctx.run(partial(push, 'a'), 1)",
    "overridden keyword": "ctx.run(partial(partial(push, record=2), 'a'), record=1)",
    "start": "ctx.start(partial(push, 'a'), 1)",
}


@pytest.mark.parametrize("kind", ["task", "workflow"])
@pytest.mark.parametrize("call", CALLS)
async def test_a_partial_starts_one_run_however_often_it_is_replayed(app, kind, call):
    await run(app, f"await {CALLS[call]}{WAIT}", push(kind))
    await app.wake()
    started = await app.client.runs(workflow="partials.push")
    assert (app.is_done, app.done, len(started.items)) == (True, ["a1"], 1)


async def test_a_limit_sees_the_bound_argument(app):
    limit = "limit=Limit(starts=1, per=60, key=lambda tenant, record: tenant)"
    await run(
        app, "await ctx.gather(*(ctx.map(partial(push, tenant), [1, 2]) for tenant in 'ab'))", push("task", limit)
    )
    assert sorted(app.done) == ["a1", "b1"]


async def test_a_retry_repeats_only_the_failed_item(app):
    app.fails.add("a2")
    await run(app, "return await ctx.map(partial(push, 'a'), [1, 2, 3], max_concurrency=1)", push())
    await app.retry()
    assert (await app.runs[0].result, app.done) == (["a1", "a2", "a3"], ["a1", "a2", "a2", "a3"])


async def test_a_deploy_may_turn_a_gather_into_a_map_of_a_partial(app):
    await run(app, "await ctx.gather(*(ctx.run(push, 'a', record) for record in (1, 2)))" + WAIT, push())
    await app.deploy("await ctx.map(partial(push, 'a'), (1, 2))" + WAIT, push())
    await app.wake()
    assert (app.is_done, sorted(app.done)) == (True, ["a1", "a2"])


async def test_a_changed_bound_argument_stops_the_run(app):
    await run(app, "await ctx.map(partial(push, 'a'), [1])" + WAIT, push())
    await app.deploy("await ctx.map(partial(push, 'b'), [1])" + WAIT, push())
    await app.wake()
    assert (app.request.payload["reason"], app.done) == ("mismatch", ["a1"])


LAMBDA = "await ctx.map(lambda record: push('a', record), [1, 2, 3])"
LOCAL = "async def push_one(record):\n    await push('a', record)\nawait ctx.map(push_one, [1, 2, 3])"


@pytest.mark.parametrize("body", [LAMBDA, LOCAL], ids=["lambda", "local function"])
@pytest.mark.parametrize(
    ("kind", "options", "lost"),
    [
        ("task", "limit=Limit(1), retry=3", "limit, retry"),
        ("task", "queue='slow'", "queue"),
        ("step", "at_most_once=True", "at_most_once"),
    ],
)
async def test_a_wrapper_that_loses_options_gets_one_warning_with_the_partial(app, body, kind, options, lost):
    (warning,) = await warnings_of(await run(app, body, push(kind, options)))
    assert f"do not apply: {lost}. " in warning
    assert "ctx.map(partial(push, " in warning


@pytest.mark.parametrize(
    ("body", "options"), [(LAMBDA, ""), (f"@step\n{LOCAL}", "retry=3")], ids=["no options", "decorated step"]
)
async def test_other_direct_calls_get_no_warning(app, body, options):
    execution = await run(app, body, push("task", options))
    assert (app.is_done, await warnings_of(execution)) == (True, [])


@pytest.mark.parametrize("has_failed", [False, True])
async def test_following_the_warning_repeats_no_finished_item(app, has_failed):
    app.fails.update(["a3"] * has_failed)
    await run(app, LAMBDA + WAIT, push("task", "timeout=9"))
    patched = f"if ctx.patched('bind'):\n    await ctx.map(partial(push, 'a'), [1, 2, 3])\nelse:\n    {LAMBDA}"
    await app.deploy(patched + WAIT, push("task", "timeout=9"))
    if has_failed:
        await app.retry()
    await app.wake()
    assert (app.is_done, app.done.count("a1")) == (True, 1)


@pytest.mark.parametrize(
    ("slip", "advice"),
    [
        ("ctx.run(charge, 1)", "write ctx.step(charge, ...)"),
        ("ctx.start(partial(charge, 1))", "write ctx.step(charge, ...)"),
        ("ctx.gather(ctx.sleep(1), ctx.start(charge))", "write ctx.step(charge, ...)"),
        ("ctx.run('push', 1)", "write ctx.run(workflow, arguments)"),
        ("ctx.gather([ctx.step(charge)])", "ctx.gather(*operations)"),
        ("ctx.gather(ctx.step(charge, cents) for cents in [1])", "ctx.gather(*operations)"),
        ("ctx.first([ctx.sleep(1)])", "ctx.first(*operations)"),
        ("ctx.map(lambda record: ctx.run(push, 'a', record), [1])", "ctx.map(partial("),
        ("ctx.map(partial(push, tenant='a'), [1])", "ctx.map(partial(push, tenant), items)"),
        ("ctx.map(push, [('a', 1)])", "ctx.map(partial(push, "),
    ],
)
async def test_the_error_for_a_slip_says_what_to_write(app, slip, advice):
    execution = await run(app, f"await {slip}", push())
    assert advice in execution.snapshot.error.message


async def test_a_map_whose_results_hide_the_slip_warns(app):
    (warning,) = await warnings_of(await run(app, "await ctx.map(push, [('a', 1)], return_exceptions=True)", push()))
    assert "ctx.map(partial(push, tenant), items)" in warning


async def test_the_worker_logs_a_lambda_once_for_all_runs(app, caplog):
    await run(app, LAMBDA, push("task", "retry=1"))
    await app.start()
    assert caplog.text.count("ctx.map(partial(push") == 1


async def test_a_decorator_above_a_task_is_told_to_move(app):
    traced = "import functools\n@functools.wraps(push)\nasync def traced(*args):\n    return await push(*args)"
    execution = await run(app, "await ctx.map(partial(traced, 'a'), [1])", push("task", "retry=1") + traced)
    assert "above the other decorators" in (await warnings_of(execution))[0]
