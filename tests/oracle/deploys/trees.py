"""Programs as trees of statements, and their generator. `source` has the code of each kind of statement."""

import itertools
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from random import Random

REQUESTS = ("approval", "input", "message")
WAITS = (*REQUESTS, "sleep")
DRAWS = ("uuid", "random", "now")
RACES = ("first", "task race")
TASKS = ("tasks", "task race")
GROUPS = ("gather", "first", *TASKS)
HOSTS = ("host", *TASKS)
CLEANUPS = ("finally", "with", "on cancel")
CONDITIONS = ("if errors", "if not errors")
PATCHES = ("patched", "if new", "if old", "if new else")
UNIONS = ("union", "union task")
MAILS = ("mail", "mail task")
SETS = ("set", "set task")
LEAVES = ("step", "step", "step", "thread", "declined", "map", "start", "draw", *DRAWS, *WAITS, *WAITS)
WITH_VALUES = (*UNIONS, *MAILS, *SETS, "profile")
_NESTING = (*GROUPS, *CLEANUPS, "first", "finally", "host", "host", "loop", "child", "patched")


@dataclass(frozen=True)
class Node:
    """A statement. Its number stays the same in every version of the program, and names its effect or its request.

    Attributes:
        change: what an edit has changed in a wait.
    """

    kind: str
    number: int
    blocks: tuple[Block, ...] = ()
    change: str = ""


Block = tuple[Node, ...]


def walk(block: Block, around: Block = ()) -> Iterator[tuple[Node, Block]]:
    """Each statement, with those around it."""
    for node in block:
        yield node, around
        for inner in node.blocks:
            yield from walk(inner, (*around, node))


def kinds_in(block: Block) -> set[str]:
    return {node.kind for node, _ in walk(block)}


def waits_in_finally(block: Block) -> Iterator[Node]:
    """The sleeps and the hosted code in `finally` blocks. Unlike a request there, they hold back a cancel."""
    for outer, _ in walk(block):
        if outer.kind == "finally":
            yield from (node for node, _ in walk(outer.blocks[1]) if node.kind in ("sleep", *HOSTS))


def has_set(node: Node) -> bool:
    """Whether a statement passes a set, as an argument or as its approvers."""
    return node.kind in SETS or (node.kind == "approval" and node.number % 4 == 0 and node.change != "approvers")


def rewritten(block: Block, number: int, rewrite: Callable[[Node], Block]) -> Block:
    """The program with other statements in place of one."""
    nodes: list[Node] = []
    for node in block:
        if node.number == number:
            nodes += rewrite(node)
        else:
            nodes.append(replace(node, blocks=tuple(rewritten(inner, number, rewrite) for inner in node.blocks)))
    return tuple(nodes)


def unwrapped(node: Node) -> Block:
    return tuple(itertools.chain(*node.blocks))


def is_valid(block: Block) -> bool:
    """Whether a program follows the documented rules, and lets every failure end its run."""
    barred = {
        **dict.fromkeys(PATCHES, HOSTS),
        **dict.fromkeys(CONDITIONS, (*GROUPS, "child")),
        "collect": ("child", *RACES),
        "outage": RACES,
        "slow": RACES,
    }
    return not any(outer.kind in barred.get(node.kind, ()) for node, around in walk(block) for outer in around)


class Grower:
    """Makes statements, numbered from `first`. A third of the simple ones are `favorites`, if it has any."""

    def __init__(self, random: Random, first: int = 1, favorites: tuple[str, ...] = ()) -> None:
        self._random, self._numbers, self._favorites = random, itertools.count(first), favorites

    def node(self, kind: str, *blocks: Block) -> Node:
        return Node(kind, next(self._numbers), blocks)

    def leaf(self, kinds: tuple[str, ...] = LEAVES) -> Node:
        return self.node(self._random.choice(kinds))

    def block(self, depth: int, most: int = 2, *, waits: bool = False) -> Block:
        nodes = [self.statement(depth) for _ in range(self._random.randint(1, most))]
        if waits and kinds_in(tuple(nodes)).isdisjoint(WAITS):
            nodes.insert(self._random.randint(0, len(nodes)), self.leaf(WAITS))
        return tuple(nodes)

    def statement(self, depth: int) -> Node:
        if self._random.random() >= (0, 0.2, 0.4, 0.55)[depth]:
            return self.leaf(self._favorites if self._favorites and self._random.random() < 1 / 3 else LEAVES)
        body = self.block(depth - 1, waits=self._random.random() < 0.85)
        return self.around(self._random.choice(_NESTING), body, depth - 1)

    def around(self, kind: str, body: Block, depth: int = 0) -> Node:
        """A statement with this body, and with new statements as its other branch or its cleanup."""
        if kind in GROUPS:
            other = self.block(depth, 1, waits=True)
            if depth and self._random.random() < 0.4:
                other = (self.around(self._random.choice(CLEANUPS), other),)
            return self.node(kind, *self._random.sample((body, other), 2))
        if kind in ("finally", "on cancel"):
            return self.node(kind, body, self.block(min(depth, 1)))
        return self.node(kind, body)

    def failing(self) -> Block:
        """A program with a step that fails until the run is retried. The failure is raised at once, or at the end."""
        random, failure = self._random, (self.node("outage"),)
        program = self.block(random.choice((1, 2, 3)))
        if random.random() < 0.6:
            failure = (self.node("collect", (*failure, *self.block(0))),)
            program += (self.node(random.choice(CONDITIONS), self.block(0)),) * (random.random() < 0.4)
            program += (self.leaf(DRAWS),) * (random.random() < 0.6)
        place, _ = random.choice(list(walk(program)))
        return rewritten(program, place.number, lambda node: random.choice(((node, *failure), (*failure, node))))
