"""Builds and updates the `TaskResult` objects of Django's tasks framework.

Results are not stored as such. `backend.py` calls `stored_result` to derive a result from a run and its events. While a
task executes, it instead updates a `new_result` with the ``mark_*`` functions, in order to pass it to Django's signals.
"""

import traceback
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from django.conf import settings
from django.utils import timezone

from osprotocol._values.tagged.class_names import stored_class_name, subclass_named
from osprotocol.django import tasks_api
from osprotocol.django._task_packages import package_of_task
from osprotocol.errors import RunCancelledError, RunFailedError
from osprotocol.protocol.events import Event
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot

Status = tasks_api.base.TaskResultStatus


class StoredError(tasks_api.TaskError):
    """A `TaskError` that looks its exception class up among the loaded classes.

    Django's own class imports the path, which here comes from the database and so must not be able to load code.
    """

    __slots__ = ()

    @property
    def exception_class(self) -> type[BaseException]:
        """The class of the exception.

        Raises:
            ValueError: this process has not imported it.
        """
        error_class: type[BaseException] | None = subclass_named(self.exception_class_path, BaseException)
        if error_class is None:
            raise ValueError(f"{self.exception_class_path!r} is not an exception that this process has imported")
        return error_class


def new_result(task: Any, id: str, args: Sequence[Any], kwargs: dict[str, Any], enqueued_at: datetime) -> Any:
    """Return the result of a task that has not started."""
    package = package_of_task(task)
    return package.TaskResult(
        task=task,
        id=id,
        status=package.TaskResultStatus.READY,
        enqueued_at=_to_django_time(enqueued_at),
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=args,
        kwargs=kwargs,
        backend=task.backend,
        errors=[],
        worker_ids=[],
    )


def stored_result(task: Any, snapshot: RunSnapshot, events: Sequence[Event], given: Any, value: Any) -> Any:
    """Return the result that describes a stored run.

    Args:
        task: the Django task, as it was enqueued.
        snapshot: the run's current state.
        events: the run's events up to that state.
        given: the run's input, with the keys `args` and `kwargs`.
        value: the task's return value, if the run has completed.
    """
    result = new_result(task, snapshot.id, given.get("args", ()), given.get("kwargs", {}), snapshot.created_at)
    for event in events:
        if event.type == "run.claimed":
            mark_started(result, str(event.data["worker"]), event.at)
    if snapshot.status is RunStatus.COMPLETED:
        mark_successful(result, value, snapshot.ended_at)
    elif snapshot.status in (RunStatus.FAILED, RunStatus.CANCELLED):
        _mark_failed(result, _stored_error(snapshot, events), snapshot.ended_at)
    elif snapshot.worker is None:
        # No worker has the run: it has not begun, it is paused, or its worker has stopped.
        _update_result(result, status=Status.READY)
    return result


def mark_started(result: Any, worker: str, at: datetime) -> None:
    """Record in a result that a worker has begun an attempt."""
    result.worker_ids.append(worker)
    moment = _to_django_time(at)
    _update_result(result, status=Status.RUNNING, started_at=result.started_at or moment, last_attempted_at=moment)


def mark_successful(result: Any, value: Any, at: datetime | None) -> None:
    """Mark a result as successful, with the task's return value."""
    _update_result(result, status=Status.SUCCESSFUL, _return_value=value, finished_at=_to_django_time(at))


def mark_raised(result: Any, error: BaseException, at: datetime) -> None:
    """Mark a result as failed, with the exception that the task has raised."""
    text = "".join(traceback.format_exception(error))
    _mark_failed(result, StoredError(exception_class_path=stored_class_name(type(error)), traceback=text), at)


def _mark_failed(result: Any, error: StoredError, at: datetime | None) -> None:
    _update_result(result, status=Status.FAILED, errors=[error], finished_at=_to_django_time(at))


def _stored_error(snapshot: RunSnapshot, events: Sequence[Event]) -> StoredError:
    """Return the error of a run that has failed or was cancelled."""
    if snapshot.error is None or snapshot.status is RunStatus.CANCELLED:
        text = f"run {snapshot.id} was cancelled" + (f": {snapshot.cancel_reason}" if snapshot.cancel_reason else "")
        return StoredError(exception_class_path=stored_class_name(RunCancelledError), traceback=f"{text}\n")
    failure: Any = next((event.data for event in reversed(events) if event.type == "step.failed"), {})
    # `raises` lists class paths, beginning with that of the exception. It is missing if the run failed for another
    # reason than an exception of the task.
    path = failure["raises"][0] if "raises" in failure else stored_class_name(RunFailedError)
    text = failure.get("traceback") or f"{snapshot.error.type}: {snapshot.error.message}"
    return StoredError(exception_class_path=path, traceback=f"{text}\n")


def _to_django_time(moment: datetime | None) -> datetime | None:
    """Return a time in the form of ``timezone.now()``, which is naive local time if ``USE_TZ`` is off."""
    if moment is None or settings.USE_TZ or timezone.is_naive(moment):
        return moment
    return timezone.make_naive(moment, timezone.get_default_timezone())


def _update_result(result: Any, status: str, **values: Any) -> None:
    """Set the status and other fields of a result."""
    # `django.tasks` and its backport each have their own enum. Use the one that the result already has.
    values["status"] = type(result.status)(status)
    for name, value in values.items():
        # `TaskResult` is a frozen dataclass. Django's own backends update it in the same way.
        object.__setattr__(result, name, value)
