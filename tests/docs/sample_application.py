"""The steps and workflows that the examples in docstrings may use without defining them.

`docstrings.py` executes this file anew for each example, so nothing imports it.
"""

from osprotocol import Context, current_step, step, task, workflow


@step
def charge(order: int) -> str:
    return f"payment {order}"


@step
def refund(order: int) -> None:
    pass


@step
def ship(order: int) -> str:
    return f"parcel {order}"


@task
def send_receipt(order: int) -> str:
    return f"receipt {order}"


@workflow
async def checkout(ctx: Context, order: int) -> str:
    ctx.log("charging")
    await ctx.step(charge, order)
    return await ctx.step(ship, order)


@workflow
async def publish(ctx: Context, topic: str) -> str:
    """Waits for an approval."""
    ctx.publish(stage="review")
    approval = await ctx.wait_for_approval(f"Publish {topic}?", approvers=["ann"])
    return "published" if approval.approved else "rejected"


@workflow
async def choose_title(ctx: Context) -> str:
    """Waits for an input."""
    return await ctx.wait_for_input("Which title?")


@workflow
async def await_payment(ctx: Context, order: int) -> int:
    """Waits for a message with a correlation key."""
    return await ctx.wait_for_message("paid", int, key=f"order-{order}")


@workflow
async def chat(ctx: Context) -> str:
    """Waits for a message that is sent to the run itself."""
    return f"You said: {await ctx.wait_for_message('text', str)}"


@workflow
async def cart(ctx: Context) -> None:
    """Replies to a call."""
    call = await ctx.wait_for_call("add", str)
    call.reply([call.value])


@task(keep_stream=True)
def write_poem() -> str:
    """Streams its result."""
    current_step().send("Roses are red")
    return "Roses are red"


outages = ["the warehouse is offline"]


@task
def restock(item: str) -> str:
    """Fails in its first run only."""
    if outages:
        raise ConnectionError(outages.pop())
    return f"{item} restocked"
