"""A workflow to try a deployment with. Replace this file with your own."""

from osprotocol import Context, step, workflow


@step
def write_draft(topic: str) -> str:
    """Write a draft."""
    return f"Ten things about {topic}"


@workflow
async def publish(ctx: Context, topic: str) -> str:
    """Write a draft, and publish it if somebody approves."""
    draft = await ctx.step(write_draft, topic)
    approval = await ctx.wait_for_approval("Publish?", payload={"draft": draft})
    return draft if approval.approved else "not published"
