"""Checks of the error that a run gets from a framework that lacks an internal."""

import re
from importlib.metadata import version

import pytest

from osprotocol import testing, workflow
from osprotocol.errors import RunFailedError


def lacks(package, what):
    return f"{package} {re.escape(version(package))}:? lacks .*{what}.*install an earlier {package}"


async def check_failure(code, package, what):
    @workflow(name="internals")
    async def flow(ctx):
        await code(ctx)

    async with testing.connect():
        with pytest.raises(RunFailedError, match=lacks(package, what)):
            await (await flow.start()).result
