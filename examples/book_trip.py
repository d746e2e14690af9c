"""A saga: a trip is booked completely, or not at all.

    python examples/book_trip.py

The first run finds no car, so it cancels the hotel and the flight. Its retry books all three.
"""

import asyncio

from osprotocol import Context, connect, current_step, step, workflow

# These two stand for the systems of a travel agency.
sold_out = {"car"}
booking_by_key: dict[str, tuple[str, str]] = {}


@step
def book(item: str, traveler: str) -> None:
    if item in sold_out:
        raise LookupError(f"no {item} is available")
    booking_by_key[current_step().idempotency_key] = (item, traveler)
    print(f"booked the {item}")


@step(retry=5)
def cancel_booking(item: str, traveler: str) -> None:
    """An undo also runs for a step that failed, so it may find nothing to cancel."""
    for key, booking in list(booking_by_key.items()):
        if booking == (item, traveler):
            del booking_by_key[key]
            print(f"cancelled the {item}")


@workflow(timeout=3600)
async def book_trip(ctx: Context, traveler: str) -> None:
    """Book a flight, a hotel and a car."""
    async with ctx.saga() as saga:
        for item in ("flight", "hotel", "car"):
            saga.undo(cancel_booking, item, traveler)  # first, so that it covers a booking that is cut off
            await ctx.step(book, item, traveler)


async def main() -> None:
    async with connect():
        execution = await book_trip.start("Ann")
        print(f"The run has {await execution.wait()}, with {len(booking_by_key)} bookings.")
        sold_out.clear()
        retry = await execution.retry()
        print(f"Its retry has {await retry.wait()}, with {len(booking_by_key)} bookings.")


if __name__ == "__main__":
    asyncio.run(main())
