"""A method of a handle can be a step, and the digests of stored steps cover the method's module and name."""

import inspect

import pytest

from osprotocol import Client, Execution


@pytest.mark.parametrize(("cls", "module"), [(Client, "osprotocol.client"), (Execution, "osprotocol.execution")])
def test_a_method_keeps_the_name_under_which_it_was_released(cls, module):
    origin_by_name = {
        name: (method.__module__, method.__qualname__)
        for name, method in inspect.getmembers(cls, inspect.isfunction)
        if not name.startswith("_") and method.__module__ != "osprotocol._compat"
    }
    assert origin_by_name == {name: (module, f"{cls.__name__}.{name}") for name in origin_by_name}
