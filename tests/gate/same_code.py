"""Shows that commits changed only names, docstrings and comments in the source.

    python -m tests.gate.same_code 931f88a4..HEAD

It compiles each changed file before and after a commit, and compares the instructions. Literals must be equal, and
each local variable must correspond to exactly one other. It does not follow imports, attributes or global names to
their definitions: mypy checks that those still resolve.
"""

import ast
import dis
import subprocess
import sys
from collections.abc import Iterator
from types import CodeType

from tests.files import ROOT

# The compiler sorts the cells of a function by name, and the other two depend on layout and on the number of names.
_IGNORED_OPERATIONS = {"MAKE_CELL", "LOAD_CLOSURE", "NOP", "EXTENDED_ARG"}
_LISTS_OF_NAMES = {"__slots__", "__all__"}


class _WithoutProse(ast.NodeTransformer):
    """Removes docstrings, imports and the lists that only repeat names."""

    def generic_visit(self, node: ast.AST) -> ast.AST:
        super().generic_visit(node)
        if isinstance(body := getattr(node, "body", None), list):
            node.body = [statement for statement in body if _is_code(statement)] or [ast.Pass()]
        return node


def _is_code(statement: ast.stmt) -> bool:
    match statement:
        case ast.Import() | ast.ImportFrom() | ast.Pass() | ast.Expr(value=ast.Constant()):
            return False
        case ast.Assign(targets=[ast.Name(id=name)]):
            return name not in _LISTS_OF_NAMES
    return True


def is_same_code(before: str, after: str) -> bool:
    """Return whether two versions of a module differ only in names, docstrings, comments and imports."""
    return _shape_of_module(before) == _shape_of_module(after)


def _shape_of_module(source: str) -> tuple[list[str], list[object]]:
    tree = _WithoutProse().visit(ast.parse(source))
    literals = [repr(node.value) for node in ast.walk(tree) if isinstance(node, ast.Constant)]
    return literals, list(_instructions(compile(ast.unparse(tree), "<module>", "exec", dont_inherit=True)))


def _instructions(code: CodeType) -> Iterator[object]:
    """Yield the instructions without names. Local variables are numbered in the order of their first use."""
    instructions = [entry for entry in dis.get_instructions(code) if entry.opname not in _IGNORED_OPERATIONS]
    number_by_local = {name: number for number, name in enumerate(code.co_varnames[: code.co_argcount])}
    for entry in instructions:
        if isinstance(entry.argval, CodeType):
            yield list(_instructions(entry.argval))
        elif entry.opcode in dis.haslocal or entry.opcode in dis.hasfree:
            yield entry.opname, number_by_local.setdefault(entry.argval, len(number_by_local))
        elif entry.opcode in dis.hasjrel:
            yield entry.opname, sum(earlier.offset < entry.argval for earlier in instructions)
        elif entry.opcode in dis.hasname or entry.opcode in dis.hasconst:
            yield entry.opname  # constants include the names of keywords; literals are compared in the syntax tree
        else:
            yield entry.opname, entry.arg


def changed_code(commit: str) -> list[str]:
    """Return the source files in which a commit changed more than names and prose."""
    paths = []
    for line in _git("diff", "--name-status", "-M20%", f"{commit}~", commit, "--", "src/*.py").splitlines():
        status, *names = line.split("\t")
        before = "" if status == "A" else _git("show", f"{commit}~:{names[0]}")
        after = "" if status == "D" else _git("show", f"{commit}:{names[-1]}")
        if not is_same_code(before, after):
            paths.append(names[-1])
    return paths


def _git(*arguments: str) -> str:
    return subprocess.run(["git", "-C", ROOT, *arguments], capture_output=True, encoding="utf-8", check=True).stdout


def main(revisions: list[str]) -> int:
    has_changed_code = False
    for line in _git("log", "--no-walk", "--reverse", "--format=%h %s", *revisions).splitlines():
        paths = changed_code(line.split()[0])
        print("CODE" if paths else "same", line, *(f"\n       {path}" for path in paths))  # noqa: T201
        has_changed_code |= bool(paths)
    return int(has_changed_code)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
