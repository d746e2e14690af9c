"""The backend for Django's tasks framework, which executes each task as a workflow of one step.

When Django's ``@task`` creates a task, `Backend.validate_task` defines a workflow for it. `Backend.enqueue` starts a
run of that workflow, and `Backend.get_result` turns the run into Django's `TaskResult` (see `task_results.py`).

A *task* is Django's here. The *declared task* is the object that the decorator made.
``task.using(...)`` returns a copy with another queue, priority or backend. A run stores such differences in labels,
from which `_enqueued_task` rebuilds the copy.

The framework exists as two *packages*, `django.tasks` and its backport `django_tasks`, each with its own classes and
signals. `package_of_task` returns the package of a task, and None for any other object.
"""

import inspect
import json
import sys
from collections.abc import Sequence
from dataclasses import replace
from functools import cached_property, partial
from typing import Any, cast

from asgiref.sync import sync_to_async
from django.apps import apps
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.utils import timezone

import osprotocol
from osprotocol._definition.queues import queue_name
from osprotocol._foundation.clock import to_datetime
from osprotocol._legacy.django_queues import queue_variants
from osprotocol._lifecycle.labels import RunLabels
from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol._runtime.django_connections import open_blocks
from osprotocol._runtime.step_hooks import named_arguments
from osprotocol._values.json import decode
from osprotocol.context import current_step
from osprotocol.django import task_results, tasks_api
from osprotocol.django._task_packages import imported_packages, package_of_task, signals_of
from osprotocol.errors import AmbiguousRunIdError, OSProtocolError, RunNotFoundError
from osprotocol.protocol.run import RunStatus
from osprotocol.task import task as define_task
from osprotocol.workflow import Workflow, find_workflow

_BACKEND_LABEL = "task-backend"
_QUEUE_LABEL = "task-queue"
_PRIORITY_LABEL = "task-priority"
_HEAD_START_PER_PRIORITY_MS = 3_600_000
"""Each point of priority moves a run one hour ahead in its queue."""
_ALLOWED_SETTINGS = ("BACKEND", "QUEUES", "OPTIONS")
"""The keys that the backend's entry in ``TASKS`` may have. ``OPTIONS`` must be empty."""

_task_by_workflow: dict[str, Any] = {}
"""The declared tasks, by workflow name.

The database holds only the name, and it is looked up here, so nothing but imported code is ever executed.
"""


