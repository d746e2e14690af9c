"""Each kind of value in each use, as small programs. The generator combines them; this leaves none to chance."""

import itertools
from collections.abc import Callable, Iterator

from tests.oracle.cases import Program
from tests.oracle.values import Kind, Storage, is_sendable

_STEPS = """\
@step
async def use(value, at):
    effect('use', at, value)
    change(value)

@step
async def send():
    effect('send', 'mail', down=['mail'])
"""
_MAIN = """
@workflow
async def main(ctx: Context, at: str, given: {annotation}) -> {annotation}:
    {body}
    return given
"""


def _program(body: list[str], definitions: str = "", annotation: str = "None", **allowed: object) -> Program:
    source = _STEPS + definitions + _MAIN.format(annotation=annotation, body="\n    ".join(body))
    return Program(source, **allowed)  # type: ignore[arg-type]


def as_argument(kind: Kind) -> Iterator[Program]:
    """A step gets the value and changes it, before and after a wait."""
    body = []
    for variant in kind.variants:
        again = [] if kind.is_iterator else ["await ctx.step(use, value, 'again')"]
        body += [f"value = {variant}", "await ctx.step(use, value, at)", *again]
    yield _program([*body, "await ctx.sleep(1)", *body])


def in_a_retry(kind: Kind) -> Iterator[Program]:
    """Behind a failure, a step gets one value before the retry, and in it the same value or another one."""
    for is_same in (True, False):
        pairs = [(one, one) for one in kind.variants] if is_same else itertools.combinations(kind.variants, 2)
        calls = [f"await ctx.step(use, {old} if errors else {new}, {at})" for at, (old, new) in enumerate(pairs)]
        failure = ["errors = []", "try:", "    await ctx.step(send)", "except Exception as error:"]
        failure.append("    errors.append(outage(error))")
        is_doubtful = kind.is_iterator or kind.is_changing or (kind.is_object and not is_same)
        body = [*failure, *calls, "if errors:", "    raise ExceptionGroup('failed', errors)"]
        yield _program(body, doubtful=["use"] * is_doubtful)


def as_result(kind: Kind) -> Iterator[Program]:
    """A step returns the value, and the next ones get it, before and after a wait."""
    for variant in kind.variants if kind.storage < Storage.NO_TYPE else ():
        make = f"\n@step\nasync def make() -> {kind.annotation}:\n    effect('make')\n    return {variant}\n"
        use = "await ctx.step(use, value, at)"
        yield _program(
            ["value = await ctx.step(make)", use, "await ctx.sleep(1)", use],
            make,
            rejectable=kind.storage == Storage.REJECTED_VALUE,
            unsupported=["make"] * (kind.storage == Storage.REJECTED_TYPE),
            lossy=list(filter(None, [kind.loses])),
        )


def as_input(kind: Kind) -> Iterator[Program]:
    """The value is the input and the result of a run, and of its child."""
    child = f"\n@workflow\nasync def child(ctx: Context, given: {kind.annotation}) -> {kind.annotation}:\n"
    child += "    await ctx.sleep(1)\n    return given\n"
    for variant in kind.variants if kind.storage < Storage.NO_TYPE else ():
        yield _program(
            ["await ctx.step(use, given, at)", "given = await ctx.run(child, given)"],
            child,
            kind.annotation,
            given=variant,
            rejectable=kind.storage != Storage.KEPT,
            lossy=list(filter(None, [kind.loses if kind.storage == Storage.KEPT else None])),
        )


def as_message(kind: Kind) -> Iterator[Program]:
    """The value is sent to a run that waits for its type."""
    for variant in kind.variants if is_sendable(kind) else ():
        wait = f"ctx.wait_for_message('note', {kind.annotation}, key=message(at, 1, {variant!r}))"
        yield _program([f"await ctx.step(use, await {wait}, at)"])


Use = Callable[[Kind], Iterator[Program]]
USES: tuple[Use, ...] = (as_argument, in_a_retry, as_result, as_input, as_message)
