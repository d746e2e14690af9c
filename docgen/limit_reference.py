"""The table of `docs/limits.md`, made from `_foundation/limits.py` and its docstrings."""

import ast
import inspect
from itertools import pairwise

from osprotocol._foundation import limits
from tests.protocol.limit_samples import BEYOND

_YEAR_MS = 365 * 86_400_000


def reference() -> str:
    """Every limit: its value, what it bounds, and what happens beyond it."""
    lines = ["| Limit | Value | Bounds | Beyond it |", "|---|--:|---|---|"]
    body = ast.parse(inspect.getsource(limits)).body
    for node, after in pairwise(body):
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name):
            name = node.target.id
            bounds = ast.get_docstring(ast.Module([after], []))
            assert bounds, f"limits.{name} needs a docstring"
            assert name in BEYOND, f"tests/protocol/limit_samples.py does not say what happens beyond {name}"
            beyond = BEYOND[name]
            words = beyond if isinstance(beyond, str) else f"[`{beyond.__name__}`](errors.md)"
            text = " ".join(bounds.replace("``", "`").split())
            lines.append(f"| `{name}` | {_value(name, getattr(limits, name))} | {text} | {words} |")
    return "\n".join(lines) + "\n"


def _value(name: str, value: int) -> str:
    """A limit with its unit, which is in its name."""
    if name.endswith("_MS"):
        return f"{value // _YEAR_MS} years" if value >= _YEAR_MS else f"{value / 1_000:g} s"
    if "_BYTES" in name:
        return f"{value // 1_048_576} MiB" if value >= 1_048_576 else f"{value // 1_024} KiB"
    return f"{value:,} characters" if name.endswith("_CHARACTERS") else f"{value:,}"
