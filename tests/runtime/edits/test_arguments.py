"""Arguments are compared by the names of their parameters, and `ignore_changes` exempts some."""

import pytest

from osprotocol import step
from osprotocol._runtime.calls import describe
from osprotocol._runtime.calls.compare import advice_for
from osprotocol._text.alerts import Alerts
from osprotocol.errors import InvalidOptionError

WAIT = "\nawait ctx.wait_for_message('go')"
IGNORE = 'ignore_changes=("text",)'
WIDE = "{str(n): n for n in range(60)}"
CALLS = {
    "step": ("step({})", "await ctx.step(send, {})"),
    "hosted": ("step({})", "async def job():\n    await ctx.step(send, {})\nawait ctx.host(job())"),
    "task": ("task({})", "await ctx.run(send, {})"),
    "deleted task": ("task(keep=0, {})", "await ctx.start(send, {})"),
}
IGNORED = {
    "changed": (("to, text", "1, 'a'"), ("to, text", "1, 'b'")),
    "added": (("to", "1"), ("to, text", "1, 'b'")),
    "added first": (("to", "1"), ("text, to", "'b', 1")),
    "added alone": (("", ""), ("text", "'b'")),
    "changed alone": (("text", "'a'"), ("text", "'b'")),
    "by keyword too": (("to, text", "1, 'a'"), ("to, text", "text='b', to=1")),
    "removed": (("to, text, lang", "1, 'a', 'en'"), ("to, lang", "1, 'en'")),
    "removed alone": (("text", "'a'"), ("", "")),
    "beside many parts": (("to, text", f"{WIDE}, 'a'"), ("to, text", f"{WIDE}, 'b'")),
    "beside *args": (("text, *to", "'a', 1, 2"), ("text, *to", "'b', 1, 2")),
    "beside odd keywords": (("text, **to", "'a', **{'a@b c': 1}"), ("text, **to", "'b', **{'a@b c': 1}")),
}
NOT_IGNORED = {
    "changed": (("to, text", "1, 'a'"), ("to, text", "2, 'b'")),
    "removed": (("text, to=0", "'a', 1"), ("text, to=0", "'b'")),
    "replaced": (("to=0, text=''", "to=1"), ("to=0, text=''", "text='b'")),
    "added": (("text, to=0", "'a'"), ("text, to=0", "'b', 1")),
    "swapped": (("to, cc, text", "1, 2, 'a'"), ("to, cc, text", "cc=1, to=2, text='b'")),
    "in many parts": (("to, text", f"{WIDE}, 'a'"), ("to, text", f"{WIDE} | {{'59': 0}}, 'b'")),
    "in *args": (("text, *to", "'a', 1, 2"), ("text, *to", "'b', 1")),
}


def code(parameters, arguments, options="", how="step", around="{}" + WAIT):
    decorator, call = CALLS[how]
    send = f"@{decorator.format(options)}\nasync def send({parameters}):\n    await effect('send')"
    return around.format(call.format(arguments)), send


async def edit(app, old, new, options="", how="step"):
    await app.deploy(*code(*old, how=how))
    await app.start()
    await app.client.clock.advance(600)
    await app.deploy(*code(*new, options, how))
    await app.wake()


@pytest.fixture
def without_names(monkeypatch):
    """Steps get the records that release 0.3.0 wrote."""
    complete = describe.DescribedStep.complete
    monkeypatch.setattr(describe.DescribedStep, "complete", lambda call: (complete(call), setattr(call, "names", None)))


@pytest.mark.parametrize("how", CALLS)
@pytest.mark.parametrize("name", IGNORED)
async def test_a_call_keeps_its_record_if_only_ignored_arguments_differ(app, name, how):
    await edit(app, *IGNORED[name], IGNORE, how)
    assert (app.is_done, app.done) == (True, ["send"])


@pytest.mark.parametrize("how", CALLS)
@pytest.mark.parametrize("name", NOT_IGNORED)
async def test_any_other_argument_still_stops_the_run(app, name, how):
    await edit(app, *NOT_IGNORED[name], IGNORE, how)
    assert (app.request.payload["reason"], app.done) == ("mismatch", ["send"])


