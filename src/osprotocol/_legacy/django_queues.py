"""0.2.0 started a Django task with ``using(queue_name=...)`` as a workflow of its own, named ``NAME:QUEUE``.

Such a run may be retried at any time, and its name does not prove that it is a task, so no migration renames it.
"""

from collections.abc import Iterable


def queue_variants(name: str, declared_queue: str, queues: Iterable[str]) -> dict[str, str]:
    """Return the queue of each further workflow that such runs of a task need, by the workflow's name."""
    return {f"{name}:{queue}": queue for queue in queues if queue != declared_queue}
