"""`testing.verify` passes the workflows of the examples."""

import sqlite3
import subprocess
from contextlib import closing
from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import testing
from osprotocol.errors import RunFailedError
from tests.examples.loading import example


async def test_the_shop() -> None:
    mia = testing.Person("mia").approve("Ship", after=timedelta(hours=1))
    payment = testing.Message("payment", {"type": "payment.succeeded", "amount": 900}, after=timedelta(days=1))
    verifier = testing.Verifier(people=testing.People(mia), messages=[payment])
    with example("shop/orders.py") as orders:
        order = orders.Order(item="piano", amount=900)
        assert await verifier.verify(orders.sell, order) == "shipped piano"
        assert await testing.verify(orders.sell, order) == "not paid"


async def test_the_fan_out(tmp_path: Path) -> None:
    (tmp_path / "a.txt").write_text("one\ntwo\n", encoding="utf-8")
    (tmp_path / "b.bin").write_bytes(b"\xff")
    (tmp_path / "gone.txt").symlink_to("nowhere")
    with example("fan_out.py") as fan_out:
        report = await testing.verify(fan_out.analyse_folder, str(tmp_path))
    assert (report.lines, len(report.failures)) == (2, 2)


async def test_the_nightly_import(tmp_path: Path) -> None:
    for shop in ("north", "south"):
        (tmp_path / f"{shop}.csv").write_text("order,amount\n1,2.50\n2,4\n", encoding="utf-8")
    database = tmp_path / "orders.db"

    def orders() -> list[object]:
        if not database.exists():
            return []
        with closing(sqlite3.connect(database)) as connection:
            return connection.execute("SELECT * FROM orders").fetchall()

    verifier = testing.Verifier(reset=lambda: database.unlink(missing_ok=True), probe=orders)
    with example("nightly_import.py") as nightly:
        assert await verifier.verify(nightly.import_orders, str(tmp_path)) == 4


async def test_the_ledger(tmp_path: Path) -> None:
    folder, ledger = tmp_path / "files", tmp_path / "ledger.txt"
    folder.mkdir()
    for name in "abc":
        (folder / name).write_text(name, encoding="utf-8")
    verifier = testing.Verifier(reset=lambda: ledger.write_bytes(b""), probe=ledger.read_bytes)
    with example("survives_kill.py") as kill:
        assert await verifier.verify(kill.keep_ledger, kill.Job(str(folder), str(ledger), 0)) == 3


async def test_the_trip_that_is_rolled_back() -> None:
    with example("book_trip.py") as trip:
        verifier = testing.Verifier(reset=trip.booking_by_key.clear, probe=lambda: list(trip.booking_by_key.values()))
        with pytest.raises(RunFailedError, match="no car"):
            await verifier.verify(trip.book_trip, "Ann")


def _repository(folder: Path) -> str:
    for words in (["init", "-q"], ["commit", "-q", "--allow-empty", "-m", "Add a file"]):
        subprocess.run(
            ["git", "-c", "user.name=Ann", "-c", "user.email=ann@example.org", *words], cwd=folder, check=True
        )
    return str(folder)


async def test_the_release_notes(tmp_path: Path) -> None:
    people = testing.People(testing.Person("ann").approve("Publish").respond("1.0.0", "version"))
    with example("release_notes.py") as notes:
        request = notes.ReleaseInput(repository=_repository(tmp_path), since=None, folder=str(tmp_path / "out"))
        assert (await testing.Verifier(people=people).verify(notes.release_notes, request)).version == "1.0.0"
