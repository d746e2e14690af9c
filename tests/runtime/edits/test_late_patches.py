"""A patch that is added after its change was deployed fits the runs of both codes."""

import pytest

WAIT = "\nawait ctx.wait_for_message('go')"


async def results(app, *codes):
    """Start a run with each code but the last, and finish all with that."""
    for code in codes[:-1]:
        await app.deploy(code)
        await app.start()
    await app.deploy(codes[-1])
    assert [one.problem for one in await app.check()] == [None] * len(app.runs)
    await app.wake()
    assert app.is_done
    return [await run.result for run in app.runs]


@pytest.mark.parametrize(
    "code",
    [
        "if new := {}:\n    await ctx.step(screen)\nawait ctx.step(charge)",
        "if not (new := {}):\n    await ctx.step(screen)",
        "await ctx.step(charge, 6 if (new := {}) else 5)",
        "if new := {}:\n    ctx.uuid()",
        "await ctx.step(charge.with_options(ignore_changes=('cents',)), new := {})",
        "await ctx.first(ctx.sleep(9 + (new := {})), ctx.wait_for_message('go'))\nreturn new",
        "for _ in range(9):\n    if new := {}:\n        ctx.now()\n    await ctx.step(charge)",
        "if new := {0}:\n    await ctx.step(screen)\nawait ctx.step(charge)\nif not {0}:\n    await ctx.step(screen)",
        "await ctx.first(ctx.wait_for_approval(str(new := {})), ctx.wait_for_message('go'))\nreturn new",
    ],
)
async def test_each_run_goes_the_way_that_it_went(app, code):
    codes = [f"{code.format(one)}{WAIT}\nreturn new" for one in (False, True, "ctx.patched('late')")]
    assert await results(app, *codes) == [False, True]


@pytest.mark.slow
async def test_many_late_patches_are_told_apart(app):
    code = "new = []\nfor n in range(8):\n    new.append({})\n    await ctx.step(charge, [n, new[-1]])"
    codes = [f"{code.format(one)}{WAIT}\nreturn sum(new)" for one in (False, "n > 4", True, "ctx.patched(f'p{n}')")]
    assert await results(app, *codes) == [0, 3, 8]


async def test_a_patch_that_the_journal_does_not_need_stays_false(app):
    repair = f"if ctx.patched('late'):\n    await ctx.step(screen)\nother = ctx.patched('other'){WAIT}\nreturn other"
    assert await results(app, "await ctx.step(screen)" + WAIT, repair) == [False]


async def test_a_patch_that_fits_only_in_part_is_not_recorded(app):
    await app.deploy("await ctx.step(screen)\nawait ctx.step(charge)" + WAIT)
    await app.start()
    await app.deploy("if ctx.patched('late'):\n    await ctx.step(screen)\nawait ctx.sleep(1)")
    await app.wake()
    assert app.request.payload["key"] == "2"
    await app.runs[0].cancel(graceful=False)
    assert "patch.taken" not in [event.type async for event in app.runs[0].events()]


async def test_an_open_request_behind_an_old_patch_can_still_be_reworded(app):
    ask = "await ctx.first(ctx.wait_for_approval({!r}), ctx.wait_for_message('go'))\nreturn 1"
    assert await results(app, ask.format("a"), f"if ctx.patched('p'):\n    ctx.now()\n{ask.format('b')}") == [1]


@pytest.mark.parametrize("was_new", [False, True])
@pytest.mark.parametrize("options", ["", "retry=1"])
async def test_a_retry_goes_the_way_that_the_failed_attempt_went(app, was_new, options):
    code = "try:\n    await ctx.step(charge)\nfinally:\n    await ctx.step(mail, 1, str({}))"
    app.fails.add("charge")
    await app.deploy(code.format(was_new), options=options)
    await app.start()
    await app.deploy(code.format("ctx.patched('late')"))
    await (app.clock.advance(600) if options else app.retry())
    await app.settle()
    assert (app.is_done, app.done) == (True, ["charge", str(was_new), "charge"])


async def test_each_patch_that_does_not_matter_costs_one_rehearsal(app):
    await app.deploy("await ctx.step(charge)" + WAIT)
    await app.start()
    await app.deploy("passes.append([ctx.patched(f'p{n}') for n in range(7)])\nawait ctx.sleep(1)", "passes = []")
    await app.wake()
    assert len(app.module.passes) == 2 + 7
