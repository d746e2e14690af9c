"""The error with which a transactional step fails its run."""

import pytest

from osprotocol import testing
from osprotocol.errors import RunFailedError
from tests.runtime.receipts.stories import one_step


async def error_of(book):
    async with testing.connect():
        with pytest.raises(RunFailedError) as caught:
            await (await one_step(book).start()).result
    return str(caught.value)
