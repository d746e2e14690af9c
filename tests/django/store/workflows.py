from django.db import connection

from osprotocol import Context, step, task, workflow
from tests.django.store.models import Item


@workflow
async def greet(ctx: Context, name: str) -> str:
    return f"Hello {name}"


@task
def broken() -> None:
    raise ValueError("no")


@step(process=True)
def in_process() -> tuple[bool, str, str]:
    """Returns whether the last call has left a connection, then uses one."""
    was_open = connection.connection is not None
    connection.ensure_connection()
    return was_open, Item._meta.label, str(connection.settings_dict["NAME"])
