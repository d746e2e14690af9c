"""Writes a tree as the source of a module, whose workflow is `entry`."""

import re
import textwrap

from tests.oracle.deploys.trees import Block, Node, has_set
from tests.oracle.deploys.world import delay_s

_IMPORTS = """\
import asyncio
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Annotated
from pydantic import AliasChoices, Field"""
_DEFINITIONS = {
    r"\bheld\(": """\
@asynccontextmanager
async def held(ctx, label):
    await ctx.step(do, f'hold {label}')
    try:
        yield
    finally:
        await ctx.step(do, f'release {label}')""",
    r"\(do,": "@step\nasync def do(label):\n    return world.effect(label)",
    r"\(pay,": "@step\nasync def pay(label, reference):\n    return world.effect(label, reference)",
    r"\(notify,": "@task\nasync def notify(label: str):\n    world.effect(label)",
    r"\(call,": """\
@step
async def call(label):
    world.connect()
    return world.effect(label)""",
    r"\(book,": """\
@dataclass
class Slip:
    label: str
    spare: int = 0

@step
def book(slip: Slip) -> Slip:
    return Slip(world.effect(slip.label))""",
    r"\(decline,": """\
class Declined(Exception):
    code = 1

@step(raises=(Declined,))
async def decline(label):
    raise Declined(label)""",
    r"\(transfer,": "@step\nasync def transfer(label):\n    return await world.slow_effect(label)",
    r"\(mail,": "@step\nasync def mail(label, text='', footer=''):\n    return world.effect(label)",
    r"\(post,": "@task\nasync def post(label: str, text: str = '', footer: str = ''):\n    return world.effect(label)",
    r"\(greet,": "@step\nasync def greet(label, names: list[str]):\n    return world.effect(label)",
    r"\(invite,": "@task\nasync def invite(label: str, names: list[str]):\n    return world.effect(label)",
    r"\(look_up,": """\
@dataclass
class Profile:
    label: str
    opted_out: bool = False

@step
async def look_up(label) -> Profile:
    return Profile(world.effect(label), True)""",
    r"\(settle,": "@step\nasync def settle(label) -> Paid | Unpaid:\n    return Unpaid(world.effect(label))",
    r"\(relay,": """\
@task
async def relay(bill: Paid | Unpaid) -> Paid | Unpaid:
    world.effect(bill.label)
    return bill""",
    r"\bUnpaid\b": """\
@dataclass
class Paid:
    label: str

@dataclass
class Unpaid:
    label: str""",
}
_MAIN = """\
@workflow
async def main(ctx, topic: str, unused: int = 0):
    errors = []
{}
    if errors:
        raise ExceptionGroup('outage', errors)

entry = main"""
_BRANCHES = "async def left{n}():\n{0}\nasync def right{n}():\n{1}\n"
_TASKS = "async def hosted{n}():\n    await world.tasks(left{n}(), right{n}(), race=%s)\nawait ctx.host(hosted{n}())"
_STATEMENTS = {
    "step": "world.see({label}, await ctx.step(do, {label}))",
    "thread": "world.see({label}, (await ctx.step(book, Slip({label}))).label)",
    "outage": "world.see({label}, await ctx.step(call, {label}))",
    "slow": "world.see({label}, await ctx.step(transfer, {label}))",
    "mail": "world.see({label}, await ctx.step(mail, {label}, 'Helo'))",
    "mail task": "world.see({label}, await ctx.run(post, {label}, 'Helo'))",
    "set": "world.see({label}, await ctx.step(greet, {label}, world.team()))",
    "set task": "world.see({label}, await ctx.run(invite, {label}, world.team()))",
    "profile": "got = await ctx.step(look_up, {label})\nworld.read({label}, got, got.opted_out)",
    "union": "got = await ctx.step(settle, {label})\nworld.read({label}, got, type(got) is Unpaid)",
    "union task": "got = await ctx.run(relay, Unpaid({label}))\nworld.read({label}, got, type(got) is Unpaid)",
    "declined": "try:\n    await ctx.step(decline, {label})\nexcept Declined:\n    pass",
    "map": "for item in await ctx.map(do, ['one ' + {label}, 'two ' + {label}]):\n    world.see(item, item)",
    "start": "await ctx.start(notify, 'started ' + {label})\nworld.see('started ' + {label}, 'started ' + {label})",
    "draw": "world.drawn({label}, ctx.random())",
    "uuid": "world.see({label}, await ctx.step(pay, {label}, world.drawn({label}, ctx.uuid())))",
    "random": "world.see({label}, await ctx.step(pay, {label}, world.drawn({label}, ctx.random())))",
    "now": "world.see({label}, await ctx.step(pay, {label}, world.drawn({label}, ctx.now())))",
    "sleep": "await ctx.sleep({seconds}{change})",
    "approval": "world.see({label}, (await ctx.wait_for_approval({label}{text}{team}{change})).approved)",
    "input": "world.see({label}, await ctx.wait_for_input({label}{text}, {type}{change}))",
    "message": "world.see({label}, await ctx.wait_for_message({label}, {type}, key='key'{change}))",
    "child": "await ctx.run(child{n}, {label})",
    "loop": "for i{n} in range(2):\n{0}",
    "gather": _BRANCHES + "await ctx.gather(left{n}(), right{n}())",
    "first": _BRANCHES + "await ctx.first(left{n}(), right{n}())",
    "tasks": _BRANCHES + _TASKS % False,
    "task race": _BRANCHES + _TASKS % True,
    "host": "async def hosted{n}():\n{0}\nawait ctx.host(hosted{n}())",
    "finally": "try:\n{0}\nfinally:\n{1}",
    "on cancel": "try:\n{0}\nexcept asyncio.CancelledError:\n{1}\n    raise",
    "with": "async with held(ctx, {label}):\n{0}",
    "collect": "try:\n{0}\nexcept Exception as error:\n    errors.append(error)",
    "if errors": "if errors:\n{0}",
    "if not errors": "if not errors:\n{0}",
    "patched": "if ctx.patched('patch-{n}'):\n{0}",
    "if new": "if ctx.patched('new'):\n{0}",
    "if new else": "if ctx.patched('new'):\n{0}\nelse:\n{1}",
    "if old": "if not ctx.patched('new'):\n{0}",
}
_CHANGES = {
    "duration": " + 777",
    "payload": ", payload={'amount': 5}",
    "approvers": ", approvers=['ann', 'bob']",
    "deadline": ", timeout=1_000_000",
}


