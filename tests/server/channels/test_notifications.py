"""Notifications as `osp serve` sends them: from the commit to the mailbox, on the real clock."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from urllib.parse import quote

import httpx2

from osprotocol import connect
from osprotocol._services.services import Services
from osprotocol.client import Client
from osprotocol.server.serve import serving
from osprotocol.server.settings import ChannelSettings, ServerSettings
from tests.mailing import PASSWORD, MailServer, text_of
from tests.notifying import asking
from tests.processes.waiting import until_it
from tests.services.opening import services_of


@asynccontextmanager
async def served(path: Path, mail: MailServer) -> AsyncIterator[tuple[Client, Services, str]]:
    """A server that sends mail; also gives its address."""
    url = mail.url.replace("//", f"//runs:{quote(PASSWORD, safe='')}@")
    settings = ServerSettings(port=0, channels=(ChannelSettings("mail", url, "OSP_CHANNEL_MAIL"),))
    async with connect(path) as client:
        services = services_of(client)
        async with serving(client, services, settings) as taken:
            yield client, services, f"http://127.0.0.1:{taken.port}"


async def test_an_approver_gets_mail_with_a_link_that_answers_the_request(tmp_path: Path) -> None:
    """With the address of a company account, nobody has to enter one."""
    async with MailServer() as mail, served(tmp_path / "runs.db", mail) as (_, services, address):
        await services.users.add("ann", ["approver"], account="ann@example.org", by="setup")
        run = await asking.start({"approvers": ["ann"]}, "Pay 500?")
        message = await mail.next()
        [request] = run.requests
        assert (message["To"], message["Subject"]) == ("ann@example.org", "Pay 500?")
        [link] = [word for word in text_of(message).split() if word.startswith("http")]
        assert link.startswith(f"{address}/requests/{request.id}?code=")
        async with httpx2.AsyncClient() as browser:
            page = await browser.get(link)
        assert (page.status_code, "Pay 500?" in page.text, "ann" in page.text) == (200, True, True)


async def test_the_secrets_of_a_channel_are_not_in_the_database(tmp_path: Path) -> None:
    """Nor in the log, also if the channel fails."""
    async with MailServer("550 no") as mail, served(tmp_path / "runs.db", mail) as (_, services, _):
        await services.users.add("ann", ["approver"], account="ann@example.org", by="setup")
        await asking.start({"approvers": ["ann"]})
        await until_it(lambda: has_failed(services))
        stored = b"".join(file.read_bytes() for file in tmp_path.iterdir())
        assert b"ann@example.org" in stored
        assert PASSWORD.encode() not in stored
        assert quote(PASSWORD, safe="").encode() not in stored


async def has_failed(services: Services) -> bool:
    """Whether a message to ann did not arrive."""
    return bool((await services.addresses.get("ann")).failing)
