"""The repository's own rules, those that no other tool checks. Each fails with the places that break it."""

import ast
import builtins
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.files import HOME_PATH, ROOT, TOP_DOCUMENTS, own_files

pytestmark = pytest.mark.slow

SRC = ROOT / "src" / "osprotocol"

LONGEST_FILE_LINES = 750
COUNTED_SUFFIXES = {".py", ".sql", ".html", ".js", ".css"}

# Where the world may be asked: paths in src/osprotocol, or folders ending in a slash.
# The bridge may import only public names, and paces a program that has no virtual time.
ASKS_TIME = ("_foundation/clock.py", "testing/", "celery/")
ASKS_CHANCE = ("_foundation/clock.py", "_foundation/ids.py", "testing/")
ASKS_SECRETS = (*ASKS_CHANCE, "server/")

TIME = re.compile(
    r"time\.(time|time_ns|monotonic|monotonic_ns|perf_counter|perf_counter_ns|gmtime|localtime|ctime|sleep)"
    r"|datetime\.(datetime|date)\.(now|utcnow|today)"
    r"|asyncio\.get_(running|event)_loop\(\)\.time|<local>\.(.*[._])?loop\.time"
)
CHANCE = re.compile(r"uuid\.uuid[14678]|random(\..+)?|os\.urandom")
SECRETS = re.compile(r"secrets(\..+)?")
UNSAFE = re.compile(
    r"eval|exec|(marshal|shelve|dill|cloudpickle|jsonpickle)(\..+)?"
    r"|os\.(system|popen)|yaml\.(load|unsafe_load)|subprocess\.(getoutput|getstatusoutput)"
    r"|asyncio\.create_subprocess_shell"
)

PICKLE = re.compile(r"pickle(\..+)?")
PICKLES = ("_runtime/processes/",)  # only between a worker and the processes that it has started; nothing is stored

# What reads bytecode, closures or frames. The name, file and first line of a code object are only labels.
INTROSPECTS = re.compile(
    r"co_(?!(name|qualname|filename|firstlineno)$)\w+|f_(back|builtins|code|globals|lasti|lineno|locals)"
    r"|(cr|gi|ag)_(await|code|frame|yieldfrom)|tb_frame|__closure__"
    r"|_getframe|_current_frames|currentframe|walk_stack|extract_stack|get(closurevars|coroutinelocals|outerframes)"
)
# The readers outside `_introspection/`. Its README.md says what each reads.
INTROSPECTS_ELSEWHERE = {
    "_runtime/core/awaitables.py",  # every step passes here, so it saves a call
    "_foundation/debugger.py", "_foundation/packages.py",  # below the package
    "_blocking/background.py", "django/_discovery.py",
    "_definition/callables.py", "_definition/source_version.py", "_definition/hooks.py",
    "agents/_langgraph/answers.py", "agents/_langgraph/servers.py", "agents/_langgraph/state.py",
    "agents/_openai/proxies.py", "agents/_openai/tools.py", "agents/_pydantic_ai/warnings.py",
    "testing/_guest_time.py", "testing/bytecode.py", "testing/replays.py", "testing/sensors.py", "testing/stuck.py",
    "testing/variables.py",
}  # fmt: skip

# The pure room: given the same state and command it decides the same, so it may not reach outside.
NOT_PURE = {
    "apsw", "asyncio", "concurrent", "contextvars", "io", "logging", "multiprocessing", "os", "pathlib",
    "queue", "random", "secrets", "selectors", "shutil", "signal", "socket", "sqlite3", "subprocess",
    "tempfile", "threading", "time",
}  # fmt: skip

