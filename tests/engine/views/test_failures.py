"""Why runs failed and how many ended when, however many there are."""

from datetime import UTC, datetime, timedelta
from typing import Any

import apsw
import pytest

from osprotocol import Context, testing, workflow
from osprotocol._engine.views import failures
from osprotocol._foundation import limits
from osprotocol._sqlite.queries import DIALECT
from osprotocol.engine import Filter
from osprotocol.protocol.failures import reason_of
from osprotocol.protocol.run import RunOptions
from tests.sqlite.measures import plan
from tests.store.stores import open_store, sqlite_of

HOUR = timedelta(hours=1)
RED = RunOptions(labels={"team": "red"})


@workflow(name="endings.fails")
async def fails(ctx: Context, text: str) -> None:
    raise ValueError(text)


@workflow(name="endings.quick")
async def quick(ctx: Context) -> None:
    """Nothing."""


@pytest.mark.parametrize(
    ("first", "second", "is_same"),
    [
        ("row 9 is bad", "row 10 is bad", True),
        ("order A-20991", "order A-7", True),
        ("took 1,249.50 ms at 10:22:33.123", "took 3 ms at 9:00", True),
        ("run x7k2m9 is gone", "run b41a is gone", True),
        ("key 6b86b273-ff34-4ce1-9d6b-804eff5a3f57", "key abcdefab-abcd-abcd-abcd-abcdefabcdef", True),
        ("no  such\n file", "no such file", True),
        ("password=hunter", "password=secret", True),
        ("x" * 600, "x" * 700, True),
        ("503 for url 'https://cards.example/c/north?x=1'", "502 for url 'https://cards.example/c/south'", True),
        ("GET https://cards.example/ann failed", "GET https://cards.example failed", True),
        ("no customer 'Ann Lee'", "no customer 'north-foods'", True),
        ('no customer "O\'Brien"', "no customer 'Lee'", True),
        ("can't bill 'ann', it's late", "can't bill 'bob', it's late", True),
        ("ann.lee@north.example bounced", "bob@south.example bounced", True),
        ("cannot read /srv/ann/a.pdf: gone", "cannot read ./bob/b.txt: gone", True),
        ("cannot read in/ann.pdf", "cannot read C:\\in\\bob.pdf", True),
        ("peer fe80::abcd left", "peer 2001:db8::1 left", True),
        ("no cus_NffrFeUfNVaHib", "no cus_9s6XKzkNRiz8i3", True),
        ("Key (name)=(ann) already exists", "Key (name)=(bob) already exists", True),
        ("{'error': 'late', 'user': 'ann'}", "{'error': 'late', 'user': 'bob'}", True),
        ("KeyError: 'Ann Lee'", "KeyError: 'north-foods'", True),
        ("KeyError: 'currency'", "KeyError: 'amount'", False),
        ("{'error': 'late', 'user': 'ann'}", "{'error': 'declined', 'user': 'ann'}", False),
        ("503 for url 'https://cards.example/a'", "503 for url 'https://mail.example/a'", False),
        ("Client error '401 Unauthorized'", "Client error '404 Not Found'", False),
        ("HTTP 401", "HTTP 429", False),
        ("step 'charge' failed: OSError: down", "step 'refund' failed: OSError: down", False),
        (
            "AttributeError: 'Card' object has no attribute 'a'",
            "AttributeError: 'Bill' object has no attribute 'a'",
            False,
        ),
        ('violates constraint "one_email"', 'violates constraint "one_name"', False),
        ("bank said 'the card has expired'", "bank said 'the card was stolen'", False),
        ("503 for url 'https://north-foods.shop.example/a'", "503 for url 'https://b2.eu.shop.example/a'", True),
        ("Pool(host='ann.desk.example', port=443)", "Pool(host='bob.desk.example', port=443)", True),
        ("ann.desk.co.uk is down", "bob.desk.co.uk is down", True),
        ("https://cards.co.uk is down", "https://mail.co.uk is down", False),
        ("api.cards.com is down", "api.mail.com is down", False),
        ("no module named 'shop.billing.cards'", "no module named 'bank.billing.cards'", False),
        ("customer ann", "customer bob", False),
        ("row 9 is bad", "row 9 is good", False),
    ],
)
def test_a_reason_is_a_message_without_numbers_and_ids(first: str, second: str, is_same: bool) -> None:
    """Whoever reads it finds the same one for runs that differ in them only."""
    reasons = [reason_of("r1", "flow", "ValueError", text) for text in (first, second)]
    assert (reasons[0].id == reasons[1].id) is is_same
    if is_same:
        reasons[0].joined(reasons[1])


def test_other_workflows_and_types_are_other_reasons() -> None:
    """However alike the messages are."""
    kinds = [("flow", "ValueError"), ("flow", "KeyError"), ("other", "ValueError")]
    assert len({reason_of("r1", *kind, "bad").id for kind in kinds}) == 3


def test_a_reason_tells_no_secret() -> None:
    """Neither in its text nor by its id: another one gives the same."""
    first, second = (reason_of("r1", "flow", "E", f"refused: token={text}") for text in ("abc", "xyz"))
    assert (first.message, first.id) == ("refused: token=[redacted]", second.id)


