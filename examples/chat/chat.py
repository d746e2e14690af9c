"""A chat in which each turn is a run. Start it with `make chat`. It has no sign-in: serve it on loopback only."""

from contextlib import asynccontextmanager
from typing import Annotated

from chat_model import model
from fastapi import Body, FastAPI, Header, responses, sse
from pydantic_ai import Agent, ModelMessage, ModelMessagesTypeAdapter, capture_run_messages
from pydantic_ai.messages import repair_messages

from osprotocol import Context, connect, current_step, workflow
from osprotocol.agents import Ask
from osprotocol.agents.pydantic_ai import Durable

agent = Agent(model, name="clerk", capabilities=[Durable({"refund": Ask()}, stream="events")])
client = connect(worker=False)
PIECE = 100_000  # characters; a published value holds 1 MiB


@agent.tool_plain
async def refund(order: int) -> str:
    """Refund an order."""
    print(f"refunding order {order} with the key {current_step().idempotency_key}", flush=True)
    return f"Order {order} is refunded."


@workflow(keep_stream=True, title="{text}")
async def turn(ctx: Context, text: str, history: list[ModelMessage]) -> None:
    ctx.publish(question=text[:PIECE] + "…" * (len(text) > PIECE))
    turn_id = str(ctx.uuid())  # a retry of the run has the same
    with capture_run_messages() as messages:
        try:
            await ctx.host(agent.run(text, message_history=history, run_id=turn_id))
        finally:  # also after Stop or a failure, so that the next turn knows what this one has done
            new = [one for one in messages if one.run_id == turn_id]
            data = ModelMessagesTypeAdapter.dump_json(repair_messages(new)).decode()
            pieces = {f"messages{at}": data[at : at + PIECE] for at in range(0, len(data), PIECE)}
            ctx.publish(**pieces, pieces=list(pieces), turn=turn_id)


@asynccontextmanager
async def lifespan(app: FastAPI):
    async with client:
        yield


app = FastAPI(lifespan=lifespan)
app.get("/")(lambda: responses.FileResponse(__file__.removesuffix(".py") + ".html"))


@app.get("/threads/{thread}")
async def turns(thread: str) -> list[str]:
    return [run.id async for run in client.runs(label={"thread": thread})]


@app.post("/threads/{thread}")
async def say(thread: str, text: Annotated[str, Body()], key: Annotated[str, Body()]) -> str:
    json_by_turn = {}
    for run in reversed(await turns(thread)):  # oldest first
        await (execution := await client.get(run)).wait()
        if "turn" in (state := await execution.state()):
            json_by_turn[state["turn"]] = "".join(state[name] for name in state["pieces"])
    history = [one for data in json_by_turn.values() for one in ModelMessagesTypeAdapter.validate_json(data)]
    return (await turn.with_options(key=key, labels={"thread": thread}).start(text, history)).id


@app.get("/runs/{run}", response_class=sse.EventSourceResponse)
async def follow(run: str, last_event_id: Annotated[str | None, Header()] = None):
    async for item in (await client.get(run)).stream(after=last_event_id):
        yield sse.ServerSentEvent(data=item, id=item.cursor)


@app.post("/runs/{run}/answer")
async def answer(run: str, request: Annotated[str, Body()], approve: Annotated[bool, Body()]) -> None:
    execution = await client.get(run)
    await (execution.approve if approve else execution.reject)(request_id=request)


@app.post("/runs/{run}/stop")
async def stop(run: str) -> None:
    await (await client.get(run)).cancel()