# A dependency stays behind its door: the paths or folders in src/osprotocol that may import it.
DOORS = {
    "apprise": ("server/channels/apprise.py",),
    "requests": ("server/channels/apprise_requests.py",),
    "apsw": ("_sqlite/", "testing/"),
    "opentelemetry": ("_tracing/tracer.py",),
    "psycopg": ("_postgres/",),
    "jsonschema_rs": ("_lifecycle/schema.py", "_lifecycle/schema_errors.py", "_lifecycle/schema_patterns.py"),
    "billiard": ("celery/",),
    "celery": ("celery/",),
    "kombu": ("celery/",),
    "dotenv": ("_foundation/env_file.py",),
    "gevent": ("_blocking/call.py",),
    "typer": ("cli/",),
    "click": ("cli/",),
    "rich": ("cli/", "_terminal/display.py"),
    "fastapi": ("server/",),
    "starlette": ("server/",),
    "uvicorn": ("server/", "cli/", "testing/"),
    "httpx2": ("_http/", "server/outbound/http.py"),
    "httpcore2": ("server/outbound/http.py",),
    "jinja2": ("server/",),
    "joserfc": ("server/sso/",),
    "slack_sdk": ("server/channels/slack/",),
    "cryptography": ("server/outbound/push.py",),
    "sqlalchemy": (
        "_runtime/receipts/with_sqlalchemy.py",
        "_postgres/caller/transaction.py",
        "testing/_with_sqlalchemy.py",
    ),
    "django": (
        "django/",
        "celery/",
        "cli/django_project.py",
        "_runtime/django_connections.py",
        "_runtime/processes/django_setup.py",
        "_runtime/receipts/",
    ),
    "asgiref": ("django/", "_runtime/django_connections.py"),
    "watchfiles": ("cli/reload.py",),
    "numpy": ("_values/frames/",),
    "pandas": ("_values/frames/",),
    "polars": ("_values/frames/",),
    "pyarrow": ("_values/frames/",),
    "mcp": ("server/agents/", "cli/commands/mcp.py", "agents/_claude/servers.py"),
    "mcp_types": ("server/agents/",),
    "agents": ("agents/",),
    "claude_agent_sdk": ("agents/",),
    "genai_prices": ("agents/_prices.py",),
    "langchain": ("agents/",),
    "langchain_core": ("agents/",),
    "langgraph": ("agents/",),
    "openai": ("agents/",),
    "pydantic_ai": (
        "_legacy/pydantic_ai.py",
        "agents/",
    ),
}

# Fields whose owner is not in the file of their class: those of `Branch` and `Wait`, and of `Scope`.
OWNED_ELSEWHERE = {
    "core/scheduler.py": ("task", "wait", "step", "is_in_foreign_await", "position", "is_queued"),
    "calls/identity.py": ("parts_read",),
    "calls/captured_state.py": ("parts_read",),
}

TEXT_SUFFIXES = {".py", ".sql", ".md", ".toml", ".txt", ".html", ".js", ".css", ".json", ".sh", ".cfg", ""}
FOLDERS = (".ci", ".github", "benchmarks", "deploy", "docgen", "docs", "examples", "src", "tests")
TOP_FILES = (*TOP_DOCUMENTS, ".editorconfig", ".gitignore", "LICENSE", "Makefile", "constraints.txt", "pyproject.toml")
IMPORTS_A_TEST = re.compile(
    r"\b(from|import) tests[\w.]*\.test_\w+|\bfrom tests[\w.]* import (\([^)]*|[\w, ]*)\btest_\w+"
)
INSTALL_FILES = (
    "pyproject.toml",
    "constraints.txt",
    "Makefile",
    ".ci/run",
    ".ci/install",
    ".ci/lock",
    ".ci/environments",
    ".ci/check_wheel.py",
)
NAMES_AN_INDEX = re.compile(r"--?(extra-)?index(-url)?\b|find-links|trusted-host|\w+://|PIP_\w*INDEX\w*")


def file_lengths() -> dict[str, int]:
    return {
        inside(path): len(path.read_text(encoding="utf-8").splitlines())
        for path in own_files(SRC, "**/*")
        if path.suffix in COUNTED_SUFFIXES
    }


def test_no_source_file_is_too_long() -> None:
    assert not {path: lines for path, lines in file_lengths().items() if lines > LONGEST_FILE_LINES}


def test_the_manual_holds_only_pages_and_pictures() -> None:
    """Generators and their data belong in docgen/."""
    assert not [path for path in own_files(ROOT / "docs", "**/*") if path.suffix not in (".md", ".png", ".svg")]


