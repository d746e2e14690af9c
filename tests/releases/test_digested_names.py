"""Names in our own code that the digests of stored steps cover, and that therefore never change."""

import inspect

import pytest

from osprotocol import Client, Execution, task
from osprotocol._runtime.calls.scope import ModuleScope


@pytest.mark.parametrize(("cls", "module"), [(Client, "osprotocol.client"), (Execution, "osprotocol.execution")])
def test_a_method_keeps_the_name_under_which_it_was_released(cls, module):
    """A method of a handle can be a step."""
    origin_by_name = {
        name: (method.__module__, method.__qualname__)
        for name, method in inspect.getmembers(cls, inspect.isfunction)
        if not name.startswith("_")
    }
    assert origin_by_name == {name: (module, f"{cls.__name__}.{name}") for name in origin_by_name}


def test_a_task_knows_its_closure_by_the_released_variable():
    def send(): ...

    assert ModuleScope(task(name="digested_names.send")(send).function).name_of(send) == "step"
