"""Lets Python 3.14 run our source: `lazy` imports, `sentinel` and `frozendict`.

`.ci/wine` calls `install` at each start of its Python. Delete both once conda-forge has 3.15 for Windows.

A lazy import stays lazy, since import cycles and optional dependencies need that. Its name is left out of the module's
globals. The module's own code then looks for it in its builtins, and other code asks its `__getattr__`. Both import it.
pytest compiles test modules itself, so those that run under Wine cannot have lazy imports.
"""

import builtins
import marshal
import re
import sys
import threading
from collections.abc import Mapping
from importlib.machinery import SourceFileLoader

_LAZY = re.compile(r"^( *)lazy (?=import |from )", re.MULTILINE)


class Sentinel:
    def __init__(self, name, /, *, repr=None):
        self.__name__, self._text = name, repr or name
        self.__module__ = sys._getframe(1).f_globals["__name__"]

    def __repr__(self):
        return self._text

    def __reduce__(self):
        return self.__name__


class FrozenDict(Mapping):
    def __init__(self, items=(), /, **named):
        self._items = dict(items, **named)

    def __getitem__(self, key):
        return self._items[key]

    def __iter__(self):
        return iter(self._items)

    def __len__(self):
        return len(self._items)

    def __hash__(self):
        return hash(frozenset(self._items.items()))

    def __or__(self, other):
        return FrozenDict({**self, **other})

    def __ror__(self, other):
        return {**other, **self}


class _LazyBuiltins(dict):
    """The builtins of one module, and the imports that it has put off."""

    def __init__(self, namespace):
        super().__init__(vars(builtins), __import_later__=self._import_later)
        self._namespace, self._statements_by_name, self._importing = namespace, {}, set()

    def _import_later(self, name, statement):
        self._statements_by_name.setdefault(name, []).append(statement)  # `import a.b` and `import a.c` share a name
        self._namespace.pop(name, None)
        self.pop(name, None)

    def __missing__(self, name):
        # A package's `from package import module` first asks the package for that name.
        attempt = (threading.get_ident(), name)
        if name not in self._statements_by_name or attempt in self._importing:
            raise KeyError(name)
        self._importing.add(attempt)
        try:
            exec("\n".join(self._statements_by_name[name]), self._namespace)
        finally:
            self._importing.remove(attempt)
        return self._namespace[name]

    def attribute(self, name):
        try:
            return self.__missing__(name)
        except KeyError:
            raise AttributeError(f"module {self._namespace['__name__']!r} has no attribute {name!r}") from None


def execute(code, namespace):
    """Execute a module's marshalled code. A frame keeps the builtins with which it began, so they must be set first."""
    lazy = namespace["__builtins__"] = _LazyBuiltins(namespace)
    namespace["__getattr__"] = lazy.attribute
    exec(marshal.loads(code), namespace)


def compile_lazily(source, path):
    """Return the code of a module with lazy imports. It can be cached like any other."""
    import ast  # here, since most processes find all code in the cache

    lazy_lines = {number for number, line in enumerate(source.split("\n"), 1) if _LAZY.match(line)}

    class PutOff(ast.NodeTransformer):
        def visit_Import(self, node):
            if node.lineno not in lazy_lines:
                return node
            calls = []
            for alias in list(node.names):
                node.names = [alias]
                texts = (alias.asname or alias.name.partition(".")[0], ast.unparse(node))
                call = ast.Call(ast.Name("__import_later__"), [ast.Constant(text) for text in texts])
                calls.append(ast.copy_location(ast.Expr(call), node))
            return calls

        visit_ImportFrom = visit_Import

    tree = ast.fix_missing_locations(PutOff().visit(ast.parse(_LAZY.sub(r"\1", source), path)))
    code = marshal.dumps(compile(tree, path, "exec", dont_inherit=True))
    return compile(f"__import__('sys').modules[{__name__!r}].execute({code!r}, globals())", path, "exec")


def install():
    compile_plainly = SourceFileLoader.source_to_code

    def source_to_code(loader, data, path, **options):
        try:
            return compile_plainly(loader, data, path, **options)
        except SyntaxError as error:
            if not _LAZY.match(error.text or ""):
                raise
        return compile_lazily(data.decode(), path)

    SourceFileLoader.source_to_code = source_to_code
    builtins.sentinel, builtins.frozendict = Sentinel, FrozenDict