def test_only_the_clock_asks_for_the_time() -> None:
    assert not uses_outside(TIME, ASKS_TIME)


def test_only_ids_and_clock_ask_for_chance() -> None:
    assert not uses_outside(CHANCE, ASKS_CHANCE)
    assert not uses_outside(SECRETS, ASKS_SECRETS)


def test_data_is_never_run_as_code() -> None:
    assert not uses_outside(UNSAFE, ())
    assert not uses_outside(PICKLE, PICKLES)
    shells = [
        place(path, node)
        for path in sources()
        for node in ast.walk(tree_of(path))
        if isinstance(node, ast.keyword) and node.arg == "shell" and ast.unparse(node.value) != "False"
    ]
    assert not shells


def test_bytecode_and_frames_are_read_in_one_package() -> None:
    outside = (path for path in sources() if not inside(path).startswith("_introspection/"))
    assert {inside(path) for path in outside if introspects(tree_of(path))} == INTROSPECTS_ELSEWHERE


def test_the_page_of_guesses_names_every_reader() -> None:
    page = (SRC / "_introspection" / "README.md").read_text(encoding="utf-8")
    modules = {inside(path) for path in own_files(SRC / "_introspection", "*.py") if path.name != "__init__.py"}
    assert not {path for path in modules | INTROSPECTS_ELSEWHERE if f"`{path}`" not in page}


@pytest.mark.parametrize(
    ("code", "expected"),
    [
        ("import dis as d", True),
        ("from dis import Bytecode", True),
        ("from sys import _getframe as here", True),
        ("frame.f_back", True),
        ("getattr(code, 'co_names', ())", True),
        ("function.__code__.co_filename", False),
    ],
)
def test_the_rule_recognizes_a_reader(code: str, expected: bool) -> None:
    assert introspects(ast.parse(code)) is expected


def introspects(tree: ast.Module) -> bool:
    """Return whether a module reads bytecode, closures or frames: by an import, an attribute or `getattr`."""
    for node in ast.walk(tree):
        match node:
            case ast.alias(name="dis") | ast.ImportFrom(module="dis"):
                return True
            case ast.alias(name=name) | ast.Attribute(attr=name) | ast.Constant(value=str(name)):
                if INTROSPECTS.fullmatch(name):
                    return True
    return False


def test_the_lifecycle_is_pure() -> None:
    reaching = [
        f"{where} imports {module}"
        for path in sources()
        if inside(path).startswith("_lifecycle/")
        for where, module in imports_of(path)
        if module.split(".")[0] in NOT_PURE
    ]
    assert not reaching


def test_each_dependency_stays_behind_its_door() -> None:
    strays = [
        f"{where} imports {module}"
        for path in sources()
        for where, module in imports_of(path)
        if (doors := DOORS.get(module.split(".")[0])) is not None and not inside(path).startswith(doors)
    ]
    assert not strays


def test_nothing_reaches_through_the_engine_of_another_object() -> None:
    """Entry points get it once with `engine_of`, and pass it on."""
    reaching = [
        f"{place(path, node)} uses {dotted(node)}"
        for path in sources()
        if inside(path) != "_client/engine_access.py"
        for node in ast.walk(tree_of(path))
        if isinstance(node, ast.Attribute) and node.attr == "_engine" and dotted(node.value) != "self"
        if not (inside(path) == "_run.py" and isinstance(node.ctx, ast.Store))  # `Run` sets that of its own copy
    ]
    assert not reaching


def test_the_state_of_the_interpreter_is_assigned_only_by_its_owner() -> None:
    """Attributes are told by their names, so one that the assigning file also declares passes."""
    parts = tuple(f"_runtime/{one}" for one in ("core/", "calls/", "hosting/", "operations/", "replay/"))
    users = (*parts, "_engine/worker/", "_runtime/replay_check.py", "testing/", "agents/")
    declared = {inside(path): set(attributes_in(path)) for path in sources() if inside(path).startswith(users)}
    state = {name for path, names in declared.items() if path.startswith(parts) for name in names}
    found = {
        (path, node.attr)
        for path, own in declared.items()
        if not path.startswith("_runtime/replay/")  # it builds the history and its records; see the next test
        for node in ast.walk(tree_of(SRC / path))
        if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and node.attr in state - own
        if path.startswith(parts) or re.search(r"attempt|claim\b|branch|hosted|step\b", dotted(node.value))
    }
    assert found == {(f"_runtime/{path}", name) for path, names in OWNED_ELSEWHERE.items() for name in names}


