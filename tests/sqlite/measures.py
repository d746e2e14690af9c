"""What SQLite does and holds: the plan of a query, the instructions of an operation, and the large values of a file."""

import re
from collections.abc import Awaitable, Callable
from pathlib import Path

import apsw

from osprotocol import Client
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._sqlite import database
from tests.store.growth import opened
from tests.store.stores import sqlite_of

Fill = Callable[[Client, int], Awaitable[object]]


async def instructions(path: Path, fill: Fill, rows: int, read: Callable[[EmbeddedEngine], object]) -> int:
    async with opened(path) as (client, engine):
        await fill(client, rows)
        read(engine)
        counted: list[None] = []
        sqlite_of(engine).loop_reader.connection.set_progress_handler(lambda: bool(counted.append(None)), 1)
        read(engine)
        return len(counted)


async def growth(folder: Path, fill: Fill, read: Callable[[EmbeddedEngine], object]) -> float:
    few, many = [await instructions(folder / f"{rows}.db", fill, rows, read) for rows in (20, 200)]
    return many / few


def in_memory() -> apsw.Connection:
    connection = apsw.Connection(":memory:")
    connection.execute(database.SCHEMA)
    return connection


def plan(query: str) -> list[str]:
    connection = in_memory()
    numbered = [int(number) for number in re.findall(r"\?(\d+)", query)]
    arguments = [None] * (max(numbered) if numbered else query.count("?"))
    return [row[3] for row in connection.execute(f"EXPLAIN QUERY PLAN {query}", arguments)]


def stored(path: Path) -> tuple[int, int]:
    """How many values there are, and how many uses."""
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READONLY)
    try:
        count = "SELECT (SELECT count(DISTINCT digest) FROM large_values), (SELECT count(*) FROM large_uses)"
        [(values, uses)] = connection.execute(count).fetchall()
        return int(str(values)), int(str(uses))
    finally:
        connection.close()
