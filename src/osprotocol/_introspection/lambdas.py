"""Describes lambdas for the digests that identify steps, since a lambda has no name.

The description comes from the source, which is the same on every Python, unlike the bytecode. Its digests are stored,
so it must not change.

README.md in this folder has a row for each guess, with its safe default and what happens if it is wrong.
"""

from __future__ import annotations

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
        words: its constants and names, except those of variables, which a deploy may rename.
        syntax: its whole syntax tree, as a text.
    """

    words: list[str]
    syntax: str


@lru_cache(maxsize=256)
def lambdas_in(file: str) -> dict[CodeType, LambdaSource]:
    """Return the lambdas of a file by their code. Code that was loaded from another text is not among them."""
    try:
        tree = ast.parse("".join(linecache.getlines(file)), file)
        # Code objects are compared by content, so those that are compiled here equal the loaded ones.
        module = compile(tree, file, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)
    except (SyntaxError, ValueError):
        return {}
    nodes = [node for node in ast.walk(tree) if isinstance(node, ast.Lambda)]  # inner ones come later, and win
    codes = [code for code in codes_in(module) if code.co_name == "<lambda>"]
    return {code: _describe(node, code) for code in codes for node in nodes if _encloses(node, code)}


def names_and_constants(code: CodeType, read_constant: Callable[[object], Any]) -> list[Any]:
    """Return the words of a lambda whose source is not available. They depend on the version of Python.

    Args:
        code: of the lambda.
        read_constant: returns a constant in the form for digests; None to leave it out.
    """
    constants = [
        names_and_constants(constant, read_constant) if isinstance(constant, CodeType) else read_constant(constant)
        for constant in code.co_consts
    ]
    return [code.co_names, [constant for constant in constants if constant is not None]]


def _encloses(node: ast.Lambda, code: CodeType) -> bool:
    """Return whether some code begins on the line of a lambda, and has an instruction from within that one's body."""
    body_start = node.body.lineno, node.body.col_offset
    body_end = node.body.end_lineno, node.body.end_col_offset
    # Positions are pairs of a line and a column. An instruction without an end column has no source.
    spans = (((line, start), (end_line, end)) for line, end_line, start, end in code.co_positions() if end)
    return node.lineno == code.co_firstlineno and any(body_start <= start and end <= body_end for start, end in spans)


def _describe(node: ast.Lambda, code: CodeType) -> LambdaSource:
    """Describe the body of a lambda. Its own variables are replaced by numbers, so renaming them changes nothing."""
    parts = list(ast.walk(node))
    own_variables = [part.arg for part in parts if isinstance(part, ast.arg)]
    own_variables += [part.id for part in parts if isinstance(part, ast.Name) and isinstance(part.ctx, ast.Store)]
    words: list[str] = []

    def read(part: Any) -> Any:
        """Return a part of the tree as plain data, and add its names and constants to `words`."""
        if isinstance(part, ast.Name | ast.arg):
            name = part.id if isinstance(part, ast.Name) else part.arg
            if name in own_variables:
                return own_variables.index(name)
            if name in code.co_freevars:
                return name
        if isinstance(part, ast.JoinedStr):  # some versions of Python add empty texts
            return read([piece for piece in part.values if getattr(piece, "value", None) != ""])
        if isinstance(part, ast.AST):
            fields = ((name, value) for name, value in ast.iter_fields(part) if _is_significant(name, value))
            return type(part).__name__, [(name, read(value)) for name, value in fields]
        if isinstance(part, list):
            return list(map(read, part))
        words.append(ascii(part))
        return part

    return LambdaSource(words, ascii(read(node.body)))


def _is_significant(field: str, value: object) -> bool:
    """Return False for the prefix of ``u"text"``, and for empty fields, which a new version of Python may add."""
    return field != "kind" and value not in (None, [])
