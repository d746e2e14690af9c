"""What a server answers while its database is away."""

import asyncio

from osprotocol.server.app import create_app
from osprotocol.server.settings import ServerSettings
from tests.postgres.harness import new_schema
from tests.postgres.proxy import Proxy
from tests.processes.waiting import until_it
from tests.server.security.world import World
from tests.services.opening import services_of
from tests.store.growth import opened


async def test_pages_and_metrics_say_that_the_database_hangs_until_it_is_back(server):
    with Proxy(server.port) as proxy:
        url = f"{server.url.replace(str(server.port), str(proxy.port))}?schema={new_schema()}"
        async with opened(url) as (client, _):
            services = services_of(client)
            made = World(client, services, create_app(client, services, ServerSettings()))
            await made.add_person("ann", "operator")
            async with made.http("ann") as http:
                proxy.flowing.clear()
                try:
                    calls = http.get("/metrics"), http.get("/today"), http.post("/pauses/queue/mail/pause")
                    metrics, *pages = await asyncio.gather(*calls)
                finally:
                    proxy.flowing.set()
                samples = [line for line in metrics.text.splitlines() if line[0] != "#"]
                assert (metrics.status_code, samples) == (200, ["osp_database_up 0.0"])
                for page, refresh in zip(pages, ("5", None), strict=True):
                    assert (page.status_code, page.headers.get("refresh")) == (503, refresh)
                    assert "<title>The database is unavailable" in page.text

                async def is_up():
                    return "osp_database_up 1.0" in (await http.get("/metrics")).text

                await until_it(is_up)
