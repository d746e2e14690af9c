"""What approvers rely on, across the layers and on both stores."""

import pytest

from osprotocol import testing
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import connect_shared, new_schema


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def client(request):
    """A client that is not open yet, with a clock that only the test moves."""
    if request.param == "sqlite":
        return testing.connect(autojump=False)
    return connect_shared(f"{request.getfixturevalue('server').url}?schema={new_schema()}")