async def test_only_the_last_failures_are_sorted(monkeypatch: pytest.MonkeyPatch) -> None:
    """The period begins after the first one that was left out, and the numbers are exact from there on."""
    monkeypatch.setattr(limits, "FAILURES", 3)
    async with testing.connect() as client:
        began = client.clock.moment
        for number in range(5):
            await (await client.start(fails, f"try {number}")).wait()
            await client.clock.advance(HOUR)
        found = await client.failures(ended_after=began, columns=5, ended_before=began + 5 * HOUR)
        assert (found.runs, found.items[0].columns) == (3, (0, 0, 1, 1, 1))
        assert began + HOUR < found.start <= began + 2 * HOUR
        listed = await client.runs(failure=found.items[0].id, ended_after=found.start, children=False)
        assert len(listed) == 3
        histogram = await client.histogram(
            failure=found.items[0].id, ended_after=began, ended_before=began + 5 * HOUR, columns=5
        )
        assert [(one.start - began, one.failed) for one in histogram.columns] == [(n * HOUR, 1) for n in (2, 3, 4)]


async def test_where_each_run_is_looked_at_only_the_newest_columns_are_counted(monkeypatch: pytest.MonkeyPatch) -> None:
    """As many as have no more runs than can be read quickly, and at least one."""
    async with testing.connect() as client:
        began = client.clock.moment
        for number in range(4):
            await (await client.start(quick.with_options(RED if number % 2 else None))).wait()
            await client.clock.advance(HOUR)
        period: dict[str, Any] = {"ended_after": began, "ended_before": began + 4 * HOUR, "columns": 4}
        for most, counts in ((4, [0, 1, 0, 1]), (2, [0, 1]), (0, [1])):
            monkeypatch.setattr(failures, "_MAX_SCANNED_RUNS", most)
            found = await client.histogram(label="team=red", **period)
            assert [one.completed for one in found.columns] == counts
            assert found.columns[-1].end == began + 4 * HOUR
        assert [one.completed for one in (await client.histogram(**period)).columns] == [1, 1, 1, 1]


async def test_runs_of_a_long_period_are_listed_from_its_end(monkeypatch: pytest.MonkeyPatch) -> None:
    """Where too many runs ended in it for a set of them, the list begins with the newest, and has the same runs."""
    async with testing.connect() as client:
        began, runs = client.clock.moment, []
        for _ in range(6):
            runs.append(await client.start(quick))
            await runs[-1].wait()
            await client.clock.advance(HOUR)
        chosen: dict[str, Any] = {"ended_after": began + HOUR, "ended_before": began + 4 * HOUR, "children": False}
        for most in (20_000, 2):
            monkeypatch.setattr("osprotocol._engine.views.lists._MAX_CANDIDATE_KEYS", most)
            pages = [run.id async for run in client.runs(**chosen, limit=2)]
            first = await client.runs(**chosen, limit=2)
            second = await client.runs(**chosen, limit=2, cursor=first.next_cursor)
            assert pages == [*(run.id for run in first), *(run.id for run in second)]
            assert pages == [run.id for run in reversed(runs[1:4])]


async def test_failures_alike_are_found_behind_many_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """Page by page, each run once."""
    monkeypatch.setattr("osprotocol._engine.views.lists._FAILURES_AT_ONCE", 2)
    async with testing.connect() as client:
        runs = [await client.start(fails, "alike" if number % 3 == 0 else f"other {number}") for number in range(12)]
        await client.clock.settle()
        failure = (await runs[0].refresh()).snapshot.failure
        alike = [run.id for run in reversed(runs[::3])]
        assert [run.id async for run in client.runs(failure=failure)] == alike
        first = await client.runs(failure=failure, limit=3)
        assert [run.id for run in first] == alike[:3]
        assert [run.id for run in await client.runs(failure=failure, limit=3, cursor=first.next_cursor)] == alike[3:]


async def test_a_damaged_error_is_a_reason_too() -> None:
    """It hides no other."""
    async with testing.connect() as client:
        broken, whole = await client.start(fails, "a"), await client.start(fails, "b")
        await client.clock.settle()
        engine: Any = client._engine
        connection = apsw.Connection(str(sqlite_of(engine).path))
        connection.execute("UPDATE runs SET error = '[[5]]' WHERE id = ?", (broken.id,))
        connection.close()
        found = {one.run_ids: one.message for one in (await client.failures()).items}
        assert ("damaged" in found[broken.id,], found[whole.id,]) == (True, "b")


def test_what_is_counted_is_found_by_an_index(tmp_path: Any) -> None:
    """Runs are counted without a look at their rows, and the last failures come first without being sorted."""
    store, asked = open_store(tmp_path / "runs.db"), list[str]()

    def trace(cursor: apsw.Cursor, sql: str, bindings: object) -> bool:
        asked.append(sql)
        return True

    store.loop_reader.connection.set_exec_trace(trace)
    chosen = Filter(ended_after=datetime(2026, 1, 1, tzinfo=UTC))
    now = 2 * 10**15
    failures.read_histogram(store.loop_reader, chosen, 48, DIALECT, now)
    failures.read_failures(store.loop_reader, chosen, 48, DIALECT, now)
    store.close()
    counted, failed = asked
    assert any("SEARCH r USING COVERING INDEX runs_ended" in line for line in plan(counted)), plan(counted)
    assert plan(failed) == ["SEARCH r USING INDEX runs_failed (ended_at>? AND ended_at<?)"]
