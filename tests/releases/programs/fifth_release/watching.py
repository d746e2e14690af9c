"""Ways to wait for a run of these scenarios."""

from contextlib import aclosing, suppress

from osprotocol.errors import RequestClosedError, RequestNotFoundError

from ..scenario import asked, outcome, until


async def has_event(run, kind):
    last = (await run.refresh()).snapshot.event
    async with aclosing(run.events()) as events:
        async for event in events:
            if event.type == kind or event.number >= last:
                return event.type == kind
    return False


async def journaled(run, kind):
    """The run, once it has such an event, even if that comes after its end."""
    while True:
        seen = (await run.refresh()).snapshot.event
        if await has_event(run, kind):
            return run
        await until(run, lambda run, seen=seen: run.snapshot.event > seen)


async def answer(run, value):
    """Answer the run's attention request if it opens one, and return its reason."""
    while (await asked(run)).requests:
        [request] = run.requests
        # A worker with another code version closes the request, and may open another.
        with suppress(RequestClosedError, RequestNotFoundError):
            await run.respond(value, request_id=request.id, by="ann")
            return request.payload["reason"]
    return None


def answered_with(value):
    async def finish(client, run):
        return [await answer(run, value), await outcome(client, run)]

    return finish
