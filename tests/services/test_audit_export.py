"""The audit export: what it holds, for which period, and that no text in its CSV becomes a formula."""

import asyncio
import csv
import io
import json
import unicodedata
from collections.abc import AsyncIterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from osprotocol import ApprovalConfig, Context, File, workflow
from osprotocol._text.audit_files import as_csv
from osprotocol.cli import main
from osprotocol.protocol.audit import Decision, DecisionVote
from tests.served import Served
from tests.server.security.world import World, world


@workflow(name="export.pay")
async def pay(ctx: Context, payload: dict[str, Any], config: dict[str, Any]) -> str:
    schema = {"type": "object"}
    return (await ctx.wait_for_approval("Pay?", payload=payload, edit=schema, config=ApprovalConfig(**config))).outcome


async def asked(it: World, payload: Any = None, key: str | None = None, **config: Any) -> Any:
    run = await pay.with_options(key=key).start(payload or {"amount": 500}, config)
    await it.client.clock.settle()
    return run


async def exported(it: World, query: str = "") -> list[Any]:
    async with it.http("admin") as http:
        reply = await http.get(f"/audit/decisions?format=ndjson&{query}")
    assert reply.status_code == 200, reply.text
    return [json.loads(line) for line in reply.text.splitlines()]


async def test_a_decision_has_question_payloads_and_every_vote() -> None:
    async with world() as it:
        run = await asked(it, approvers=["ann", "bo"], required_approvals=2)
        await run.delegate("cy", by="ann")
        await run.approve("fine", by="cy")
        await run.approve("typo", value={"amount": 50}, by="bo")
        await (await it.question(run.id)).approve(by="ann")
        [decision] = await exported(it)
        assert (decision["question"], decision["workflow"], decision["approved"]) == ("Pay?", pay.name, True)
        assert (decision["payloadAsked"], decision["payloadDecided"]) == ({"amount": 500}, {"amount": 50})
        assert [(one["by"], one["onBehalfOf"], one["reason"], one["counted"]) for one in decision["votes"]] == [
            ("cy", "ann", "fine", False),
            ("bo", None, "typo", True),
            ("ann", None, None, True),
        ]
        assert [[one["field"].lower() for one in vote["changes"]] for vote in decision["votes"]] == [[], ["amount"], []]
        assert decision["votes"][-1]["digest"] == decision["digest"]


async def test_a_vote_that_the_run_did_not_use_is_not_counted() -> None:
    async with world() as it:
        run = await asked(it)
        await run.pause()
        await run.approve(by="ann")
        await run.cancel(graceful=False)
        [decision] = await exported(it)
        assert [one["counted"] for one in decision["votes"]] == [False]


async def test_an_approval_by_timeout_and_an_open_request_with_a_vote_are_exported() -> None:
    """One that nobody has touched is not."""
    async with world() as it:
        await asked(it, timeout_ms=1_000, auto_approve_on_timeout=True)
        await asked(it)
        half = await asked(it, required_approvals=2)
        await it.client.clock.advance(timedelta(seconds=2))
        await half.approve(by="ann")
        found = [(one["status"], one["approved"], len(one["votes"])) for one in await exported(it)]
        assert sorted(found) == [("expired", True, 0), ("open", None, 1)]


async def test_of_a_deleted_run_the_votes_are_left() -> None:
    """They are not taken for those of a new run with the same idempotency key, which has the same ids."""
    async with world() as it:
        first = await asked(it, key="invoice-1")
        await first.reject("twice", by="ann")
        await first.wait()
        await it.client.delete(first.id)
        await it.client.clock.advance(timedelta(days=1))
        await (await asked(it, key="invoice-1")).approve(by="bo")
        old, new = await exported(it)
        assert old["requestId"] == new["requestId"]
        assert (old["deleted"], old["status"], old["question"], old["payloadAsked"]) == (True, "rejected", None, None)
        assert [[(one["by"], one["reason"]) for one in entry["votes"]] for entry in (old, new)] == [
            [("ann", None)],  # the reason is deleted with its run
            [("bo", None)],
        ]


async def test_a_date_is_a_whole_day_in_the_readers_zone() -> None:
    async with world() as it:
        await it.client.clock.advance(timedelta(hours=23, minutes=30))  # 00:30 on 2 January in Berlin
        await (await asked(it)).approve(by="ann")
        for query, number in (
            ("until=2026-01-01", 1),
            ("since=2026-01-02", 0),
            ("until=2026-01-01&zone=Europe/Berlin", 0),
            ("since=2026-01-02&until=2026-01-02&zone=Europe/Berlin", 1),
            ("until=2026-01-01T23:30", 0),
            ("since=2026-01-01T23:30Z&zone=Asia/Tokyo", 1),
        ):
            assert len(await exported(it, query)) == number, query
        async with it.http("admin") as http:
            for query in ("since=2026-02-01&until=2026-01-01", "until=31.3.2026", "until=9999-12-31", "zone=Mars"):
                assert (await http.get(f"/audit/decisions?{query}")).status_code == 400, query