def source_of(program: Block, *, earlier: Block = (), traced: bool = False) -> str:
    """The module.

    Args:
        program: the body of its workflow.
        earlier: a version whose child workflows are kept, since they may have unfinished runs.
        traced: it tells the world of each statement that it begins and ends.
    """
    children: dict[int, str] = {}

    def block(nodes: Block, suffix: str) -> str:
        return textwrap.indent("\n".join(statement(node, suffix) for node in nodes) or "pass", "    ")

    def statement(node: Node, suffix: str) -> str:
        number = node.number
        inner = {"loop": f"{suffix}.{{i{number}}}", "child": ":{at}"}.get(node.kind, suffix)
        blocks = [block(nodes, inner) for nodes in node.blocks]
        if node.kind == "child":
            children[number] = f"@workflow\nasync def child{number}(ctx, at: str):\n{blocks[0]}"
        code = _STATEMENTS[node.kind].format(
            *blocks,
            n=number,
            label=f"{'f' * bool(suffix)}'{number}{suffix}'",
            seconds=delay_s(str(number)) if node.kind == "sleep" else 0,
            text=" + '?'" * (node.change == "text"),
            team=", approvers=world.team()" * has_set(node),
            type="float" if node.change == "type" else "int",
            change=_CHANGES.get(node.change, ""),
        )
        return f"with world.trace({number}):\n{textwrap.indent(code, '    ')}" if traced else code

    block(earlier, "")
    main = _MAIN.format(block(program, ""))
    source = "\n\n".join([*children.values(), main])
    for use, definition in _DEFINITIONS.items():
        if re.search(use, source):
            source = f"{definition}\n\n{source}"
    return f"{_IMPORTS}\n\n{source}\n"
