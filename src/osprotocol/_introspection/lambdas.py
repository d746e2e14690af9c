"""Reads lambdas from their source, which is the same on every Python, unlike their bytecode."""

from __future__ import annotations

import ast
import linecache
from functools import lru_cache
from types import CodeType
from typing import Any, NamedTuple

from osprotocol._introspection.bytecode import codes_in


class LambdaSource(NamedTuple):
    """The body of a lambda, without its layout.

    Attributes:
        words: its constants and names, except those of variables, which a deploy may rename.
        syntax: all of it.
    """

    words: list[str]
    syntax: str


@lru_cache(maxsize=256)
def lambdas_in(file: str) -> dict[CodeType, LambdaSource]:
    """Return the lambdas of a file by their code. Code that was loaded from another text is not among them."""
    try:
        tree = ast.parse("".join(linecache.getlines(file)), file)
        module = compile(tree, file, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)
    except (SyntaxError, ValueError):
        return {}
    nodes = [node for node in ast.walk(tree) if isinstance(node, ast.Lambda)]  # inner ones come later, and win
    codes = [code for code in codes_in(module) if code.co_name == "<lambda>"]
    return {code: _source(node, code) for code in codes for node in nodes if _encloses(node, code)}


def _encloses(node: ast.Lambda, code: CodeType) -> bool:
    first, last = (node.body.lineno, node.body.col_offset), (node.body.end_lineno, node.body.end_col_offset)
    spans = (((line, start), (end_line, end)) for line, end_line, start, end in code.co_positions() if end)
    return node.lineno == code.co_firstlineno and any(first <= start and end <= last for start, end in spans)


def _source(node: ast.Lambda, code: CodeType) -> LambdaSource:
    bound = [one.arg for one in ast.walk(node) if isinstance(one, ast.arg)]
    bound += [one.id for one in ast.walk(node) if isinstance(one, ast.Name) and isinstance(one.ctx, ast.Store)]
    words: list[str] = []

    def read(part: Any) -> Any:
        if isinstance(part, ast.Name | ast.arg):
            name = part.id if isinstance(part, ast.Name) else part.arg
            if name in (*bound, *code.co_freevars):
                return bound.index(name) if name in bound else name
        if isinstance(part, ast.JoinedStr):  # some versions of Python add empty texts
            return read([one for one in part.values if getattr(one, "value", None) != ""])
        if isinstance(part, ast.AST):
            fields = [(key, one) for key, one in ast.iter_fields(part) if key != "kind" and one not in (None, [])]
            return type(part).__name__, [(key, read(one)) for key, one in fields]
        if isinstance(part, list):
            return list(map(read, part))
        words.append(ascii(part))
        return part

    return LambdaSource(words, ascii(read(node.body)))
