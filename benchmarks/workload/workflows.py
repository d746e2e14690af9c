"""osprotocol's workflows for the parts of the benchmark that use a server or count calls."""

from osprotocol import Context, step, workflow
from workload.contender import step_body

noop = step(step_body)


@workflow
async def sequence(ctx: Context, steps: int) -> str:
    """That many steps that do nothing, one after the other."""
    for _ in range(steps):
        result = await ctx.step(noop)
    return result


def define_unused(count: int) -> None:
    """Define that many workflows which nobody starts, as an application has them."""
    for number in range(count):

        @workflow(name=f"unused{number}")
        async def unused(ctx: Context) -> None: ...
