"""What a deploy changes in a program: any edit at all, or one that docs/changing-code.md calls safe."""

from dataclasses import dataclass, replace
from random import Random

from tests.oracle.deploys.trees import (
    CLEANUPS,
    GROUPS,
    MAILS,
    REQUESTS,
    UNIONS,
    Block,
    Grower,
    rewritten,
    unwrapped,
    walk,
)

ARBITRARY = ("insert", "delete", "wrap", "unwrap", "move", "reorder")
PATCHED = ("patched insert", "patched delete", "patched move", "remove a patch")
LATE = ("late patch of an insert", "late patch of a delete", "late patch of a replacement")
"""The run began with the new code, and the deploy adds the `ctx.patched` that was forgotten."""
OF_WAITS = {
    "duration": ("sleep",),
    "text": ("approval", "input"),
    "payload": ("approval",),
    "approvers": ("approval", "input"),
    "deadline": REQUESTS,
    "type": ("input", "message"),
}
"""What changes in a wait, and the kinds of waits that have it."""
OF_DEFINITIONS = {
    "add a field": {"    spare: int = 0\n": "    spare: int = 0\n    added: int = 5\n"},
    "remove a field": {"    spare: int = 0\n": ""},
    "add a parameter": {"unused: int = 0": "unused: int = 0, added: int = 5", "at: str)": "at: str, added: int = 5)"},
    "remove a parameter": {", unused: int = 0": ""},
    "rename a parameter": {"topic: str": "title: Annotated[str, Field(validation_alias='topic')]"},
    "rename a step": {"@step\nasync def do(": "@step(name='do')\nasync def perform(", "(do,": "(perform,"},
    "rename the workflow": {"\nasync def main(": "(name='main')\nasync def order(", "= main": "= order"},
    "add an attribute": {"    code = 1\n": "    code = 1\n    added = 5\n"},
}
"""Replacements in the source."""
_ALIASES = "Annotated[bool, Field(validation_alias=AliasChoices('silent', 'opted_out'))]"
_UNPAID = "class Unpaid:\n    label: str"
_IGNORING = {
    f"@{kind}\nasync def {name}(": f"@{kind}(ignore_changes=('text', 'footer'))\nasync def {name}("
    for kind, name in (("step", "mail"), ("task", "post"))
}
_TYPO = {"'Helo'": "'Hello'"}
OF_UNIONS = {
    "reorder a union": {"Paid | Unpaid": "Unpaid | Paid"},
    "add a member": {"Paid |": "Due | Paid |", "class Paid:": "class Due:\n    label: str\n\n@dataclass\nclass Paid:"},
    "remove a member": {"Paid | ": ""},
    "add a field to a member": {_UNPAID: f"{_UNPAID}\n    added: int = 5"},
}
OF_FIELDS = {
    "rename a field": {"opted_out": "silent"},
    "rename a field with an alias": {".opted_out": ".silent", "opted_out: bool": f"silent: {_ALIASES}"},
}
IGNORED = {
    "ignore a changed argument": {**_IGNORING, **_TYPO},
    "ignore an added argument": {**_IGNORING, "'Helo'": "'Helo', footer='Bye'"},
    "ignore a removed argument": {**_IGNORING, ", 'Helo'": "", ", text=''": "", ", text: str = ''": ""},
}
OF_ARGUMENTS = {
    **IGNORED,
    "change an argument": _TYPO,
    "pass by keyword": {
        "'Helo'": "text='Helo'",
        **{f"step({name}, ": f"step({name}, label=" for name in ("do", "transfer")},
    },
}
AFFECTED = {
    **dict.fromkeys(OF_UNIONS, UNIONS),
    **dict.fromkeys(OF_FIELDS, ("profile",)),
    **dict.fromkeys(OF_ARGUMENTS, MAILS),
}
"""By edit of values, the kinds of statements that it changes."""
UNGUARDED = ("rename a field", "change an argument")
_REPLACEMENTS = OF_DEFINITIONS | OF_UNIONS | OF_FIELDS | OF_ARGUMENTS
_WRAPPERS = (*GROUPS, *CLEANUPS, "first", "first", "host")
_FIRST_NEW = 1_000


@dataclass(frozen=True)
class Edit:
    """One change.

    Attributes:
        target: the number of the statement that changes, or in front of which one is inserted.
        other: that of the statement behind which the target moves, or with which it changes places.
        seed: decides the new statements.
    """

    kind: str
    target: int = 0
    other: int = 0
    seed: int = 0

    def tree(self, old: Block) -> Block | None:
        """The new program, or None if the edit does not fit the old one."""
        if self.kind == "none" or self.kind in _REPLACEMENTS:
            return old
        if self.kind in ("move", "reorder", "patched move"):
            return self._moved(old)
        # An edit in a child's code is an edit under a run like any other.
        node = next((n for n, around in walk(old) if n.number == self.target and not _has_child(around)), None)
        if node is None:
            return None
        random = Random(self.seed)
        grower = Grower(random, _FIRST_NEW)
        match self.kind:
            case "insert":
                new = grower.statement(1), node
            case "delete":
                new = ()
            case "wrap":
                new = (grower.around(random.choice(_WRAPPERS), (node,)),)
            case "unwrap" if node.blocks and node.kind not in ("child", "loop"):
                new = random.choice((unwrapped(node), *node.blocks))
            case "patched insert":
                new = random.choice((tuple, reversed))((grower.node("if new", (grower.statement(1),)), node))
            case "patched delete":
                new = (grower.node("if old", (node,)),)
            case "late patch of an insert":
                new = (grower.node("if new", (node,)),)
            case "late patch of a delete":
                new = grower.node("if old", (grower.statement(1),)), node
            case "late patch of a replacement":
                new = (grower.node("if new else", (node,), (grower.statement(1),)),)
            case "remove a patch" if node.kind == "patched":
                new = unwrapped(node)
            case change if node.kind in OF_WAITS.get(change, ()):
                new = (replace(node, change=change),)
            case _:
                return None
        return rewritten(old, self.target, lambda _: tuple(new))

    def _moved(self, old: Block) -> Block | None:
        places = {node.number: (node, around) for node, around in walk(old) if not _has_child(around)}
        if self.target == self.other or not {self.target, self.other} <= places.keys():
            return None
        (node, around), (other, around_other) = places[self.target], places[self.other]
        if node in around_other or other in around:
            return None
        if self.kind == "move":
            return rewritten(rewritten(old, self.target, lambda _: ()), self.other, lambda _: (other, node))
        if not any(node in block and other in block for block in (around[-1].blocks if around else (old,))):
            return None
        grower = Grower(Random(self.seed), _FIRST_NEW)
        here, there = (other,), (node,)
        if self.kind == "patched move":
            here, there = (grower.node("if old", (node,)),), (other, grower.node("if new", (node,)))
        marked = rewritten(old, self.target, lambda _: (replace(node, number=0),))
        return rewritten(rewritten(marked, self.other, lambda _: there), 0, lambda _: here)

    def text(self, source: str) -> str:
        """The source with the edit's changes to definitions."""
        for old, new in _REPLACEMENTS.get(self.kind, {}).items():
            source = source.replace(old, new)
        return source


def _has_child(around: Block) -> bool:
    return any(node.kind == "child" for node in around)
