"""Decides whose declaration applies when workers with different code share one database.

During a deploy, old and new code may declare different limits or schedules for a workflow. The workers must agree on
one declaration, or they would undo each other's changes. The newest code among the live workers decides. Code is as old
as the first worker that had it, so an old worker that restarts changes nothing: if workers join with the code A, B and
then A again, B decides for as long as a worker with B is alive.

`deployed_limits.py` and `declared_schedules.py` apply this rule. A *code* is a string that identifies a version of a
workflow.
"""

from collections.abc import Hashable, Iterable


def newest_live_declaration[T: Hashable](workers: Iterable[tuple[str, T, bool]]) -> T | None:
    """Return the declaration of the newest code that a live worker has; None if none of the workers is alive.

    Args:
        workers: each worker's code for the workflow, what that code declares, and whether the worker is alive. They
            must be in the order of joining, and include the workers that have ended.
    """
    is_alive_by_version: dict[tuple[str, T], bool] = {}
    for code, declaration, is_alive in workers:
        version = code, declaration
        # An update keeps a key's place in the dict, so the versions stay in the order of their first workers.
        is_alive_by_version[version] = is_alive_by_version.get(version, False) or is_alive
    return next((declaration for (_, declaration), is_alive in reversed(is_alive_by_version.items()) if is_alive), None)
