"""No function takes more decisions than a reader can follow."""

import ast

import pytest

from tests.files import ROOT, own_files

SRC = ROOT / "src" / "osprotocol"
CORE = ("_runtime/", "_introspection/", "_engine/", "_lifecycle/", "_store/", "_values/serialization/")
LIMIT_IN_CORE = 20
LIMIT_ELSEWHERE = 25
FUNCTIONS = (ast.FunctionDef, ast.AsyncFunctionDef)


def decisions_in(node):
    """Branches, loops, handlers, `and` and `or`, outside inner functions. A `match` reads like a table, and is one."""
    inner = (child for child in ast.iter_child_nodes(node) if not isinstance(child, (*FUNCTIONS, ast.ClassDef)))
    below = sum(map(decisions_in, inner))
    match node:
        case ast.BoolOp(values=operands):
            return below + len(operands) - 1
        case ast.comprehension(ifs=conditions):
            return below + len(conditions) + 1
        case ast.If() | ast.IfExp() | ast.For() | ast.AsyncFor() | ast.While() | ast.ExceptHandler() | ast.Match():
            return below + 1
    return below


def functions_in(node):
    for child in ast.iter_child_nodes(node):
        if isinstance(child, FUNCTIONS):
            yield child
        if not isinstance(child, ast.expr):
            yield from functions_in(child)


def test_each_operator_of_a_condition_is_a_decision():
    assert decisions_in(ast.parse("if a and b or c: [x for x in y if x]")) == 5


@pytest.mark.slow
def test_no_function_is_above_its_limit():
    above = {}
    for path in own_files(SRC, "**/*.py"):
        name = path.relative_to(SRC).as_posix()
        limit = LIMIT_IN_CORE if name.startswith(CORE) else LIMIT_ELSEWHERE
        for node in functions_in(ast.parse(path.read_text(encoding="utf-8"))):
            if (complexity := 1 + decisions_in(node)) > limit:
                above[f"{name}:{node.name}"] = complexity
    assert not above
