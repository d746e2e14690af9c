"""What counts as existing outside the runs of a workflow."""

from types import FunctionType, ModuleType, SimpleNamespace

import pytest

from osprotocol._runtime.calls.scope import ModuleScope


async def flow(ctx):
    pass


@pytest.mark.parametrize("is_imported", [False, True])
@pytest.mark.parametrize(("name", "is_reached"), [("shop", True), ("__loader__", False), ("__spec__", False)])
def test_the_search_follows_variables_but_not_the_import_hook(name, is_reached, is_imported):
    """The hook of pytest holds every test of the session, which takes seconds to search."""
    cart, module = [], ModuleType("tests.shop")
    setattr(module, name, SimpleNamespace(carts=[cart]))
    namespace = {"__name__": "tests.flows", "module": module} if is_imported else vars(module)
    assert ModuleScope(FunctionType(flow.__code__, namespace)).reaches(cart) is is_reached
