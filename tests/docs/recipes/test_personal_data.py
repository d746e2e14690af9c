"""The recipes of retention.md for personal data, with a search of every table for what they leave readable."""

# ruff: noqa: F811 - a fixture is imported
import asyncio
import os
import subprocess
import sys
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from cryptography.fernet import Fernet
from sqlalchemy import text
from sqlalchemy.orm import sessionmaker

from osprotocol import connect
from tests.cli.terminal import environment
from tests.docs.recipes.databases import databases  # noqa: F401 - a fixture
from tests.docs.recipes.pages import EXAMPLES, loaded
from tests.docs.recipes.personal_data import (
    ACME,
    MARKER,
    TEXT_PLACES,
    TYPED_PLACES,
    define,
    leave_text,
    live_through,
    marked,
    tables_by_place,
)
from tests.files import ROOT
from tests.patience import PATIENCE_S
from tests.postgres.conftest import BINARIES, server  # noqa: F401 - a fixture
from tests.served import Served

pytestmark = pytest.mark.slow

CANCEL, PRUNE, WRITE_SQL, EXECUTE_SQL, CHECK_RUNS, CHECK_RECEIPTS = (
    EXAMPLES[f"erase-{name}"].code.replace("ann@acme.example", MARKER.lower())
    for name in ("cancel", "prune", "write-sql", "execute-sql", "check-runs", "check-receipts")
)
LISTED_BY_PLACE = {
    "message key": "Audit records",
    "keyed message": "Messages sent with a key",
    "limit key": "The key of a rate limit",
    "header": "`Idempotency-Key` headers",
    "schedule input": "The input of a schedule",
}
"""What outlives a run, and its entry in the guide."""


@asynccontextmanager
async def customer_in(databases, text_type=str, encrypt=str):
    code = define(text_type, encrypt, sessionmaker(databases.engine))
    async with connect(databases.runs, durability="off") as client, Served(client) as served:
        await live_through(client, served, code)
        yield client, served


async def shell(databases, commands):
    """Execute commands of the manual, and return what they print."""
    path = os.pathsep.join(map(str, (Path(sys.executable).parent, os.environ["PATH"], BINARIES)))
    done = await asyncio.to_thread(
        subprocess.run, ["bash", "-c", commands], cwd=databases.folder, capture_output=True, text=True,
        env={**environment(), "PATH": path, "OSP_URL": databases.runs, "SHOP_URL": databases.shop},
        stdin=subprocess.DEVNULL, timeout=PATIENCE_S,
    )  # fmt: skip
    assert done.returncode == 0, done.stderr
    return done.stdout + done.stderr


async def erase(client, databases):
    await shell(databases, CANCEL)
    for run in (await client.runs(label=ACME)).items:
        await (await client.get(run.id)).wait()
    # Twice, as someone does who had to wait for a run: the second time must not forget the runs of the first.
    assert "remain" not in await shell(databases, PRUNE + PRUNE + WRITE_SQL)
    for_postgres, for_sqlite = EXECUTE_SQL.splitlines()
    await shell(databases, for_sqlite if databases.kind == "sqlite" else for_postgres)


def receipts(databases, query="SELECT key, result FROM osp_receipts"):
    with databases.engine.connect() as connection:
        return connection.execute(text(query)).all()


async def test_an_encrypted_field_is_in_no_table(databases, monkeypatch):
    monkeypatch.setenv("FIELD_KEYS", Fernet.generate_key().decode())
    with loaded("encrypt-a-field", databases.folder, {}) as page:
        async with customer_in(databases, page.Encrypted, page.encrypt):
            assert tables_by_place(databases.runs, databases.shop) == {}


async def test_an_erased_customer_is_only_where_the_manual_says(databases):
    services = {"send_invoice": lambda customer: marked("invoice") if customer == "acme" else "paid"}
    with loaded("erase-a-customer", databases.folder, services) as page:
        async with customer_in(databases) as (client, served):
            await leave_text(client, served)
            await (await page.nightly.start()).result
            for run in (await client.runs(workflow="bill")).items:
                await (await client.get(run.id)).result
            # The control: before the erasure, and without encryption, the search finds each marker.
            everywhere = {*TYPED_PLACES, *TEXT_PLACES, *LISTED_BY_PLACE, "invoice"}
            assert tables_by_place(databases.runs, databases.shop).keys() - {"?"} == everywhere
            keys = {key for key, _ in receipts(databases)}
            assert receipts(databases, CHECK_RECEIPTS)

            await erase(client, databases)

            left = tables_by_place(databases.runs, databases.shop)
            assert left.keys() == LISTED_BY_PLACE.keys(), left
            reported = await shell(databases, CHECK_RUNS)
            assert {place for place in everywhere if marked(place) in reported} == left.keys()
            assert not receipts(databases, CHECK_RECEIPTS)
            assert {key for key, _ in receipts(databases)} == keys
            others = sorted([run.workflow async for run in client.runs()])
            assert others == ["bill", "for_all_customers", "nightly"]
    guide = (ROOT / "docs/retention.md").read_text(encoding="utf-8")
    assert [entry for entry in LISTED_BY_PLACE.values() if f"- **{entry}" not in guide] == []
