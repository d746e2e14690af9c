"""An application's logging configuration does not silence its worker."""

import pytest

from tests.processes.site import named
from tests.processes.waiting import until

_APP = """
import logging.config, warnings

@osprotocol.lifespan
async def configure():
    logging.config.dictConfig({"version": 1})
    yield

@workflow
async def job(ctx: Context) -> None:
    warnings.warn("low on paper")
    raise ValueError("out of ink")
"""


@pytest.mark.slow
async def test_a_worker_logs_failures_and_warnings_after_existing_loggers_were_disabled(site) -> None:
    async with site.client() as client:
        await client.start(named("job"))
    site.osp("worker", site.write(_APP), "--log-format", "json")
    await until(lambda: "out of ink" in site.output)
    assert "UserWarning: low on paper" in site.output