class Backend(tasks_api.BaseTaskBackend):
    """The backend for ``TASKS``. `manage.py osp worker` executes its tasks.

    Survives a crash: an enqueued task. One that was interrupted runs again; one that raised does not.

    Arguments and return values are stored as JSON, so tuples become lists and keys become strings. `get_result` works
    in every process that has imported the task, until the run is deleted. A cancelled task counts as ``FAILED``, and
    sends no ``task_finished``. ``osp retry`` starts a new run, which has its own result.
    """

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: dict[str, Any]) -> None:
        setting_path = f"TASKS[{alias!r}]"
        if not apps.is_installed("osprotocol.django"):
            raise ImproperlyConfigured(f"{setting_path} needs 'osprotocol.django' in INSTALLED_APPS")
        unknown = [name for name in params if name not in _ALLOWED_SETTINGS]
        unknown += params.get("OPTIONS", ())
        if unknown:
            raise ImproperlyConfigured(f"{setting_path} has no option {unknown[0]!r}; it takes only BACKEND and QUEUES")
        if isinstance(params.get("QUEUES"), str):
            raise ImproperlyConfigured(f"{setting_path}['QUEUES'] must be a list of names")
        super().__init__(alias, params)
        try:
            for name in self.queues:
                # This raises if the name is not valid for a queue.
                queue_name(name)
        except OSProtocolError as error:
            raise ImproperlyConfigured(f"{setting_path}['QUEUES']: {error}") from None

    @cached_property
    def _package(self) -> Any:
        """The package that has loaded this backend: `django.tasks` or its backport `django_tasks`."""
        loaders = (
            package for package in imported_packages() if self in package.task_backends.all(initialized_only=True)
        )
        return next(loaders, sys.modules[tasks_api.base.__package__])

    @cached_property
    def task_class(self) -> Any:
        """The class of the tasks that ``@task`` creates for this backend."""
        return self._package.base.Task

    def validate_task(self, task: Any) -> None:
        """Check a task, and define its workflows. Django calls this for ``@task`` and for ``using()``."""
        # Not `super()`, because the task may be from the other package than our base class.
        package_of_task(task).backends.base.BaseTaskBackend.validate_task(self, task)
        self._workflow_of(task)

    def define(self, declared: Any) -> str:
        """Define the workflow of a declared task, unless it is already defined, and return its name."""
        # Workflow names are ASCII, so escape other characters: "é" becomes "-xe9".
        name: str = declared.module_path.encode("ascii", "backslashreplace").decode().replace("\\", "-")
        queue_by_workflow = {name: declared.queue_name} | queue_variants(name, declared.queue_name, self.queues)
        for variant, queue in queue_by_workflow.items():
            # Define the workflow if it is new, or if its name belongs to another function so far.
            if getattr(_task_by_workflow.get(variant), "func", None) is not declared.func:
                _define_workflow(variant, declared, queue)
        return name

    def _workflow_of(self, task: Any) -> Workflow[..., Any]:
        """Return the workflow of a task or of its copy, and define the workflow if necessary."""
        return find_workflow(self.define(_declared_task(task)))

    def _workflow_with_options(self, task: Any) -> Workflow[..., Any]:
        """Return a task's workflow with the options of ``using()``. `_enqueued_task` reads the labels back."""
        workflow = self._workflow_of(task)
        start_at = task.run_after
        if start_at is not None and timezone.is_naive(start_at):
            start_at = timezone.make_aware(start_at, timezone.get_default_timezone())
        is_declared_backend = self.alias == _task_by_workflow[workflow.name].backend
        workflow = workflow.with_options(
            start_at=start_at, labels=None if is_declared_backend else {_BACKEND_LABEL: self.alias}
        )
        if task.queue_name != workflow.queue:
            labels = {**workflow.run_options.labels, _QUEUE_LABEL: task.queue_name}
            workflow = workflow.with_options(queue=task.queue_name, labels=labels)
        if task.priority:
            labels = {**workflow.run_options.labels, _PRIORITY_LABEL: str(int(task.priority))}
            options = replace(workflow.run_options, head_start_ms=int(task.priority) * _HEAD_START_PER_PRIORITY_MS)
            workflow = workflow.with_options(options, labels=labels)
        return workflow

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: dict[str, Any]) -> Any:
        """Start the task's run. In ``atomic()``, it starts with the commit."""
        self.validate_task(task)
        workflow = self._workflow_with_options(task)
        args, kwargs = _as_json(args), _as_json(kwargs)
        run = osprotocol.blocking().start(workflow, args, kwargs)
        result = task_results.new_result(task, run.id, args, kwargs, timezone.now())
        # The run may not be visible before the commit. Keep the result with each open transaction, for `get_result`.
        # `open_blocks` returns the application's open ``atomic()`` blocks on a connection.
        for connection in filter(open_blocks, connections.all(initialized_only=True)):
            connection.on_commit(_UncommittedResult(result))
        signals_of(task).task_enqueued.send(type(self), task_result=result)
        return result

    def get_result(self, result_id: str) -> Any:
        """Return the result with exactly this id.

        Raises:
            TaskResultDoesNotExist: there is no such run, or it is not one of a task that this process has imported.
        """
        not_found_error = self._package.exceptions.TaskResultDoesNotExist
        try:
            run = osprotocol.blocking().get(str(result_id))
        except RunNotFoundError, AmbiguousRunIdError:
            # The task may have been enqueued in a transaction of this thread that has not committed yet.
            for connection in connections.all(initialized_only=True):
                for _, callback, _ in connection.run_on_commit:
                    if isinstance(callback, _UncommittedResult) and callback.result.id == result_id:
                        return replace(callback.result)
            raise not_found_error(result_id) from None
        snapshot = run.snapshot
        if snapshot.id != result_id:
            raise not_found_error(result_id)  # `get` also accepts a prefix of an id, but Django requires the exact id.
        if snapshot.workflow not in _task_by_workflow:
            raise not_found_error(f"{result_id} is a run of {snapshot.workflow!r}, which is not a task of this process")
        events = []
        # The stream would wait for further events, so stop at the last event that the snapshot includes.
        for event in run.events():
            events.append(event)
            if event.number >= snapshot.event:
                break
        # The first event has the run's input, or for a large input a reference to it.
        run_input = events[0].data["input"] if events[0].large is None else run.read_value(events[0].large)
        value = run.result() if snapshot.status is RunStatus.COMPLETED else None
        task = _enqueued_task(snapshot.workflow, snapshot.labels)
        return task_results.stored_result(task, snapshot, events, run_input, value)


def _as_json(value: Any) -> Any:
    """Return a value after the round trip through JSON that Django specifies: a key such as 1 becomes "1"."""
    return json.loads(json.dumps(tasks_api.normalize_json(value), allow_nan=False))


class _UncommittedResult:
    """An ``on_commit`` callback that does nothing but hold the result of a task enqueued in that transaction.

    Django drops the callback at the commit or at a rollback, so `Backend.get_result` finds the result for exactly as
    long as it is uncommitted.
    """

    def __init__(self, result: Any) -> None:
        self.result = result

    def __call__(self) -> None:
        pass


def _declared_task(task: Any) -> Any:
    """Return a task as its decorator made it, before any ``using()``."""
    module_member: Any = getattr(sys.modules.get(task.func.__module__), task.func.__name__, None)
    if package_of_task(module_member) and module_member.func is task.func:
        return module_member
    # The module does not have the task under its function's name, because the decorator is still running or the task
    # has another name. Use the first task that was defined for this function.
    return next((defined_task for defined_task in _task_by_workflow.values() if defined_task.func is task.func), task)


