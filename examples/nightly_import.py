"""Import the orders of several shops every night, and write a report.

    python examples/nightly_import.py FOLDER               every night at two, until Ctrl-C
    osp run examples/nightly_import.py FOLDER              once, now

The folder has a CSV file for each shop, with the columns `order` and `amount`. A file that fails is imported again ten
minutes later, and once more after that. If it still fails, correct it and run `osp retry RUN`: the other files are not
imported again. `report.txt` in the folder says how it went.
"""

import argparse
import asyncio
import csv
import sqlite3
from contextlib import closing, suppress
from datetime import timedelta
from decimal import Decimal, InvalidOperation
from pathlib import Path

from osprotocol import Context, Retry, connect, step, workflow
from osprotocol.errors import PartialFailureError

TABLE = "CREATE TABLE IF NOT EXISTS orders (shop, number, amount, PRIMARY KEY (shop, number))"


@step
def list_files(folder: str) -> list[str]:
    return sorted(str(path) for path in Path(folder).glob("*.csv"))


@step
def import_file(path: str) -> int:
    """Store the orders of a file, all or none. To store them twice changes nothing."""
    shop, orders = Path(path).stem, []
    with open(path, newline="", encoding="utf-8") as file:
        for number, row in enumerate(csv.DictReader(file), 2):
            try:
                orders.append((shop, row["order"], str(Decimal(row["amount"]))))
            except KeyError, InvalidOperation:
                raise ValueError(f"line {number} has no order or no amount") from None
    with closing(sqlite3.connect(Path(path).with_name("orders.db"))) as database, database:
        database.execute(TABLE)
        database.executemany("INSERT OR REPLACE INTO orders VALUES (?, ?, ?)", orders)
    return len(orders)


@step
def write_report(folder: str, lines: list[str]) -> None:
    Path(folder, "report.txt").write_text("\n".join(lines) + "\n", encoding="utf-8")


@workflow(retry=Retry(2, delay_ms=timedelta(minutes=10), backoff="none"))
async def import_orders(ctx: Context, folder: str) -> int:
    """Import the orders of every file in a folder."""
    files = await ctx.step(list_files, folder)
    day = ctx.now().date().isoformat()
    try:
        orders = sum(await ctx.map(import_file, files, max_concurrency=4, finish=True))
    except PartialFailureError as error:
        failed = [f"{Path(files[one.index]).name}: {one.error}" for one in error.failures]
        await ctx.step(write_report, folder, [f"{day}: {len(failed)} of {len(files)} files failed", *failed])
        raise
    await ctx.step(write_report, folder, [f"{day}: {orders} orders from {len(files)} files"])
    return orders


async def main(folder: Path) -> None:
    async with connect() as client:
        run = import_orders.create_run(str(folder))
        schedule = await client.schedule("nightly-import", "0 2 * * *", run, zone="Europe/Berlin")
        print(f"next import: {schedule.info.next_ticks[0].astimezone():%d %b %H:%M}; Ctrl-C stops")
        await asyncio.Event().wait()  # this process works until it is stopped


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Import orders every night.")
    parser.add_argument("folder", type=Path)
    chosen = parser.parse_args().folder.resolve()
    if not chosen.is_dir():
        parser.error(f"{chosen} is not a folder")
    with suppress(KeyboardInterrupt):
        asyncio.run(main(chosen))
