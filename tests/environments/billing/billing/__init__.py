"""A team's shared package, which has no workflows. It is a source folder on laptops, and installed in production."""

import asyncio
from dataclasses import dataclass
from pathlib import Path

from osprotocol import current_context

EFFECTS = Path("effects.txt")


def effect(text):
    """Log an effect. Its result is unique, so that a swap or a repetition shows."""
    with EFFECTS.open("a", encoding="utf-8") as file:
        print(text, file=file, flush=True)
        return f"{text} #{file.tell()}"


@dataclass
class Item:
    name: str
    price: int


class Cart:
    def __init__(self, owner, items):
        self.owner, self.items = owner, items

    def charge(self):
        return effect(f"{self.owner} pays {sum(item.price for item in self.items)}")


def reserve(cart):
    return effect(f"{cart.owner} reserves {len(cart.items)}")


async def number_invoices(name, first):
    """Two tasks make the same call. A wait outside steps, as for a cache, decides which is `first`."""
    other_is_ready = asyncio.Event()

    async def handle(person):
        if person != first:
            await other_is_ready.wait()
        other_is_ready.set()
        return [person, await current_context().step(effect, f"{name} invoice")]

    return await asyncio.gather(handle("ann"), handle("bo"))