@pytest.mark.parametrize("name", list(IGNORED)[:6])
async def test_an_old_record_that_proves_the_rest_equal_is_kept(app, without_names, name):
    await edit(app, *IGNORED[name], IGNORE)
    assert app.is_done


@pytest.mark.parametrize("change", [IGNORED["removed"], IGNORED["beside many parts"], *NOT_IGNORED.values()])
async def test_an_old_record_without_that_proof_offers_accept(app, without_names, change):
    await edit(app, *change, IGNORE)
    assert "accept" in app.request.payload


@pytest.mark.parametrize("how", CALLS)
@pytest.mark.parametrize("name", ["changed", "added", "removed"])
async def test_the_stop_prints_the_line_to_add(app, name, how):
    await edit(app, *IGNORED[name], how=how)
    assert f"({IGNORE})" in app.request.prompt


async def test_the_request_and_the_log_offer_a_patch_first_and_each_shortcut_with_its_price(app, caplog):
    await edit(app, *IGNORED["changed"])
    Alerts().needs_attention("run", "request", app.request.prompt)
    expected = ["ctx.patched", "the call with the new value is skipped", IGNORE, "'accept'", "is then skipped"]
    for text in (app.request.prompt, caplog.messages[-1]):
        assert sorted(expected, key=text.index) == expected


IMPORT = """
    for number, offset in enumerate(range(0, 8, {0})):
        if number == 2:
            await ctx.wait_for_message('go')
        await ctx.step(load, offset, {0})
"""
LOAD = """
@step
async def load(offset, size):
    for row in range(offset, offset + size):
        await effect(row)
"""


@pytest.mark.parametrize("is_cancelled", [False, True])
async def test_following_the_first_advice_imports_every_row_once(app, is_cancelled):
    await app.deploy(f"if True:{IMPORT.format(1)}", LOAD)
    await app.start()
    await app.deploy(f"if True:{IMPORT.format(2)}", LOAD)
    await app.wake()
    assert "put the whole loop there" in app.request.prompt
    if is_cancelled:
        await app.runs[0].cancel(graceful=False)
    await app.deploy(f"if ctx.patched('larger'):{IMPORT.format(2)}else:{IMPORT.format(1)}", LOAD)
    if is_cancelled:
        await app.retry()
    assert (app.is_done, app.done) == (True, list(range(8)))


async def test_the_check_merges_the_edits_of_all_positions_into_one_line(app):
    await app.deploy("await ctx.step(mail, 1, 'a')\nawait ctx.step(mail, 2, 'b')" + WAIT)
    await app.start()
    app.load("await ctx.step(mail, 1, 'A')\nawait ctx.step(mail, 3, 'b')" + WAIT)
    ((_patch, line),) = [advice_for(one.differences) for one in await app.check()]
    assert '@step(ignore_changes=("text", "to"))' in line


SPELLINGS = [
    (("to, text", "1, 'a'"), ("to, text", "1, text='a'")),
    (("to, text", "text='a', to=1"), ("to, text", "1, 'a'")),
    (("to", "[1]"), ("*, to", "to=[1]")),
    (("to, text", f"{WIDE}, 'a'"), ("to, text", f"to={WIDE}, text='a'")),
]


@pytest.mark.parametrize("how", CALLS)
@pytest.mark.parametrize("change", SPELLINGS)
async def test_a_keyword_is_no_change(app, change, how):
    await edit(app, *change, how=how)
    assert (app.is_done, app.done) == (True, ["send"])


@pytest.mark.parametrize("change", SPELLINGS)
async def test_a_keyword_is_no_change_for_an_old_record(app, without_names, change):
    await edit(app, *change)
    assert app.is_done


AFTER_FAILURE = "try:\n    await ctx.step(charge)\nfinally:\n    {}"


async def retry(app, old, new, around, options="", how="step", fails="charge"):
    app.fails.add(fails)
    await app.deploy(*code(*old, how=how, around=around))
    await app.start()
    await app.deploy(*code(*new, options, how, around))
    await app.retry()


