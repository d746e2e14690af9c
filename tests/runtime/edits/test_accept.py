"""`accept` never lets a call happen twice, and one answer can cover one edit at every position."""

import pytest

WAIT = "\nawait ctx.wait_for_message('go')"
ALIKE = {"action": "accept", "alike": True}
LOOP = "for to in range(4):\n    await ctx.step(mail, {})" + WAIT


async def edit(app, old, *new):
    await app.deploy(old)
    await app.start()
    await app.deploy(*new)
    await app.wake()


@pytest.mark.parametrize(
    ("later", "steps"),
    [
        ("await ctx.step(charge)", ""),
        ("await helper(ctx)", "async def helper(ctx):\n    await ctx.step(charge)"),
        ("await ctx.step(TABLE[0])", "TABLE = {0: charge}"),
        ("await shop.pay(ctx)", "class Shop:\n    def pay(self, ctx):\n        return ctx.step(charge)\nshop = Shop()"),
        ("await ctx.step(bill)", "@step(name='charge')\ndef bill(): ..."),
    ],
)
async def test_the_record_of_a_step_that_runs_later_is_not_offered(app, later, steps):
    await edit(app, "await ctx.step(charge)" + WAIT, f"await ctx.step(screen){WAIT}\n{later}", steps)
    assert "accept" not in app.request.payload


async def test_a_record_is_not_offered_to_a_call_of_the_same_step_that_was_put_before_it(app):
    old = "await ctx.step(mail, 1, 'receipt')" + WAIT
    await edit(app, old, f"await ctx.step(mail, 1, 'welcome')\n{old}")
    assert "accept" not in app.request.payload
    assert "ignore_changes" not in app.request.prompt


@pytest.mark.parametrize(("answer", "count"), [("accept", 2), ("retry", 3)])
async def test_the_call_whose_record_was_given_away_asks_once(app, answer, count):
    receipt = "\nawait ctx.step(mail, 1, 'receipt')"
    await edit(app, receipt + WAIT, "await ctx.step(mail, 1, 'welcome')" + WAIT + receipt * 2)
    await app.answer("accept")
    await app.answer(answer)
    assert (app.is_done, app.done) == (True, ["receipt"] * count)


async def test_an_answer_is_not_taken_by_later_code_that_calls_both_steps(app):
    await edit(app, "await ctx.step(charge)" + WAIT, "await ctx.step(screen)" + WAIT)
    await app.runs[0].pause()
    await app.answer("accept")
    await app.deploy(f"await ctx.step(screen){WAIT}\nawait ctx.step(charge, 6)")
    await app.runs[0].resume()
    await app.settle()
    assert (app.request.payload["reason"], app.done) == ("mismatch", ["charge"])


async def test_a_plain_accept_is_for_one_position(app):
    await edit(app, LOOP.format("to, 'a'"), LOOP.format("to, 'b'"))
    await app.answer("accept")
    assert app.request.payload["key"] == "2"


@pytest.mark.slow
async def test_alike_holds_at_every_position_through_later_deploys(app):
    await edit(app, LOOP.format("to, 'a'"), LOOP.format("to, 'b'") + WAIT)
    await app.answer(ALIKE)
    await app.deploy(LOOP.format("to, 'b'") + WAIT + "\nreturn 1")
    await app.wake()
    assert (app.is_done, app.done) == (True, ["a"] * 4)


async def test_alike_covers_no_other_argument(app):
    await edit(app, LOOP.format("to, 'a'"), LOOP.format("to * to, 'b'"))
    await app.answer(ALIKE)
    assert app.request.payload["key"] == "3"


async def test_alike_covers_no_later_edit(app):
    await edit(app, LOOP.format("to, 'a'"), LOOP.format("to, 'b'") + WAIT)
    await app.answer(ALIKE)
    await app.deploy(LOOP.format("to, 'c'") + WAIT)
    await app.wake()
    assert app.request.payload["key"] == "1"


@pytest.mark.parametrize("call", ["step", "run"])
async def test_the_call_whose_record_a_retry_gave_away_asks_too(app, call):
    send = f"@{call.replace('run', 'task')}(ignore_changes=('text',))\nasync def send(text): await effect(text)"
    body = "try:\n    await ctx.step(charge)\n    await ctx.{0}(send, 'paid')\nfinally:\n    await ctx.{0}(send, 'bye')"
    app.fails.add("charge")
    await app.deploy(body.format(call), send)
    await app.start()
    await app.retry()
    await app.answer("accept")
    await app.answer("accept")
    assert (app.is_done, app.done.count("bye")) == (True, 1)


async def test_a_message_is_not_offered_to_a_wait_that_was_put_before_its_own(app):
    await app.deploy(WAIT * 2)
    await app.start()
    await app.wake()
    await app.deploy("await ctx.wait_for_message('ready')" + WAIT * 2)
    await app.wake()
    assert "accept" not in app.request.payload


async def test_the_call_whose_record_was_given_away_is_known_by_keyword_too(app):
    await edit(
        app, "await ctx.step(charge, 9)" + WAIT, f"await ctx.step(charge, 1){WAIT}\nawait ctx.step(charge, cents=9)"
    )
    await app.answer("accept")
    await app.answer("accept")
    assert (app.is_done, app.done) == (True, ["charge"])
