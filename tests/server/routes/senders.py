"""The signatures of each kind of system that sends webhooks, and a workflow for them to start."""

import base64
import hashlib
import hmac

from osprotocol import Context, current_step, step, workflow
from osprotocol._foundation.clock import US_PER_S
from tests.server.security.world import World

SECRET = base64.b64encode(b"k" * 24).decode()


@step
async def order_print(title: str) -> str:
    return current_step().callback_url("printed")


@step
def order_binding(title: str) -> str:
    """In a thread."""
    return current_step().callback_url("bound")


@workflow(name="webhook.calls")
async def calls(ctx: Context, title: str) -> str:
    ctx.log(await ctx.step(order_print, title))
    printed = await ctx.wait_for_message("printed", dict)
    ctx.log(await ctx.step(order_binding, title))
    bound = await ctx.wait_for_message("bound", str)
    return f"{printed['pages']} {bound}"


def stripe(body: bytes, at: int, secret: str = SECRET) -> dict[str, str]:
    signed = hmac.new(secret.encode(), f"{at}.".encode() + body, hashlib.sha256).hexdigest()
    return {"stripe-signature": f"t={at},v1={'0' * 64},v1={signed},v0=old"}


def github(body: bytes, at: int, secret: str = SECRET) -> dict[str, str]:
    return {"x-hub-signature-256": "sha256=" + hmac.new(secret.encode(), body, hashlib.sha256).hexdigest()}


def standard(body: bytes, at: int, secret: str = SECRET) -> dict[str, str]:
    signed = hmac.new(base64.b64decode(secret), f"msg_1.{at}.".encode() + body, hashlib.sha256).digest()
    given = f"v1,{base64.b64encode(b'x' * 32).decode()} v1,{base64.b64encode(signed).decode()}"
    return {"webhook-id": "msg_1", "webhook-timestamp": str(at), "webhook-signature": given}


SIGN = {"stripe": stripe, "github": github, "standard": standard}


def now_of(made: World) -> int:
    return made.services.clock.now() // US_PER_S