@pytest.mark.parametrize("change", SPELLINGS)
async def test_a_retry_does_not_repeat_a_call_that_now_has_keywords(app, change):
    await retry(app, *change, AFTER_FAILURE)
    assert (app.is_done, app.done) == (True, ["charge", "send", "charge"])


@pytest.mark.parametrize("change", SPELLINGS)
async def test_a_failed_call_that_now_has_keywords_keeps_its_key(app, change):
    await retry(app, *change, "{}", fails="send")
    assert (app.is_done, len(app.keys["send"])) == (True, 1)


@pytest.mark.parametrize("how", ["step", "task"])
async def test_changes_are_ignored_before_the_failure_of_a_retry(app, how):
    await retry(app, *IGNORED["changed"], "{}\nawait ctx.step(charge)", IGNORE, how)
    assert (app.is_done, app.done) == (True, ["send", "charge", "charge"])


@pytest.mark.parametrize("how", ["step", "task", "deleted task"])
@pytest.mark.parametrize(("answer", "count"), [("accept", 1), ("retry", 2)])
async def test_after_the_failure_a_person_decides(app, how, answer, count):
    await retry(app, *IGNORED["changed"], AFTER_FAILURE, IGNORE, how)
    await app.answer(answer)
    assert (app.is_done, app.done.count("send")) == (True, count)


@pytest.mark.parametrize("names", ["text", ("order.note",), (1,)])
def test_ignore_changes_takes_only_the_names_of_parameters(names):
    with pytest.raises(InvalidOptionError, match="whole parameters"):
        step(ignore_changes=names)


async def test_a_failed_call_keeps_its_key_if_an_ignored_argument_has_changed(app):
    await retry(app, *IGNORED["changed"], "{}" + WAIT, IGNORE, fails="send")
    await app.wake()
    assert (app.is_done, len(app.keys["send"])) == (True, 1)


async def test_after_the_failure_an_old_record_without_proof_asks(app, without_names):
    await retry(app, *IGNORED["removed"], AFTER_FAILURE, IGNORE)
    assert app.request.payload["reason"] == "uncertain"


@pytest.mark.parametrize("parameters", ["to", "to, seconds=60"])
async def test_a_retry_asks_before_a_task_is_repeated_for_its_defaults(app, parameters):
    await retry(app, ("to, seconds=5", "1"), (parameters, "1"), AFTER_FAILURE, how="task")
    await app.answer("accept")
    assert (app.is_done, app.done.count("send")) == (True, 1)


SEND = code("text", "", IGNORE)[1]


async def test_swapped_calls_do_not_get_each_others_results(app):
    body = "for text in {!r}:\n    await ctx.step(send, text)" + WAIT
    await app.deploy(body.format("ab"), SEND)
    await app.start()
    await app.deploy(body.format("ba"), SEND)
    await app.wake()
    assert "accept" not in app.request.payload


async def test_hosted_calls_that_differ_only_in_what_is_ignored_are_not_guessed(app):
    body = "async def job():\n    await asyncio.gather(*[ctx.step(send, one) for one in {!r}])\nawait ctx.host(job())"
    await app.deploy(body.format("ab") + WAIT, f"import asyncio\n{SEND}")
    await app.start()
    await app.deploy(body.format("BA") + WAIT, f"import asyncio\n{SEND}")
    await app.wake()
    assert app.request.payload["reason"] == "mismatch"


@pytest.mark.parametrize("how", ["step", "task"])
async def test_after_the_failure_a_call_that_has_moved_asks_too(app, how):
    await retry(app, *IGNORED["changed"], AFTER_FAILURE.replace("finally", "    ctx.now()\nfinally"), IGNORE, how)
    assert app.request.payload["reason"] == "uncertain"


async def test_a_failed_task_keeps_its_key_if_it_gains_a_default(app):
    await retry(app, ("to", "1"), ("to, site='a'", "1"), "{}", how="task", fails="send")
    assert (app.is_done, len(app.keys["send"])) == (True, 1)
