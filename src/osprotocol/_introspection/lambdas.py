"""Describes lambdas for the digests that identify steps, since a lambda has no name.

`_runtime/calls/captured_state.py` looks a lambda's code up in `lambdas_in`, which compiles the lambda's file again and
pairs each code object with its syntax. That description is the same on every Python, unlike the bytecode. Without the
source, it falls back on `names_and_constants`. Digests of both are stored, so neither may change.

A description has two parts. Other *words* make a lambda another step, which does not get the record. Other *syntax*
alone proves nothing. For ``lambda x: pay(x, 5)``, the words are ``pay`` and ``5``.
"""

import ast
import linecache
from collections.abc import Callable
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from osprotocol._introspection.bytecode import codes_in


class LambdaSource(NamedTuple):
    """The body of a lambda, without its layout.

    Attributes:
        words: its constants, and the names of globals and attributes. A deploy may rename its own variables and those
            of its closure, so they are left out.
        syntax: its whole syntax tree, as a text.
    """

    words: list[str]
    syntax: str


@lru_cache(maxsize=256)
def lambdas_in(file: str) -> dict[CodeType, LambdaSource]:
    """Return the lambdas of a file by their code objects; empty if the file cannot be compiled.

    A lambda that was loaded from an earlier text of the file may be missing.
    """
    try:
        tree = ast.parse("".join(linecache.getlines(file)), file)
        # Code objects are compared by content, so those that are compiled here equal the loaded ones.
        module = compile(tree, file, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)
    except SyntaxError, ValueError:
        return {}
    nodes = [node for node in ast.walk(tree) if isinstance(node, ast.Lambda)]  # Inner lambdas come after outer ones.
    codes = [code for code in codes_in(module) if code.co_name == "<lambda>"]
    # A nested lambda's code is enclosed by the outer lambda too. The dict keeps the last node, which is the inner one.
    return {code: _describe(node, code) for code in codes for node in nodes if _encloses(node, code)}


def names_and_constants(code: CodeType, read_constant: Callable[[object], Any]) -> list[Any]:
    """Return the words of a lambda whose source is not available. They depend on the version of Python.

    Args:
        code: the lambda's code.
        read_constant: returns a constant in the form for digests; None to leave it out.
    """
    constants = [
        names_and_constants(constant, read_constant) if isinstance(constant, CodeType) else read_constant(constant)
        for constant in code.co_consts
    ]
    return [code.co_names, [constant for constant in constants if constant is not None]]


def _encloses(node: ast.Lambda, code: CodeType) -> bool:
    """Return whether `code` begins on the line of the lambda `node`, and has an instruction from its body."""
    body_start = node.body.lineno, node.body.col_offset
    body_end = node.body.end_lineno, node.body.end_col_offset
    # Positions are pairs of a line and a column. An instruction without an end column has no source.
    spans = (((line, start), (end_line, end)) for line, end_line, start, end in code.co_positions() if end)
    return node.lineno == code.co_firstlineno and any(body_start <= start and end <= body_end for start, end in spans)


def _describe(node: ast.Lambda, code: CodeType) -> LambdaSource:
    """Describe the body of a lambda. Its own variables are replaced by numbers, so renaming them changes nothing."""
    nodes = list(ast.walk(node))
    own_variables = [part.arg for part in nodes if isinstance(part, ast.arg)]
    own_variables += [part.id for part in nodes if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store)]
    words: list[str] = []

    def read(part: Any) -> Any:
        """Return a part of the tree as plain data, and add its names and constants to `words`."""
        if isinstance(part, ast.Name | ast.arg):
            name = part.id if isinstance(part, ast.Name) else part.arg
            if name in own_variables:
                return own_variables.index(name)
            # A variable of the closure is part of the syntax, but no word. A global falls through, and becomes both.
            if name in code.co_freevars:
                return name
        if isinstance(part, ast.JoinedStr):  # some versions of Python add empty texts
            return read([piece for piece in part.values if getattr(piece, "value", None) != ""])
        if isinstance(part, ast.AST):
            fields = ((name, value) for name, value in ast.iter_fields(part) if _is_significant(name, value))
            return type(part).__name__, [(name, read(value)) for name, value in fields]
        if isinstance(part, list):
            return list(map(read, part))
        # Anything else is a leaf of the tree: a name or a constant.
        words.append(ascii(part))
        return part

    return LambdaSource(words, ascii(read(node.body)))


def _is_significant(field: str, value: object) -> bool:
    """Return False for the prefix of ``u"text"``, and for empty fields, which a new version of Python may add."""
    return field != "kind" and value not in (None, [])
