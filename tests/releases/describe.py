"""Prints the surface of the osprotocol on the path as JSON: python describe.py CHECKOUT.

It runs with the code of every release, so it imports nothing of the tests.
"""

import ast
import dis
import enum
import functools
import importlib
import inspect
import itertools
import json
import re
import sys
import tomllib
from pathlib import Path

from pydantic import BaseModel

PUBLIC_ENTRY_POINTS = {
    "osprotocol.cli": ["main"],
    "osprotocol.server": [],
    "osprotocol.server.app": None,
    "osprotocol.server.serve": None,
    "osprotocol.server.settings": None,
}
"""All that is public under `cli` and `server`. None stands for every name of the module."""
PROTOCOLS = {
    f"__{name}__" for name in ("aenter", "aexit", "aiter", "await", "call", "enter", "exit", "getitem", "iter", "len")
}


def public_modules(checkout):
    """Yield the name and the file of each public module."""
    for path in sorted((checkout / "src" / "osprotocol").rglob("*.py")):
        name = ".".join(path.relative_to(checkout / "src").with_suffix("").parts).removesuffix(".__init__")
        if "._" in name or (re.match(r"osprotocol\.(cli|server)\b", name) and name not in PUBLIC_ENTRY_POINTS):
            continue
        if name.startswith("osprotocol.testing.conformance."):  # 376b92e's scenarios, some of which import Restate
            continue
        yield name, path


def python_names(checkout):
    """Every public module, name and member as `module:Name.member`, with what callers can rely on."""
    found = {}
    for name, path in public_modules(checkout):
        found[name] = {}
        module = importlib.import_module(name)
        names = PUBLIC_ENTRY_POINTS.get(name)
        for one in sorted({*defined_in(path), *vars(module).get("__all__", ())}) if names is None else names:
            found |= entries_of(name, one, getattr(module, one))
    return found


def defined_in(path):
    for node in ast.parse(path.read_text(encoding="utf-8")).body:
        match node:
            case (
                ast.FunctionDef(name) | ast.AsyncFunctionDef(name) | ast.ClassDef(name) | ast.AnnAssign(ast.Name(name))
            ):
                pass
            case ast.ImportFrom(_, [ast.alias(name, alias)]) if name == alias:
                pass
            case ast.Assign([ast.Name(name)], value) if not re.match(r"TypeVar|ParamSpec", ast.unparse(value)):
                pass
            case _:
                continue
        if not name.startswith("_"):
            yield name


def entries_of(module, name, value):
    """A re-export is only a name: its details stand where it is defined, if that is public."""
    home = getattr(value, "__module__", None) or ""
    if not is_ours(value) or (home != module and "._" not in home):
        return {f"{module}:{name}": {}}
    members = members_of(value) if inspect.isclass(value) else ()
    return {
        f"{module}:{name}": details_of(value),
        **{f"{module}:{name}.{one}": details_of(inspect.getattr_static(value, one, None)) for one in sorted(members)},
    }


def is_ours(value):
    return (inspect.isclass(value) or inspect.isfunction(value)) and value.__module__.startswith("osprotocol")


def members_of(kind):
    """Methods, properties, fields, and the attributes that methods set on an instance."""
    names = set()
    for base in filter(is_ours, kind.__mro__):
        names |= {*vars(base), *inspect.get_annotations(base)}
        for method in filter(inspect.isfunction, vars(base).values()):
            steps = list(dis.get_instructions(inspect.unwrap(method)))
            for before, step in itertools.pairwise(steps):
                owner = before.argval[-1:] if isinstance(before.argval, tuple) else (before.argval,)
                if step.opname == "STORE_ATTR" and owner == ("self",):
                    names.add(step.argval)
    return {name for name in names if not name.startswith("_") or name in PROTOCOLS} - {
        "model_config",
        "model_post_init",
    }


def details_of(value):
    value = getattr(value, "__func__", value)
    if inspect.isfunction(value):
        return {"parameters": parameters_of(value)} | ({"async": True} if inspect.iscoroutinefunction(value) else {})
    if not inspect.isclass(value) or not is_ours(value) or issubclass(value, enum.Enum):
        return {}
    details = {"parameters": parameters_of(value)}
    if issubclass(value, BaseException):
        details |= {"bases": [base.__name__ for base in value.__mro__[1:-2]], "code": getattr(value, "code", None)}
    if inspect.isabstract(value) and value.__module__ != "osprotocol.engine":  # users do not write engines
        details["abstract"] = sorted(value.__abstractmethods__)
    return details


def signature_of(function):
    if inspect.isclass(function) and issubclass(function, BaseModel):
        if function.__init__ is not BaseModel.__init__:
            return inspect.signature(functools.partial(function.__init__, None))
        function.model_rebuild()  # until its first use, a model seems to take anything
    return inspect.signature(function)


