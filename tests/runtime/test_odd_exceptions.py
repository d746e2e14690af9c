"""An exception that Python's own `traceback` module cannot read still ends its run."""

import pytest

from osprotocol import Context, testing, workflow
from osprotocol.errors import RunFailedError


class Delegating(Exception):
    """As `urllib.error.HTTPError` without its file."""

    def __getattr__(self, name: str) -> object:
        if name == "__notes__":
            raise KeyError(name)
        raise AttributeError(name)


@workflow(name="raises_delegating")
async def raises(ctx: Context) -> None:
    raise Delegating("no file")


async def test_an_exception_whose_attributes_raise_fails_its_run() -> None:
    async with testing.connect():
        with pytest.raises(RunFailedError, match="Delegating: no file"):
            await (await raises.start()).result
