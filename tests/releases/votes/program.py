"""Runs with votes by a lone editor, an excluded address, and two names of one person. Every release can run it."""

import asyncio
import sys

from osprotocol import ApprovalConfig, Context, RunOptions, TerminalError, connect, workflow

RULES = {
    "address": {"approvers": ("ann", "ann@example.org"), "required_approvals": 2},
    "invisible": {"approvers": ("ann", "ann\u200b"), "required_approvals": 2},
    "editor": {"four_eyes": True},
    "excluded": {"not_by": ("ann@example.org", "ann\u3164")},
}
VOTERS = {
    **{case: RULES[case]["approvers"] for case in ("address", "invisible")},
    "editor": ("ann",),
    "excluded": ("ann",),
}
OF_FIRST_RELEASE = ("address", "invisible")
is_broken = False


async def pay(state: str) -> None:
    if is_broken and state == "failed":
        raise TerminalError("the bank is closed")


@workflow(name="release-votes")
async def voted(ctx: Context, name: str) -> str:
    case, state = name.split("-")
    edit = {"edit": {"type": "integer"}} if case == "editor" else {}
    approval = await ctx.wait_for_approval("Pay?", payload=500, config=ApprovalConfig(**RULES[case]), **edit)
    await ctx.step(pay, state)
    await ctx.wait_for_approval("Go on?")
    return f"{approval.outcome} {approval.value if edit else 500} by {[one.by for one in approval.responses]}"


async def _until(execution, prompt: str | None) -> None:
    while execution.status != "failed" and [one.prompt for one in execution.requests] != [prompt]:
        await asyncio.sleep(0.01)
        await execution.refresh()


async def _vote(execution, case: str, count: int | None = None) -> None:
    for by in VOTERS[case][:count]:
        await execution.approve(by=by, **({"value": 95_000} if case == "editor" else {}))


async def write(url: str, cases: tuple[str, ...]) -> None:
    """Each case: decided and used by the code, decided but not seen yet, failed afterwards, and one vote short."""
    unseen = {}
    async with connect(url) as client:
        for case in cases:
            for state in ("used", "unseen", "failed", "open"):
                name = f"{case}-{state}"
                options = RunOptions(labels={"case": name})
                is_first = cases == OF_FIRST_RELEASE
                execution = await (voted.start(name, options) if is_first else voted.with_options(options).start(name))
                await _until(execution, "Pay?")
                if state == "unseen":
                    unseen[case] = execution.id
                else:
                    await _vote(execution, case, -1 if state == "open" else None)
                    await _until(execution, "Pay?" if state == "open" else "Go on?")
    async with connect(url, worker=False) as client:
        for case, run_id in unseen.items():
            await _vote(await client.get(run_id), case)


if __name__ == "__main__":
    is_broken = True
    asyncio.run(write(sys.argv[1], OF_FIRST_RELEASE if sys.argv[2] == "first" else tuple(RULES)))