async def test_a_file_is_exported_by_its_digest() -> None:
    scan = File(b"%PDF-1.7", "invoice.pdf")

    @workflow(name="export.invoice")
    async def invoice(ctx: Context) -> None:
        await ctx.wait_for_approval("Pay?", payload={"scan": scan})

    async with world() as it:
        run = await invoice.start()
        await it.client.clock.settle()
        payload = (await it.question(run.id)).payload
        await run.approve(by="ann")
        assert (await exported(it))[0]["payloadDecided"] == payload
        assert scan.sha256 in str(payload)


async def test_secrets_and_the_digests_that_would_confirm_them_are_redacted() -> None:
    async with world() as it:
        run = await asked(it, {"password": "hunter2", "amount": 1})
        digest = (await it.question(run.id)).digest
        await run.approve("token=hunter2", by="ann")
        [decision] = await exported(it)
        assert decision["payloadDecided"] == {"password": "[redacted]", "amount": 1}
        assert "hunter2" not in str(decision)
        assert digest not in str(decision)


async def test_the_command_prints_the_same_from_a_database_and_from_a_server(
    capfdbinary: pytest.CaptureFixture[bytes], monkeypatch: pytest.MonkeyPatch
) -> None:
    def osp(*words: str) -> bytes:
        with pytest.raises(SystemExit) as ended:
            main(["audit", "export", "--since", "2025-12-01", "--until", "2026-01-31", "--format", "csv", *words])
        assert ended.value.code == 0, capfdbinary.readouterr().err
        return capfdbinary.readouterr().out

    async with world() as it, Served(it.client) as served:
        await (await asked(it, {"to": "Zoë"})).approve(by="ann")
        monkeypatch.setenv("OSP_TOKEN", it.secrets["admin"])
        remote = await asyncio.to_thread(osp, "--url", served.url)
        assert remote == await asyncio.to_thread(osp, "--db", str(it.services.engine.store.path))
    assert remote.startswith(b'\xef\xbb\xbf"time",')
    [row] = csv.DictReader(io.StringIO(remote.decode("utf-8-sig"), newline=""))
    assert (row["question"], row["voter"], json.loads(row["payload_decided"])) == ("Pay?", "ann", {"to": "Zoë"})


async def csv_of(text: str, delimiter: str) -> str:
    at = datetime(2026, 1, 1, tzinfo=UTC)
    vote = DecisionVote(by=text, on_behalf_of=text, vote="approved", reason=text, at=at, changes=({"field": text},))

    async def decisions() -> AsyncIterator[Decision]:
        yield Decision(
            at=at,
            request_id="r-1",
            run_id="r",
            question=text,
            approvers=(text, text),
            payload_asked={text: text, "list": ["a", text]},
            payload_decided=text,
            answer=-1,
            votes=(vote,),
        )

    return b"".join([chunk async for chunk in as_csv(decisions(), delimiter, UTC)]).decode("utf-8-sig")


@pytest.mark.parametrize("written_with", ",;")
@pytest.mark.parametrize(
    "before", ["", " ", "\t", "\r", "\n", "\u00a0", "\u3000", "\u200b", '"', "a;", "a,", "a\n", "a\t", 'a";"', "a; "]
)
async def test_no_cell_is_a_formula_whichever_delimiter_the_spreadsheet_expects(before: str, written_with: str) -> None:
    for sign in "=+-@\uff1d\uff0b\uff0d\uff20":
        text = f"{before}{sign}SUM(A1)"
        file = await csv_of(text, written_with)
        for read_with in ",;\t":
            for row in csv.reader(io.StringIO(file, newline=""), delimiter=read_with):
                for cell in row:
                    assert not cell.startswith(("\t", "\r"))
                    assert not unicodedata.normalize("NFKC", cell).lstrip().startswith(tuple("=+-@")), (read_with, cell)
        [cells] = csv.DictReader(io.StringIO(file, newline=""), delimiter=written_with)
        assert json.loads(cells["payload_asked"]) == {text: text, "list": ["a", text]}


async def test_a_cell_fits_into_a_spreadsheet() -> None:
    [cells] = csv.DictReader(io.StringIO(await csv_of("\U0001f600" * 20_000, ","), newline=""))
    assert max(len(cell.encode("utf-16-le")) // 2 for cell in cells.values()) <= 32_767
    assert cells["question"].endswith("the NDJSON export has all of it]")
