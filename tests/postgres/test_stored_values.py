"""The annex of a stored value in PostgreSQL."""

from typing import Any

import pytest

from osprotocol import connect
from tests.postgres.harness import new_schema
from tests.postgres.server import Server
from tests.values.journeys import answer_all, through_a_run, through_requests
from tests.values.samples import MODELS, observed

pytestmark = pytest.mark.postgres


@pytest.mark.parametrize("name", ["unset fields, nested", "frames in a dataclass"])
async def test_values_come_back_the_same(server: Server, name: str) -> None:
    (annotation, make), seen = MODELS[name], list[Any]()
    async with connect(f"{server.url}?schema={new_schema()}"):
        seen.append(observed(await (await through_a_run(annotation, make, seen).start(make())).result))
        await answer_all(await through_requests(annotation, make, seen).start(), make)
    assert seen == [observed(make())] * 5