def test_history_and_cursor_are_changed_only_through_their_methods() -> None:
    field = re.compile(r"(.*[._])?(history|cursor|kept)\.(?!reusable|undone|counts)[\w.]+")
    changing = [
        place(path, node)
        for path in sources()
        if inside(path).startswith(("_runtime/", "_engine/", "testing/")) and path.parent.name != "replay"
        for node in changed_in(path)
        if field.fullmatch(dotted(node))
    ]
    assert not changing


def changed_in(path: Path) -> Iterator[ast.expr]:
    """The attributes that a file assigns, and the containers whose items it adds or removes."""
    mutators = {"add", "append", "clear", "discard", "extend", "pop", "remove", "setdefault", "update"}
    for node in ast.walk(tree_of(path)):
        match node:
            case ast.Attribute(ctx=ast.Store() | ast.Del()):
                yield node
            case ast.Subscript(ctx=ast.Store() | ast.Del()):
                yield node.value
            case ast.Call(func=ast.Attribute(attr=method, value=container)) if method in mutators:
                yield container


def attributes_in(path: Path) -> Iterator[str]:
    """The fields of a file's classes, and what their methods set on `self`."""
    for node in ast.walk(tree_of(path)):
        if isinstance(node, ast.ClassDef):
            yield from (dotted(one.target) for one in node.body if isinstance(one, ast.AnnAssign))
            yield from (dotted(name) for one in node.body if isinstance(one, ast.Assign) for name in one.targets)
        elif isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store) and dotted(node.value) == "self":
            yield node.attr


def test_no_file_imports_from_a_test_module() -> None:
    """What tests share is in a module that is named for its subject. Programs in strings count too."""
    importing = [
        f"{path.relative_to(ROOT)}: {match.group()}"
        for path in own_texts()
        if path.suffix == ".py" and not path.is_relative_to(ROOT / "tests" / "releases" / "recorded")
        for match in IMPORTS_A_TEST.finditer(path.read_text(encoding="utf-8"))
    ]
    assert not importing


def test_no_file_names_a_folder_of_somebodys_machine() -> None:
    found = [
        f"{path.relative_to(ROOT)}:{number}: {match.group()}"
        for path in own_texts()
        for number, line in enumerate(path.read_text(encoding="utf-8", errors="replace").splitlines(), 1)
        for match in HOME_PATH.finditer(line)
    ]
    assert not found


def test_installing_uses_the_index_that_the_machine_is_set_up_with() -> None:
    found = [
        f"{name}: {match.group()}"
        for name in INSTALL_FILES
        for match in NAMES_AN_INDEX.finditer((ROOT / name).read_text(encoding="utf-8"))
    ]
    assert not found


def test_every_constraint_is_an_exact_version() -> None:
    lines = (ROOT / "constraints.txt").read_text(encoding="utf-8").splitlines()
    loose = [line for line in lines if not re.fullmatch(r"#.*|[\w.-]+==[\w.]+", line)]
    assert not loose


def test_the_console_builds_every_address_with_url() -> None:
    """An address written from the root breaks a console that is served under a path."""
    from_root = {
        ".html": r"""(href|src|action)=["'](?!["'#]|\{\{ (url|static_url|link)\()""",
        ".js": r"""(?<!\burl\()["'`]/[\w$]|(fetch\(|assign\(|location\S* = )["'`]/""",
        ".css": r"""(url\(|@import )["']?/""",
    }
    assert not [
        f"{path.name}:{number}"
        for suffix, pattern in from_root.items()
        for path in own_files(SRC / "server" / "console", f"**/*{suffix}")
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1)
        if re.search(pattern, line)
    ]


