"""Imports a released package so that it finds the private names that have moved since. Its files do not change."""

import ast
import tomllib
from collections.abc import Mapping
from dataclasses import dataclass, field
from importlib.abc import MetaPathFinder
from importlib.machinery import PathFinder, SourceFileLoader
from pathlib import Path

from _pytest.assertion.rewrite import rewrite_asserts

_TAKE_AN_ATTRIBUTE_NAME = ("getattr", "hasattr", "setattr", "patch.object")


@dataclass(frozen=True)
class Redirects:
    """Today's names by their old ones.

    Attributes:
        imports: dotted paths of packages, modules, and names in modules.
        attributes: names of attributes and methods, whichever object has them.
    """

    imports: Mapping[str, str] = field(default_factory=dict)
    attributes: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def read(cls, file: Path) -> "Redirects":
        return cls(**tomllib.loads(file.read_text(encoding="utf-8")))

    def unused_in(self, *folders: Path) -> list[str]:
        """Return the entries that change nothing in the modules of some folders."""
        renamer = _Renamer(self)
        for file in (file for folder in folders for file in folder.glob("*.py")):
            renamer.visit(ast.parse(file.read_bytes()))
        return sorted({*self.imports, *self.attributes} - renamer.used)


class ReleasedPackage(MetaPathFinder):
    """While this is first in `sys.meta_path`, a package is imported from a release's folder, with redirects."""

    def __init__(self, package: str, folder: Path, redirects: Redirects) -> None:
        self._package = package
        self._folder = folder
        self._redirects = redirects

    def find_spec(self, name, path=None, target=None):
        if name == self._package:
            spec = PathFinder.find_spec(name, [str(self._folder.parent)])
        elif name.startswith(f"{self._package}."):
            spec = PathFinder.find_spec(name, path)
        else:
            return None
        if spec is not None:
            spec.loader = _RedirectingLoader(name, spec.origin, self._redirects)
        return spec


class _RedirectingLoader(SourceFileLoader):
    def __init__(self, name: str, path: str, redirects: Redirects) -> None:
        super().__init__(name, path)
        self._redirects = redirects

    def get_code(self, name):
        """Compile the file each time, since cached code could have other redirects. Line numbers stay."""
        source = self.get_data(self.path)
        tree = ast.fix_missing_locations(_Renamer(self._redirects).visit(ast.parse(source, self.path)))
        rewrite_asserts(tree, source, self.path)  # so that a failed assert shows its values
        return compile(tree, self.path, "exec", dont_inherit=True)


class _Renamer(ast.NodeTransformer):
    """Applies redirects to a module's syntax tree. An imported name keeps its old spelling inside the module.

    Attributes:
        used: the entries that it has applied.
    """

    def __init__(self, redirects: Redirects) -> None:
        self._redirects = redirects
        self.used: set[str] = set()

    def visit_ImportFrom(self, node):
        if node.level:
            return node
        return [self._import_of(node, alias) for alias in node.names]

    def visit_Import(self, node):
        for alias in node.names:
            if alias.asname:  # without one, the code spells out the old path wherever it uses the module
                alias.name = self._path_today(alias.name)
        return node

    def visit_Attribute(self, node):
        node.attr = self._attribute_today(node.attr)
        return self.generic_visit(node)

    def visit_ClassDef(self, node):
        for member in node.body:
            if isinstance(member, ast.FunctionDef | ast.AsyncFunctionDef):
                member.name = self._attribute_today(member.name)
        return self.generic_visit(node)

    def visit_Call(self, node):
        match node.args:
            case [_, ast.Constant(str()) as name, *_] if ast.unparse(node.func).endswith(_TAKE_AN_ATTRIBUTE_NAME):
                name.value = self._attribute_today(name.value)
        return self.generic_visit(node)

    def _import_of(self, node: ast.ImportFrom, alias: ast.alias) -> ast.ImportFrom:
        module, _, name = self._path_today(f"{node.module}.{alias.name}").rpartition(".")
        local_name = alias.asname or alias.name
        imported = ast.alias(name, None if local_name == name else local_name)
        return ast.copy_location(ast.ImportFrom(module, [imported], 0), node)

    def _path_today(self, path: str) -> str:
        matches = [old for old in self._redirects.imports if f"{path}.".startswith(f"{old}.")]
        if not matches:
            return path
        longest = max(matches, key=len)
        self.used.add(longest)
        return self._redirects.imports[longest] + path.removeprefix(longest)

    def _attribute_today(self, name: str) -> str:
        if name not in self._redirects.attributes:
            return name
        self.used.add(name)
        return self._redirects.attributes[name]
