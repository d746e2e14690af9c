"""The blocking counterparts of `Client` and `Run`.

`BlockingClient` inherits most of its methods from `ClientMirror`, which forwards them to an async client (see
`mirror.py`). Only the methods that create runs are written out here, because they must read their arguments in the
caller's thread and follow the caller's transaction. They do so inside `no_fork`, since the first use of a workflow
imports modules and builds types.
"""

from collections.abc import Iterable
from datetime import timedelta, tzinfo
from typing import Any, Generic

from osprotocol._blocking import starts
from osprotocol._blocking.forks import no_fork
from osprotocol._blocking.handles import BlockingExecution, BlockingSchedule
from osprotocol._blocking.mirrors import ClientMirror
from osprotocol._blocking.routes import Route, current_route
from osprotocol._client.many import in_caller_order
from osprotocol._client.start_labels import with_caller_labels
from osprotocol._foundation.variance import R_co
from osprotocol._run import Run, check_workflow
from osprotocol.client import Client, create_runs
from osprotocol.context import OneArgument
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.schedule import Overlap
from osprotocol.workflow import Workflow


class BlockingClient(ClientMirror):
    """The client for code without an event loop, from `blocking`. It has the members of `Client`, without ``await``."""

    _is_detached = False

    @property
    def _route(self) -> Route:
        """The route for a call that is made now. It is chosen anew each time, since clients may connect and close."""
        return current_route(is_detached=self._is_detached)

    async def _source(self, client: Client) -> Client:
        return client

    # These methods read their arguments in the caller's thread. An argument may be lazy, like a queryset, or belong to
    # the caller's web request.

    def create_run[**P, R](self, workflow: Workflow[P, R], /, *args: P.args, **kwargs: P.kwargs) -> BlockingRun[R]:
        """Create a run without starting it. Start it with ``run.start()``, or pass it to `schedule`."""
        check_workflow(workflow)
        with no_fork():
            return BlockingRun(self, workflow.create_run(*args, **kwargs))

    def start[**P, R](self, workflow: Workflow[P, R], /, *args: P.args, **kwargs: P.kwargs) -> BlockingExecution[R]:
        """Start a run with these arguments, and return its handle.

        Survives a crash: the run, once this returns. In a Django ``atomic()`` block: once the block has ended.
        """
        with no_fork():
            run = Run(workflow, args, kwargs)
        return BlockingRun(self, run).start()

    def start_many[T](self, workflow: OneArgument[T, Any], inputs: Iterable[T]) -> list[str]:
        """Start one run for each input and return the run ids in order. See `Client.start_many`."""
        with no_fork():
            runs = create_runs(workflow, inputs)
        if not runs:
            return []
        handles = self._store(runs, is_many=True)
        return in_caller_order(runs, [handle.id for handle in handles])

    def _store(self, runs: list[Run[Any]], *, is_many: bool) -> starts.Handles:
        """Store runs of one workflow, and return their handles. `is_many` says that they come from `start_many`."""
        options = with_caller_labels(runs[0].workflow, runs[0].options)
        # `starts.store` is a hook that the Django app replaces to follow ``atomic()``. A detached client bypasses it.
        store = starts.StartBatch.store if self._is_detached else starts.store
        return store(starts.StartBatch(self._route.for_start(), runs, options, is_many))

    def schedule(
        self,
        name: str,
        rule: str | timedelta,
        run: Run[Any] | BlockingRun[Any],
        *,
        zone: str | tzinfo = "UTC",
        overlap: Overlap = "skip",
        by: str | None = None,
    ) -> BlockingSchedule:
        """Create a schedule, or replace the schedule of that name. See `Client.schedule`."""
        created = run._run if isinstance(run, BlockingRun) else run
        return super().schedule(name, rule, created, zone=zone, overlap=overlap, by=by)

    def __repr__(self) -> str:
        return "<blocking client>"


class DetachedClient(BlockingClient):
    """The client of ``blocking(detached=True)``, which uses its own connection and ignores the caller's transaction."""

    _is_detached = True


class BlockingRun(Generic[R_co]):
    """A configured run that is not started, like `Run`. Nothing is stored before `start()`."""

    def __init__(self, client: BlockingClient, run: Run[R_co]) -> None:
        self.workflow, self.options = run.workflow, run.options
        self._client = client
        self._run = run
        self._execution: BlockingExecution[R_co] | None = None

    @property
    def id(self) -> str | None:
        """The run's id; None before the start."""
        return None if self._execution is None else self._execution.id

    @property
    def status(self) -> RunStatus:
        """The run's status; `pending` before the start."""
        return RunStatus.PENDING if self._execution is None else self._execution.status

    def start(self) -> BlockingExecution[R_co]:
        """Start the run and return its handle. A second call returns the same handle."""
        if self._execution is None:
            [self._execution] = self._client._store([self._run], is_many=False)
        return self._execution

    def __repr__(self) -> str:
        return f"<blocking run of {self.workflow.name}: {self.id or 'not started'}>"
