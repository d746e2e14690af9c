"""Read the sections of a docstring, and execute its example.

An example is a fenced Python block under ``Example:``. It may use ``await`` at the top level, and these names:

- everything in `osprotocol.__all__`, `osprotocol` itself, `asyncio`, and `timedelta`;
- the steps and workflows of `sample_application.py`;
- `client`, a connected client with virtual time;
- `run_id`, a run of `publish` that waits for its approval, and `input_run_id`, a run of `choose_title` that waits for
  its input;
- `failed_run_id`, a failed run of `restock`, whose retry succeeds;
- `ctx`, which makes the example the body of a workflow. Ann then approves every request and answers every input with 3.

Every statement and lambda must execute. Each `print` ends with a comment that shows its output, with ``, then``
between the outputs of a loop, and ``...`` for any text.
"""

import ast
import asyncio
import contextlib
import inspect
import re
import sys
import textwrap
from collections import defaultdict
from datetime import timedelta
from pathlib import Path
from types import ModuleType
from unittest.mock import patch

import osprotocol
from osprotocol import testing
from osprotocol._definition import hooks, lifespans
from osprotocol.workflow import known_workflows
from tests.patience import PATIENCE_S

SAMPLES = Path(__file__).with_name("sample_application.py")
EXAMPLE = re.compile(r"^Example:\n    ```python\n(.*?)^    ```$", re.MULTILINE | re.DOTALL)
ARGUMENTS = re.compile(r"^(?:Keyword )?Args:\n((?:    .*\n?)+)", re.MULTILINE)
AS_WORKFLOW = """\
@workflow
async def example(ctx: Context) -> None:
{body}
await (await example.start()).result
"""


def example_in(docstring):
    """Return the code of the example in a cleaned docstring, or None."""
    match = EXAMPLE.search(docstring)
    return match and textwrap.dedent(match[1])


def arguments_in(docstring):
    """Return the names that a cleaned docstring explains, without their stars."""
    return set(re.findall(r"^    \*{0,2}(\w+): \S", "".join(ARGUMENTS.findall(docstring)), re.MULTILINE))


def check_example(code, folder):
    """Execute an example in an empty folder. Fail if it raises, skips a line, or shows the wrong output."""
    is_workflow_body = "ctx" in _free_names(code)
    source = AS_WORKFLOW.format(body=textwrap.indent(code, "    ")) if is_workflow_body else code
    path = folder / "docstring_example.py"
    path.write_text(source, encoding="utf-8")  # a workflow's version is a digest of its source
    tracer = _Tracer()
    program = compile(tracer.instrument(source), path, "exec", ast.PyCF_ALLOW_TOP_LEVEL_AWAIT, dont_inherit=True)

    with contextlib.chdir(folder), _own_module(path) as namespace:
        namespace.update(print=tracer.print, _reached=tracer.reached)
        if program.co_flags & inspect.CO_COROUTINE:
            asyncio.run(asyncio.wait_for(_run_async(program, namespace, code), PATIENCE_S))
        else:
            with contextlib.nullcontext() if "osprotocol.run(" in code else testing.blocking():
                exec(program, namespace)

    lines = source.splitlines()
    skipped = [lines[number - 1].strip() for number, _ in sorted(tracer.unreached)]
    assert not skipped, f"never executed: {skipped}"
    for number, outputs in tracer.outputs_by_line.items():
        shown, printed = lines[number - 1].partition("  # ")[2], ", then ".join(outputs)
        assert re.fullmatch(re.escape(shown).replace(r"\.\.\.", ".+"), printed), f"shows {shown!r}, prints {printed!r}"


async def _run_async(program, namespace, code):
    if "connect(" in code:
        await eval(program, namespace)
        return
    names = _free_names(code)
    people = [testing.Person("ann").approve(times=None).respond(3, times=None)] if "ctx" in names else []
    async with testing.connect(people=testing.People(*people)) as client:
        namespace["client"] = client
        for name, sample, *arguments in (
            ("run_id", "publish", "Tokyo"),
            ("input_run_id", "choose_title"),
            ("failed_run_id", "restock", "tea"),
        ):
            if name in names:
                namespace[name] = (await namespace[sample].start(*arguments)).id
                await client.clock.settle()
        await eval(program, namespace)


def _free_names(code):
    """Return the names that the code reads, and that are neither assigned nor parameters anywhere in it."""
    nodes = list(ast.walk(ast.parse(code)))
    names = [node for node in nodes if isinstance(node, ast.Name)]
    bound = {name.id for name in names if isinstance(name.ctx, ast.Store)}
    return {name.id for name in names} - bound - {node.arg for node in nodes if isinstance(node, ast.arg)}


@contextlib.contextmanager
def _own_module(path):
    """Yield the globals of a module with the supplied names. Its workflows and hooks are the only ones meanwhile."""
    module = ModuleType(path.stem)
    namespace = vars(module)
    namespace.update({name: getattr(osprotocol, name) for name in osprotocol.__all__})
    namespace.update(__file__=str(path), osprotocol=osprotocol, asyncio=asyncio, timedelta=timedelta)
    with contextlib.ExitStack() as stack:
        for registry in (known_workflows(), hooks.start_hooks, hooks.step_hooks, lifespans.factory_by_name):
            stack.enter_context(patch.dict(registry, clear=True))
        sys.modules[path.stem] = module
        stack.callback(sys.modules.pop, path.stem)
        exec(compile(SAMPLES.read_text(encoding="utf-8"), SAMPLES, "exec", dont_inherit=True), namespace)
        yield namespace


class _Tracer(ast.NodeTransformer):
    """Records what an example executes and prints.

    It adds calls to the code, because `sys.settrace` would miss the threads of steps and displace a coverage tool.
    """

    def __init__(self):
        self.unreached = set()
        self.outputs_by_line = defaultdict(list)

    def instrument(self, source):
        return ast.fix_missing_locations(self.visit(ast.parse(source)))

    def visit(self, node):
        self.generic_visit(node)
        if isinstance(node, ast.Lambda):
            node.body = ast.BoolOp(ast.Or(), [self._probe(node.body), node.body])
        return [ast.copy_location(ast.Expr(self._probe(node)), node), node] if isinstance(node, ast.stmt) else node

    def _probe(self, node):
        position = node.lineno, node.col_offset
        self.unreached.add(position)
        return ast.Call(ast.Name("_reached", ast.Load()), [ast.Constant(position)], [])

    def reached(self, position):
        self.unreached.discard(position)

    def print(self, *values):
        self.outputs_by_line[sys._getframe(1).f_lineno].append(" ".join(map(str, values)))