def _enqueued_task(workflow: str, labels: dict[str, str]) -> Any:
    """Return the task as it was enqueued: the declared task, with the queue, backend and priority in a run's labels."""
    declared = _task_by_workflow[workflow]
    backend = labels.get(_BACKEND_LABEL, declared.backend)
    queue = labels.get(_QUEUE_LABEL, find_workflow(workflow).queue)
    return replace(declared, queue_name=queue, backend=backend, priority=int(labels.get(_PRIORITY_LABEL, 0)))


def _define_workflow(name: str, declared: Any, queue: str) -> None:
    """Define and register the workflow `name`, whose only step calls the function of a declared task."""

    def execute(args: list[Any] = [], kwargs: dict[str, Any] = {}) -> Any:  # noqa: B006 - they are only read
        attempt = _TaskAttempt(args, kwargs)
        try:
            value = _as_json(attempt.function())
        except BaseException as error:
            attempt.fail(error)
            raise
        attempt.succeed(value)
        return value

    async def execute_async(args: list[Any] = [], kwargs: dict[str, Any] = {}) -> Any:  # noqa: B006
        attempt = await sync_to_async(_TaskAttempt)(args, kwargs)  # receivers of signals may use the ORM
        try:
            value = _as_json(await attempt.function())
        except (Exception, SystemExit) as error:
            await sync_to_async(attempt.fail)(error)
            raise
        await sync_to_async(attempt.succeed)(value)
        return value

    function: Any = execute_async if inspect.iscoroutinefunction(declared.func) else execute
    # Make the step appear under the name and docstring of the user's function.
    for attribute in ("__module__", "__name__", "__qualname__", "__doc__"):
        setattr(function, attribute, getattr(declared.func, attribute))
    # Step hooks should see the task's own parameters instead of `args` and `kwargs`. `_runtime/step_hooks.py` calls
    # `__osp_arguments__` to convert them. The None stands in for Django's context argument.
    called = partial(declared.func, None) if declared.takes_context else declared.func
    function.__osp_arguments__ = partial(named_arguments, called)
    # With `raises`, the run fails with the task's own exception instead of a `StepFailedError`.
    define_task(name=name, queue=queue, raises=(Exception,))(function)
    _task_by_workflow[name] = declared


class _TaskAttempt:
    """One attempt of a Django task, which keeps its `TaskResult` up to date and sends Django's signals.

    The step creates the object, which sends `task_started`. It then calls `function`, and finally `succeed` or `fail`,
    which send `task_finished`.

    Attributes:
        function: the task's function, with its arguments bound.
    """

    def __init__(self, args: list[Any], kwargs: dict[str, Any]) -> None:
        claim = cast(RunningStep, current_step()).run
        state, self._clock = claim.state, claim.owner.clock
        # `user` leaves out the labels that the engine keeps for itself.
        task = _enqueued_task(state.workflow, RunLabels(decode(state.labels)).user)
        self._sender = type(task.get_backend())
        # This is the first claim of the run, so there are no earlier attempts to read from the database.
        if state.epoch == 1:
            result = task_results.new_result(task, state.id, args, kwargs, to_datetime(state.created_at))
            task_results.mark_started(result, str(state.owner), to_datetime(state.started_at or state.created_at))
        else:
            result = task.get_backend().get_result(state.id)
        self._result = result
        context = [package_of_task(task).TaskContext(task_result=result)] if task.takes_context else []
        self.function = partial(task.func, *context, *args, **kwargs)
        signals_of(task).task_started.send(self._sender, task_result=result)

    def succeed(self, value: Any) -> None:
        task_results.mark_successful(self._result, value, to_datetime(self._clock.now()))
        self._finish()

    def fail(self, error: BaseException) -> None:
        task_results.mark_raised(self._result, error, to_datetime(self._clock.now()))
        self._finish()

    def _finish(self) -> None:
        # `send_robust` only logs a receiver's exception, which must not change the outcome of a task that has had its
        # effect.
        signals_of(self._result.task).task_finished.send_robust(self._sender, task_result=self._result)


def define_imported_tasks() -> None:
    """Define workflows for all tasks in the apps' `tasks.py`, including those declared for other backends.

    ``using(backend=...)`` can send any task to this backend, so a worker must know them all. Loading the backends also
    checks the setting ``TASKS``.
    """
    modules = [sys.modules.get(f"{app.name}.tasks") for app in apps.get_app_configs()]
    members = [member for module in modules if module is not None for member in vars(module).values()]
    for alias in tasks_api.backends:
        backend = tasks_api.backends[alias]
        if not isinstance(backend, Backend):
            continue
        for member in members:
            if package_of_task(member):
                backend.define(_declared_task(member))