def parameters_of(function):
    """As in a `def`, without types: ["url=None", "*", "worker=True"]. A default that is no literal is `...`."""
    try:
        parameters = signature_of(function).parameters.values()
    except ValueError:  # an exception without a constructor of its own
        return ["*args"]
    words = []
    for one in parameters:
        if one.kind is one.KEYWORD_ONLY and not any(word.startswith("*") for word in words):
            words.append("*")
        stars = {one.VAR_POSITIONAL: "*", one.VAR_KEYWORD: "**"}.get(one.kind, "")
        literal = repr(one.default) if isinstance(one.default, bool | int | float | str | None) else "..."
        words.append(stars + one.name + ("" if one.default is one.empty else f"={literal}"))
    if only_positional := sum(one.kind is one.POSITIONAL_ONLY for one in parameters):
        words.insert(only_positional, "/")
    return words


def commands():
    """Every command, flag and argument of `osp`, and its exit codes."""
    from typer.main import get_command

    from osprotocol.cli.app import app
    from osprotocol.cli.exits import ExitCode

    def entries(name, command):
        yield name, {}
        arguments = [one for one in command.params if one.param_type_name == "argument"]
        for one in command.params:
            words = [f"ARGUMENT{arguments.index(one) + 1}"] if one in arguments else [*one.opts, *one.secondary_opts]
            for word in words:
                yield f"{name} {word}", {"required": one.required, "flag": getattr(one, "is_flag", False)}
                if one.multiple or one.nargs == -1:
                    yield f"{name} {word} ...", {}
        for word, inner in getattr(command, "commands", {}).items():
            yield from entries(f"{name} {word}", inner)

    return dict(entries("osp", get_command(app))) | {f"exit {code.name}={code.value}": {} for code in ExitCode}


def routes():
    """Every route of the API with its parameters and bodies, and every field and enum value of its shapes."""
    from osprotocol.server.app import api

    document, found = api().state.description(), {}
    shapes, sent = document["components"]["schemas"], set()
    for path, operations in document["paths"].items():
        for method, operation in operations.items():
            route = f"{method.upper()} {re.sub(r'{[^}]*}', '{}', path)}"
            found[route] = {}
            for one in operation.get("parameters", ()):
                if one["in"] != "path":
                    found[f"{route} {one['in']}:{one['name']}"] = {"required": one.get("required", False)}
            bodies = {status: one for status, one in operation["responses"].items() if status.startswith("2")}
            for part, body in {**bodies, "body": operation.get("requestBody", {})}.items():
                if body:
                    found[f"{route} {part}"] = {"required": body.get("required", False)}
                for content in body.get("content", {}).values():
                    for kind in types_of(content.get("schema", {})):
                        if part == "body" and kind in shapes:  # routes that share a body may part ways
                            found |= fields_of(f"{route} body", shapes[kind], is_sent=True)
                        else:
                            found[f"{route} {part} {kind}"] = {}
            sent |= shapes_in(operation.get("requestBody"), shapes)
    for name, shape in shapes.items():
        found |= {name: {}} | {f"{name} ={value}": {} for value in shape.get("enum", ())}
        found |= fields_of(name, shape, is_sent=name in sent)
    return found


def fields_of(owner, shape, *, is_sent):
    required = shape.get("required", ()) if is_sent else ()
    return {
        f"{owner} {name}": {"required": name in required, "types": sorted(types_of(schema))}
        for name, schema in shape.get("properties", {}).items()
    }


def types_of(schema):
    if "$ref" in schema:
        return {schema["$ref"].rpartition("/")[2]}
    if "anyOf" in schema:
        return set().union(*map(types_of, schema["anyOf"]))
    if "items" in schema:
        return {f"{kind}[]" for kind in types_of(schema["items"])}
    values = [schema["const"]] if "const" in schema else schema.get("enum", ())
    return {f"={value}" for value in values} | {schema.get("type", "any")}


def shapes_in(part, shapes, known=frozenset()):
    named = set(re.findall(r'schemas/([^"]+)', json.dumps(part))) - known
    return shapes_in([shapes[name] for name in named], shapes, known | named) if named else known


def package(checkout):
    """Extras, scripts, environment variables and metrics."""
    project = tomllib.loads((checkout / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    source = "".join(path.read_text(encoding="utf-8") for path in (checkout / "src").rglob("*.py"))
    names_by_kind = {
        "extra": project["optional-dependencies"],
        "script": project["scripts"],
        "variable": re.findall(r'"(OSP_[A-Z_]+)', source),
        "metric": re.findall(r'"(osp_\w+)",\s+"[A-Z]', source),
    }
    return {f"{kind} {name}": {} for kind, names in names_by_kind.items() for name in sorted(names)}


if __name__ == "__main__":
    root = Path(sys.argv[1])
    surface = {"python": python_names(root), "commands": commands(), "routes": routes(), "package": package(root)}
    json.dump(surface, sys.stdout)
