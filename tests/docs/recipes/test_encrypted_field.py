"""The guide's encrypted field with real workers. Its ciphertext differs each time, and its key changes."""

import json
from contextlib import closing
from datetime import timedelta

import pytest
from cryptography.fernet import Fernet

from osprotocol.errors import IdempotencyConflictError
from tests.docs.recipes.databases import (
    databases,  # noqa: F401 - a fixture
    evict_the_dead,
)
from tests.docs.recipes.pages import EXAMPLES, loaded
from tests.docs.recipes.personal_data import marked, request_of, tables_by_place
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.processes.site import Site, exit_code
from tests.processes.waiting import until

pytestmark = pytest.mark.slow

EXAMPLE = "encrypt-a-field"
OLD, NEW = Fernet.generate_key().decode(), Fernet.generate_key().decode()
IBAN = marked("iban")
PROGRAM = """
from pathlib import Path
from osprotocol import Context, step, workflow

class bank:
    def debit(iban, cents):
        with open("debits", "a", encoding="utf-8") as debits:
            print(iban, cents, file=debits)
        return iban

@step
def charge(account: Account, cents: int) -> Encrypted:
    return bank.debit(account.iban, cents)

@step
def settle(iban: Encrypted) -> Encrypted:
    Path("in settle").touch()
    wait_for("end settle")
    if not Path("repaired").exists():
        raise ConnectionError("the bank is down")
    return iban

@workflow
async def reminder(ctx: Context, account: Account) -> Encrypted:
    return await ctx.step(charge, account, 3)

@workflow
async def listen(ctx: Context) -> Encrypted:
    return (await ctx.wait_for_message("account", Account)).iban

@workflow
async def collect(ctx: Context, iban: Encrypted) -> Encrypted:
    account = Account(holder="Ann", iban=iban)
    await ctx.step(charge, account, 1)
    await ctx.run(debit, account, 2)
    await ctx.run(reminder, account)
    await ctx.start(debit.with_options(key=ctx.root_id), account, 4)
    approval = await ctx.wait_for_approval("Settle?", payload=account, edit=Account)
    approval.require()
    return await ctx.step(settle, approval.value.iban)
"""
ONCE_EACH = [f"{IBAN} {cents}" for cents in (1, 2, 3, 4)]


class Shop(Site):
    """A site whose program begins with the recipe."""

    def __init__(self, folder, url, monkeypatch):
        super().__init__(folder, url)
        self._monkeypatch, self._worker = monkeypatch, None

    async def deploy(self, client, *keys, edit=("", "")):
        """Kill the worker, and start one with these keys."""
        if self._worker is not None:
            self._worker.kill()
            await exit_code(self._worker)
            await evict_the_dead(client)
        self._monkeypatch.setenv("FIELD_KEYS", ",".join(keys))
        self.file = self.write(EXAMPLES[EXAMPLE].code + PROGRAM.replace(*edit))
        self._worker = await self.worker(client, self.file)

    def debits(self):
        return sorted((self.folder / "debits").read_text(encoding="utf-8").splitlines())


@pytest.fixture
def shop(databases, monkeypatch):  # noqa: F811
    with closing(Shop(databases.folder, databases.runs, monkeypatch)) as made:
        yield made


@pytest.fixture
def page(shop, monkeypatch):
    """The program in the test's process, which encrypts with the old key and reads both."""
    monkeypatch.setenv("FIELD_KEYS", f"{OLD},{NEW}")
    with loaded(EXAMPLE, shop.folder, {}, PROGRAM) as module:
        yield module


async def waiting_run(client, page):
    """Start `collect`, and wait for its approval and for all its debits."""
    run = await client.start(page.collect, IBAN)
    await request_of(run, "approval")
    for one in (await client.runs(workflow="debit")).items:
        await (await client.get(one.id)).wait()
    return run


async def test_a_run_survives_kills_a_rotation_a_retry_and_a_fork(shop, page):
    async with shop.client() as client:
        await shop.deploy(client, OLD)
        run = await waiting_run(client, page)
        await shop.deploy(client, NEW, OLD)
        await run.approve(by="bob")
        await shop.has("in settle")
        await shop.deploy(client, NEW, OLD)
        shop.touch("end settle")
        assert await run.wait() == "failed"
        shop.touch("repaired")
        retry = await run.retry()
        assert await retry.result == IBAN
        fork = await retry.fork("settle")
        assert await fork.result == IBAN
    assert shop.debits() == ONCE_EACH


async def test_a_run_asks_for_attention_until_a_worker_has_its_key(shop, page):
    shop.touch("end settle")
    shop.touch("repaired")
    async with shop.client() as client:
        await shop.deploy(client, OLD)
        run = await waiting_run(client, page)
        await shop.deploy(client, NEW)
        await run.approve(by="bob")
        await request_of(run, "attention")
        assert "no key in FIELD_KEYS decrypts it" in run.requests[0].prompt
        assert not (shop.folder / "in settle").exists()
        await shop.deploy(client, NEW, OLD)
        await run.respond("retry")
        assert await run.result == IBAN


async def test_a_request_about_changed_arguments_does_not_reveal_the_field(shop, page):
    async with shop.client() as client:
        await shop.deploy(client, OLD)
        run = await waiting_run(client, page)
        await shop.deploy(client, OLD, edit=("iban=iban", "iban=iban + '0'"))
        await run.approve(by="bob")
        await request_of(run, "attention")
    assert tables_by_place(shop.url) == {}


async def test_a_repeated_start_finds_its_run_by_the_plain_text(shop, page):
    once = page.collect.with_options(key="march")
    async with shop.client() as client:
        assert (await client.start(once, IBAN)).id == (await client.start(once, IBAN)).id
        with pytest.raises(IdempotencyConflictError):
            await client.start(once, "another")


async def test_a_schedule_and_a_start_in_the_terminal_store_no_plain_text(shop, page):
    async with shop.client() as client:
        await shop.deploy(client, NEW, OLD)
        arguments = json.dumps({"account": {"holder": "Ann", "iban": IBAN}, "cents": 1})
        assert await exit_code(shop.osp("run", f"{shop.file}:debit", arguments)) == 0, shop.output
        await client.schedule(
            "often", timedelta(seconds=1), client.create_run(page.debit, page.Account(holder="Ann", iban=IBAN), 2)
        )
        await until(lambda: f"{IBAN} 2" in shop.debits())
    assert shop.debits()[0] == f"{IBAN} 1"
    assert tables_by_place(shop.url) == {}


async def test_plain_text_that_a_person_types_reaches_the_code(shop, page):
    shop.touch("end settle")
    shop.touch("repaired")
    async with shop.client() as client:
        await shop.deploy(client, OLD)
        run = await waiting_run(client, page)
        await run.approve(value={"holder": "Ann", "iban": marked("typed")}, by="bob")
        assert await run.result == marked("typed")
        assert not await run.read_logs()  # such as a warning that the type has converted the approved value


def test_text_that_looks_like_a_token_stays_text(page):
    token = page.encrypt("another customer's")["fernet"]
    stored = page.Account(holder="Ann", iban=token).model_dump_json()
    assert page.Account.model_validate_json(stored).iban == token


async def test_a_message_outlasts_a_worker_that_lacks_its_key(shop, page):
    async with shop.client() as client:
        await shop.deploy(client, NEW)
        run = await client.start(page.listen)
        await run.send("account", page.Account(holder="Ann", iban=IBAN))
        await request_of(run, "attention")
        await shop.deploy(client, NEW, OLD)
        await run.respond("retry")
        assert await run.result == IBAN
