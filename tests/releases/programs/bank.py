"""A service that takes idempotency keys. Unlike `effect`, it also knows the calls that failed or were interrupted."""

import asyncio

from osprotocol import current_step

from .scenario import PHASE, effect

PAYMENTS = []
"""The name and the key of each call."""


async def transfer(name, stop=None):
    """Pay. Before the upgrade, the reply is lost if `stop` is ``failed``, and never comes if it is ``in flight``."""
    PAYMENTS.append([name, current_step().idempotency_key])
    if PHASE == "before" and stop == "failed":
        raise ConnectionError("the reply is lost")
    if PHASE == "before" and stop == "in flight":
        await asyncio.Event().wait()
    return effect(name)


def has_paid(*names):
    return set(names) <= {name for name, _ in PAYMENTS}
