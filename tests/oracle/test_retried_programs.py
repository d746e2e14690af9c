"""Programs that collect a failure, and that the long search has found."""

from tests.oracle.cases import Case, Program
from tests.oracle.search import Oracle

_AFTER_A_FAILURE = """
async def send():
    effect('send', 'mail', down=['mail'])

def note(value):
    effect('note', value)
    return value

@workflow
async def main(ctx, at, given):
    errors = []
    try:
        await ctx.step(send)
    except Exception as error:
        errors.append(outage(error))
    result = await {}
    if errors:
        raise ExceptionGroup('failed', errors)
    return result
"""


def test_a_run_that_a_rejected_value_has_ended_is_not_retried() -> None:
    program = Program(_AFTER_A_FAILURE.format("ctx.step(note, float('nan'))"), rejectable=True)
    assert not Oracle().check(Case(program)).is_retried


def test_a_retry_tells_two_lambdas_apart_by_their_source() -> None:
    program = Program(_AFTER_A_FAILURE.format("ctx.step((lambda: note(1)) if errors else (lambda: note(2)))"))
    assert Oracle().check(Case(program)).is_retried


def test_a_message_that_is_sent_during_the_retry_beats_a_sleep_that_has_started_over() -> None:
    race = "ctx.first(ctx.sleep(2), ctx.wait_for_message('note', int, key=message(at, None if errors else 1, '7')))"
    (ending,) = Oracle().check(Case(Program(_AFTER_A_FAILURE.format(f"{race}\n    result = result[1]")))).endings
    assert ending.text == "7"
