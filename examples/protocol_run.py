"""The usage example of the OS Protocol's "Run" page in Python, followed by the other methods of an Execution.

    python examples/protocol_run.py

It answers its own requests, so it needs no terminal. docs/protocol.md maps every name of the protocol.
"""

import asyncio

from osprotocol import Context, Execution, Request, Run, RunStatus, connect, step, workflow
from osprotocol.errors import RunCancelledError


@step
def write(section: str) -> str:
    return section.title()


@workflow
async def report(ctx: Context) -> str:
    written = []
    for number, section in enumerate(["summary", "figures", "outlook"], 1):
        written.append(await ctx.step(write, section))
        ctx.report_progress(number, 3, f"wrote the {section}")
    return ", ".join(written)


@workflow
async def daily_report(ctx: Context) -> None:
    for _ in range(7):
        await ctx.sleep(24 * 60 * 60)
        await ctx.run(report)


async def usage_example() -> None:
    # Create and start a run
    run: Run[str] = report.with_options(
        {
            "timeout": {"ms": 30000},
            "retry": {"attempts": 3, "delayMs": 1000},
            "onStatusChange": lambda status: print("Status:", status),
        }
    ).create_run()

    execution = await run.start()

    # Monitor progress
    print(f"Progress: {execution.progress.current}/{execution.progress.total}")

    # Wait for result
    result = await execution.result

    print(f"Result: {result} ({execution.progress.current}/{execution.progress.total})")


async def control_example() -> None:
    execution = await daily_report.create_run().start()
    await wait_until(execution, RunStatus.IN_PROGRESS)

    await execution.pause()
    await wait_until(execution, RunStatus.AWAITING)  # running steps finish first
    print("Paused:", execution.status)

    await execution.resume()
    print("Resumed:", execution.status)

    answering = asyncio.create_task(execution.attend(answer))

    approval = await execution.wait_for_approval("Keep sending the report?")
    print(f"Approved: {approval.approved} ({approval.reason})")

    copies = await execution.wait_for_input("How many copies?", int)
    print("Input:", copies)

    await execution.cancel("no longer needed")
    try:
        await execution.result
    except RunCancelledError as error:
        print("Cancelled:", error.reason)
    await answering


async def answer(request: Request) -> None:
    """Stand in for a person, who would use the browser, `osp approve` or `osp respond`."""
    if request.kind == "approval":
        await request.approve("still useful")
    else:
        await request.respond(2)


async def wait_until(execution: Execution[None], status: RunStatus) -> None:
    async for event in execution.events():
        if event.status is status:
            return


async def main() -> None:
    async with connect():  # opens .osp/runs.db, and executes the runs in this process
        await usage_example()
        await control_example()


if __name__ == "__main__":
    asyncio.run(main())
