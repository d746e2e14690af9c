"""Which webhooks there are, and what becomes of what they have yet to be told."""

from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import Context, connect, testing, workflow
from osprotocol.errors import InvalidNameError, InvalidOptionError, LimitExceededError, WebhookNotFoundError
from osprotocol.testing.client import VirtualClient
from tests.services.opening import opened, services_of

URL = "https://ci.example.org/hooks"


@workflow(name="webhooks.quick")
async def quick(ctx: Context) -> int:
    return 1


async def pruned(client: VirtualClient) -> int:
    """How many runs that ended before now are deleted."""
    await client.clock.advance(1)
    return await client.prune(older_than=timedelta())


async def test_a_webhook_begins_at_the_newest_event_and_keeps_its_place() -> None:
    """A change of its URL or events changes neither its secret nor its place."""
    async with testing.connect() as client:
        services = services_of(client)
        await (await quick.start()).result
        secret = await services.webhooks.set("ci", URL, (), by="ann")
        assert (await services.webhooks.info("ci")).oldest_at is None
        before = await services.webhooks.find("ci")
        await (await quick.start()).result
        assert await services.webhooks.set("ci", f"{URL}/2", (), by="ann") is None
        after = await services.webhooks.find("ci")
        assert (after.secret, after.cursor) == (secret, before.cursor)
        assert (await services.webhooks.info("ci")).oldest_at is not None


async def test_a_webhook_is_not_told_of_what_it_did_not_want_when_it_happened() -> None:
    """Other events are told from the change on."""
    async with testing.connect() as client:
        services = services_of(client)
        await services.webhooks.set("ci", URL, ["run.failed"], by="ann")
        await (await quick.start()).result
        await services.webhooks.set("ci", URL, ["run.*"], by="ann")
        assert (await services.webhooks.info("ci")).oldest_at is None
        await (await quick.start()).result
        assert (await services.webhooks.info("ci")).oldest_at is not None


async def test_prune_leaves_what_a_webhook_has_yet_to_read() -> None:
    """Unless it has been off for 30 days, or skips it."""
    async with testing.connect() as client:
        services = services_of(client)
        await services.webhooks.set("ci", URL, ["run.failed"], by="ann")
        await (await quick.start()).result
        assert await pruned(client) == 1
        await services.webhooks.set("ci", URL, ["run.completed"], by="ann")
        await (await quick.start()).result
        assert await pruned(client) == 0
        await services.webhooks.switch_on("ci", skip=True, by="ann")
        assert await pruned(client) == 1
        await (await quick.start()).result
        await services.webhooks.switch_off("ci", by="ann")
        await client.clock.advance(timedelta(days=29))
        assert await pruned(client) == 0
        await client.clock.advance(timedelta(days=2))
        assert await pruned(client) == 1


async def test_the_webhooks_of_a_restored_backup_are_off(tmp_path: Path) -> None:
    """Its original goes on telling them."""
    async with testing.connect() as client:
        await services_of(client).webhooks.set("ci", URL, (), by="ann")
        await client.backup(tmp_path / "copy.db")
        assert (await services_of(client).webhooks.info("ci")).off_at is None
    async with connect(tmp_path / "copy.db", worker=False) as copy:
        info = await services_of(copy).webhooks.info("ci")
        assert info.off_reason == "this database is a restored backup"


async def test_the_audit_log_names_the_host_alone(tmp_path: Path) -> None:
    """The path of a URL may be a secret."""
    async with opened(tmp_path) as services:
        secret = await services.webhooks.set("ci", f"{URL}/T0PSECRET", (), by="ann")
        await services.webhooks.rotate_secret("ci", by="ann")
        await services.webhooks.delete("ci", by="bo")
        entries = await services.audit_log.entries()
        assert [(one.action, one.by) for one in entries] == [
            ("webhook.delete", "bo"), ("webhook.rotate", "ann"), ("webhook.set", "ann"),
        ]  # fmt: skip
        told = str([one.detail for one in entries])
        assert "ci.example.org" in told
        assert "T0PSECRET" not in told
        assert secret is not None
        assert secret not in told
        with pytest.raises(WebhookNotFoundError):
            await services.webhooks.switch_on("ci", by="ann")


@pytest.mark.parametrize(
    ("name", "url", "event", "error"),
    [
        ("c i", URL, "run.*", InvalidNameError),
        ("ci", "ci.example.org", "run.*", InvalidOptionError),
        ("ci", "ftp://ci.example.org", "run.*", InvalidOptionError),
        ("ci", "http://ci.example.org", "run.*", InvalidOptionError),
        ("ci", "https://ann:pw@ci.example.org", "run.*", InvalidOptionError),
        ("ci", "https://ci.example.org:x", "run.*", InvalidOptionError),
        ("ci", "https://ci.example.org/\n", "run.*", InvalidOptionError),
        ("ci", URL + "x" * 2_000, "run.*", LimitExceededError),
        ("ci", URL, "run", InvalidOptionError),
        ("ci", URL, "runs.deleted", InvalidOptionError),
        ("ci", URL, "*", InvalidOptionError),
        ("ci", URL, "none.*", InvalidOptionError),
    ],
)
async def test_what_cannot_be_a_webhook_is_refused(
    tmp_path: Path, name: str, url: str, event: str, error: type[Exception]
) -> None:
    """Nothing is stored."""
    async with opened(tmp_path) as services:
        with pytest.raises(error):
            await services.webhooks.set(name, url, [event], by="ann")
        assert await services.webhooks.all() == []


async def test_who_may_aim_inside_is_asked_for_each_url(tmp_path: Path) -> None:
    """Allowed for one URL, it is not for the next one that somebody enters elsewhere."""
    async with opened(tmp_path) as services:
        await services.webhooks.set("ci", "http://10.0.0.1/", (), private=True, by="ann")
        await services.webhooks.set("ci", "http://10.0.0.1/", ["run.failed"], by="bo")
        assert (await services.webhooks.info("ci")).private
        with pytest.raises(InvalidOptionError, match="--private"):
            await services.webhooks.set("ci", "http://10.0.0.2/", (), by="bo")
        await services.webhooks.set("ci", URL, (), by="bo")
        assert not (await services.webhooks.info("ci")).private
