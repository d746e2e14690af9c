"""What an editor shows for a call explains every argument, and has an example that works.

`docstrings.py` says how to write an example, and which names it may use.
"""

import ast
import inspect
import re
from operator import attrgetter
from typing import get_overloads

import pytest
from pydantic_core import to_json

import osprotocol
from osprotocol.errors import InvalidOptionError, RunFailedError
from osprotocol.server.app import api
from tests.docs.docstrings import arguments_in, check_example, example_in
from tests.files import ROOT, own_files


def members(owner, names):
    return [f"{owner}.{name}" for name in names.split()]


MAIN_CALLS = [
    *("workflow", "step", "task", "lifespan", "on_start", "around_step"),
    *("connect", "run", "blocking", "start", "current_context", "current_step"),
    *("Step.with_options", "Task.delay", "Run.start", "Saga.undo", "CurrentStep.save_checkpoint"),
    *members("Workflow", "start create_run with_options"),
    *members("Context", "step sleep gather map first run start continue_with host saga publish patched log now"),
    *members("Context", "report_progress wait_for_approval wait_for_input wait_for_message wait_for_call"),
    *members("Execution", "result wait send call state steps read_logs events stream pause resume cancel retry fork"),
    *members("Execution", "approve reject respond delegate attend wait_for_approval"),
    *members("Client", "start create_run start_many get runs requests send schedule cancel_many retry_many"),
    *members("Client", "pause_queue prune failures"),
    *("RunOptions", "Retry", "RetryLater", "Timeout", "Cancel", "Limit", "Budget", "ApprovalConfig"),
]
METHODS = [
    f"{owner}.{name}"
    for owner in ("Client", "Context", "CurrentStep", "Execution")
    for name, method in inspect.getmembers(getattr(osprotocol, owner), inspect.isfunction)
    if not name.startswith("_")
]
ALL_CALLS = sorted({*MAIN_CALLS, *METHODS})


def docstrings_with_examples():
    """Yield each docstring of the package that has an example, except those of private packages with a doctest."""
    for path in own_files(ROOT / "src" / "osprotocol", "**/*.py"):
        source = path.read_text(encoding="utf-8")
        if "Example:\n" not in source:
            continue
        tree = ast.parse(source)
        owners = {child: f"{top.name}." for top in tree.body if isinstance(top, ast.ClassDef) for child in top.body}
        for node in ast.walk(tree):
            if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef):
                docstring = ast.get_docstring(node) or ""
                if "Example:\n" in docstring and ">>>" not in docstring:
                    yield pytest.param(docstring, id=f"{path.stem}:{owners.get(node, '')}{node.name}")


EXAMPLES = list(docstrings_with_examples())


def hovered(name):
    """Return the function behind a public call, and the docstring that an editor shows for the call."""
    target = attrgetter(name)(osprotocol)
    if inspect.isclass(target):
        return target.__init__, inspect.cleandoc(target.__init__.__doc__ or target.__doc__)
    return getattr(target, "fget", target), inspect.getdoc(target)


def parameters_of(function):
    """Return the names of a function's parameters, and the keywords by which its overloads spell out ``**options``."""
    names = set(inspect.signature(function).parameters) - {"self"}
    for overload in get_overloads(function):
        parameters = inspect.signature(overload).parameters.values()
        names |= {parameter.name for parameter in parameters if parameter.kind is parameter.KEYWORD_ONLY}
    return names


@pytest.mark.parametrize("docstring", EXAMPLES)
def test_an_example_is_short_and_does_what_it_shows(docstring, tmp_path):
    code = example_in(docstring)
    assert code is not None, "put the example in a ```python block"
    assert 3 <= len(code.splitlines()) <= 10
    check_example(code, tmp_path)


@pytest.mark.parametrize("name", MAIN_CALLS)
def test_a_main_call_has_a_tested_example_that_uses_it(name):
    _, docstring = hovered(name)
    assert docstring in [example.values[0] for example in EXAMPLES]
    assert name.rpartition(".")[2] in example_in(docstring)


@pytest.mark.parametrize("name", ALL_CALLS)
def test_a_call_explains_exactly_its_arguments(name):
    function, docstring = hovered(name)
    assert arguments_in(docstring) == parameters_of(function)


@pytest.mark.parametrize("name", ALL_CALLS)
def test_no_overload_hides_the_docstring_of_a_call(name):
    """An editor shows the docstring of the matching overload, and that of the implementation only if it has none."""
    function, _ = hovered(name)
    assert not any(overload.__doc__ for overload in get_overloads(function))


def test_the_blocking_client_has_the_docstrings_without_their_async_parts():
    stub = (ROOT / "src" / "osprotocol" / "_blocking" / "mirrors.pyi").read_text(encoding="utf-8")
    assert "Cancel the run." in stub
    assert not re.search(r"\b(await|async)\b", stub.partition("\n")[2], re.IGNORECASE)


def test_no_example_is_in_the_description_of_the_http_api():
    """Pydantic copies the docstring of a class into its schema, so the example belongs to `__init__`."""
    assert b"```python" not in to_json(api().openapi())


@pytest.mark.parametrize(
    ("code", "error", "message"),
    [
        pytest.param("Retry(tries=3)", TypeError, "tries", id="wrong argument"),
        pytest.param("await ctx.sleep(seconds=3)", RunFailedError, "seconds", id="wrong argument in a workflow"),
        pytest.param("await checkout.with_options(retry='x').start(7)", InvalidOptionError, "retry", id="wrong value"),
        pytest.param("print(await ctx.step(charge, 7))  # payment 8", AssertionError, "shows", id="wrong result"),
        pytest.param("print(1)", AssertionError, "shows", id="result not shown"),
        pytest.param(
            "@workflow\nasync def idle(ctx: Context) -> None:\n    await ctx.nap()",
            AssertionError,
            "never executed.*ctx.nap",
            id="workflow never started",
        ),
        pytest.param("if not Retry(): Retry(tries=3)", AssertionError, "never executed", id="branch never taken"),
        pytest.param("Retry(on_retry=lambda: oops)", AssertionError, "never executed", id="lambda never called"),
    ],
)
def test_a_broken_example_fails(code, error, message, tmp_path):
    with pytest.raises(error, match=message):
        check_example(code, tmp_path)
