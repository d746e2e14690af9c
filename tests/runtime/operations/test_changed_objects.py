"""A step that changes an object of its run causes a warning."""

import logging
import threading
from functools import cached_property

import httpx2
import pytest

from osprotocol import testing, workflow


class Cart:
    def __init__(self):
        self._prices = []

    def add(self):
        self._prices.append(40)

    @cached_property
    def total(self):
        return sum(self._prices)


class Service:
    def __init__(self):
        answer = httpx2.MockTransport(lambda _: httpx2.Response(200, headers={"set-cookie": "a=b"}))
        self.http, self.log = httpx2.Client(transport=answer), logging.getLogger("service")
        self.cart, self.connection, self._token = SHARED, None, None

    def call(self):
        self.connection, self._token = threading.Lock(), "new"
        self.log.debug(self.http.get("http://shop.test"))
        self.cart.add()


class Row(list):
    reads = 0

    def __iter__(self):
        Row.reads += 1
        return super().__iter__()


SHARED, TABLE = Cart(), {"a": Row()}


async def add_in_code(cart):
    cart.add()


async def warnings_of(code):
    @workflow(name="changed_objects", strict=True)
    async def flow(ctx):
        await code(ctx, Cart())

    async with testing.connect():
        await (run := await flow.start()).result
        return [line.message for line in await run.read_logs() if line.level != "info"]


CHANGING = {
    "argument": lambda ctx, cart: ctx.step(Cart.add, cart),
    "self": lambda ctx, cart: ctx.step(cart.add),
    "closure": lambda ctx, cart: ctx.step(lambda: [cart.add()]),
    "map": lambda ctx, cart: ctx.map(Cart.add, [cart, Cart()]),
    "gather": lambda ctx, cart: ctx.gather(ctx.step(cart.add), ctx.sleep(1)),
    "host": lambda ctx, cart: ctx.host(ctx.step(cart.add)),
}
HARMLESS = {
    "global": lambda ctx, cart: ctx.step(SHARED.add),
    "service": lambda ctx, cart: ctx.step(Service().call),
    "credential": lambda ctx, cart: ctx.step(lambda: vars(cart).update(access_token="new", expiry=1)),
    "cache": lambda ctx, cart: ctx.step(lambda: cart.total),
    "code beside it": lambda ctx, cart: ctx.gather(ctx.step(bool, cart), add_in_code(cart)),
}


@pytest.mark.parametrize("code", CHANGING.values(), ids=CHANGING)
@pytest.mark.slow
async def test_a_changed_object_is_named_in_a_warning(code):
    (warning,) = await warnings_of(code)
    assert "has changed a Cart" in warning


@pytest.mark.parametrize("code", HARMLESS.values(), ids=HARMLESS)
async def test_a_change_that_a_replay_does_not_need_causes_no_warning(code):
    assert await warnings_of(code) == []


async def test_a_module_level_table_in_an_object_is_not_read_for_each_step():
    def code(ctx, cart):
        cart.table = TABLE
        return ctx.step(bool, cart)

    assert (await warnings_of(code), Row.reads) == ([], 0)
