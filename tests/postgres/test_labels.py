"""Labels of runs on PostgreSQL."""

import pytest

from tests.engine.views.labels import found_and_deleted, searched_by_declared_queue, searched_without_inherited_names
from tests.postgres.harness import new_schema
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


async def test_a_run_is_found_by_its_labels_until_it_is_deleted(server: Server) -> None:
    """As in a file."""
    await found_and_deleted(f"{server.url}?schema={new_schema()}")


async def test_a_search_reads_the_title_but_not_the_inherited_names(server: Server) -> None:
    await searched_without_inherited_names(f"{server.url}?schema={new_schema()}")


async def test_a_search_reads_the_declared_queue_but_not_its_label(server: Server) -> None:
    await searched_by_declared_queue(f"{server.url}?schema={new_schema()}")