def test_the_rules_ignore_stray_files(tmp_path: Path) -> None:
    for name in ("own.py", ".DS_Store", "._own.py", ".idea/notes.py", "__pycache__/own.pyc"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(b"\xff")
    assert own_files(tmp_path, "**/*") == [tmp_path / "own.py"]


def test_the_rules_see_through_aliases() -> None:
    code = """
import asyncio, random, time as t
from datetime import datetime
from time import monotonic as m

Job(created_at=t.time, started_at=m(), ended_at=datetime.now(), due=datetime(2026, 1, 1))
asyncio.get_running_loop().time(), self._loop.time(), self.time(), clock.now()
random.Random(), self.random(), uuid
eval("1"), connection.exec()
"""
    used = {name for _, name in names_of(ast.parse(code))}
    assert {name for name in used if TIME.fullmatch(name)} == {
        "time.time",
        "time.monotonic",
        "datetime.datetime.now",
        "asyncio.get_running_loop().time",
        "<local>.self._loop.time",
    }
    assert {name for name in used if CHANCE.fullmatch(name)} == {"random", "random.Random"}
    assert {name for name in used if UNSAFE.fullmatch(name)} == {"eval"}


@cache
def sources() -> tuple[Path, ...]:
    return tuple(own_files(SRC, "**/*.py"))


@cache
def tree_of(path: Path) -> ast.Module:
    return ast.parse(path.read_text(encoding="utf-8"), filename=str(path))


@cache
def names_in(path: Path) -> tuple[tuple[ast.AST, str], ...]:
    return tuple(names_of(tree_of(path)))


def inside(path: Path) -> str:
    return path.relative_to(SRC).as_posix()


def place(path: Path, node: ast.AST) -> str:
    return f"{inside(path)}:{getattr(node, 'lineno', '?')}"


def own_texts() -> Iterator[Path]:
    """Every text file of the project that a person wrote, except this one."""
    yield from (ROOT / name for name in TOP_FILES)
    for folder in FOLDERS:
        for path in own_files(ROOT / folder, "**/*"):
            is_output = path.is_relative_to(ROOT / "examples" / "out")
            if path.suffix in TEXT_SUFFIXES and path != Path(__file__) and not is_output:
                yield path


def imports_of(path: Path) -> Iterator[tuple[str, str]]:
    """Where a file imports which module, by its full name."""
    for node in ast.walk(tree_of(path)):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield place(path, node), alias.name
        elif isinstance(node, ast.ImportFrom) and node.level == 0:
            yield place(path, node), node.module or ""


def uses_outside(banned: re.Pattern[str], allowed: tuple[str, ...]) -> list[str]:
    """Where files other than the allowed ones use a name that matches."""
    return [
        f"{place(path, node)} uses {name}"
        for path in sources()
        if not inside(path).startswith(allowed)
        for node, name in names_in(path)
        if banned.fullmatch(name)
    ]


def dotted(node: ast.expr) -> str:
    """A name as it is written; `ast.unparse` does the same, and takes seconds for all of the package."""
    attributes: list[str] = []
    while isinstance(node, ast.Attribute):
        attributes.append(node.attr)
        node = node.value
    first = node.id if isinstance(node, ast.Name) else ast.unparse(node)
    return ".".join([first, *reversed(attributes)])


def names_of(tree: ast.Module) -> Iterator[tuple[ast.AST, str]]:
    """Each name or dotted name that the code mentions, called or not, as its full name whatever its alias.

    A name that is neither imported nor built in starts with `<local>.`.
    """
    full_name_by_alias: dict[str, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            for alias in node.names:
                full_name_by_alias[alias.asname or alias.name.split(".")[0]] = (
                    alias.name if alias.asname else alias.name.split(".")[0]
                )
        elif isinstance(node, ast.ImportFrom) and node.level == 0:
            for alias in node.names:
                full_name_by_alias[alias.asname or alias.name] = f"{node.module}.{alias.name}"
    for node in ast.walk(tree):
        if isinstance(node, ast.Name | ast.Attribute) and isinstance(node.ctx, ast.Load):
            first, separator, rest = dotted(node).partition(".")
            unknown = first if hasattr(builtins, first) else f"<local>.{first}"
            yield node, full_name_by_alias.get(first, unknown) + separator + rest
