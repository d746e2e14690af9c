"""A client for async tests, which cannot get one from a fixture."""

import functools
import inspect

import pytest

from osprotocol import testing


def connected(test):
    """Pass a `client` whose clock stands still: once with runs that linger, and once with runs that park."""

    @functools.wraps(test)
    async def with_client(always_park, **arguments):
        async with testing.connect(autojump=False, always_park=always_park) as client:
            await test(client, **arguments)

    first, *others = inspect.signature(test).parameters.values()
    with_client.__signature__ = inspect.Signature([first.replace(name="always_park"), *others])
    return pytest.mark.parametrize("always_park", [False, True], ids=["lingering", "parking"])(with_client)
