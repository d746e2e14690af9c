"""The steps and finishes that these scenarios share."""

from osprotocol import step

from ..bank import transfer
from ..scenario import PHASE, outcome, until

HOUR_S = 3_600
HOUR_MS = HOUR_S * 1_000


@step
async def charge_anew(name: str, stop: str | None = None) -> str:
    """Pay in a block that a retry repeats. Each phase has its own payment, so the tests demand a new key."""
    return await transfer(f"{name} ({PHASE})", stop)


def attention_of(run):
    """Return the run's open request for attention, or None."""
    return next((request for request in run.requests if request.kind == "attention"), None)


async def at_rest(run):
    """Return the run once it has ended or asks for attention."""
    return await until(run, lambda run: run.status.is_final or attention_of(run))


async def final_status(client, run):
    """Return how the run ends, or the prompt with which it asks for attention instead."""
    request = attention_of(await at_rest(run))
    return {"requests": [request.prompt]} if request else run.status.value


async def retried(client, run):
    """Retry the run, and return the outcome of that retry."""
    return await outcome(client, await run.retry())
