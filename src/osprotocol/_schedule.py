"""`Schedule`: the handle to a schedule, which starts runs at given times."""

from datetime import datetime, timedelta, tzinfo
from typing import Any

from osprotocol._foundation.ids import check_name
from osprotocol._lifecycle.ticks import rule_text
from osprotocol.engine import NewSchedule
from osprotocol.errors import InvalidOptionError
from osprotocol.execution import Execution
lazy from osprotocol._run import Run
lazy from osprotocol.engine import Engine, ScheduleAction
lazy from osprotocol.protocol.schedule import Overlap, ScheduleInfo


class Schedule:
    """The handle to a schedule. Created by `client.schedule`.

    Attributes:
        info: the schedule as this process last saw it.
    """

    def __init__(self, engine: Engine, info: ScheduleInfo) -> None:
        self._engine = engine
        self.info = info

    def __repr__(self) -> str:
        return f"<Schedule {self.name!r} {self.info.rule!r}>"

    @property
    def name(self) -> str:
        """The name of the schedule."""
        return self.info.name

    async def pause(self, *, by: str | None = None) -> None:
        """Pause the schedule. Runs that are due during the pause are skipped.

        Args:
            by: who pauses. Default: `Client.person`.
        """
        await self._change("pause", by)

    async def resume(self, *, by: str | None = None) -> None:
        """Resume the schedule. The next run starts when the rule is due again.

        Args:
            by: who resumes. Default: `Client.person`.
        """
        await self._change("resume", by)

    async def delete(self, *, by: str | None = None) -> None:
        """Delete the schedule. Its runs are kept.

        Args:
            by: who deletes. Default: `Client.person`.
        """
        await self._change("delete", by)

    async def _change(self, action: ScheduleAction, by: str | None) -> None:
        self.info = await self._engine.change_schedule(self.name, action, by)

    async def trigger(self, *, by: str | None = None) -> Execution[Any]:
        """Start one run as if the schedule were due now, even if it is paused, and return the handle to that run.

        The run has the schedule's input and options, and `ctx.scheduled_at` is the current time. If the rule is due in
        that very millisecond, or another run has it, the run gets the next free one. No later tick moves.

        Args:
            by: who starts the run. Default: `Client.person`.

        Raises:
            InvalidTransitionError: the schedule has ``overlap="skip"``, and its run `run_id` has not ended.
            ScheduleNotFoundError: the schedule was deleted.
            UnknownWorkflowError: this process, or else the server, has not imported the workflow.

        Survives a crash: the run, once this returns.
        """
        return await Execution._load(self._engine, await self._engine.trigger(self.name, by))

    async def backfill(self, start: datetime, end: datetime, *, by: str | None = None) -> list[str]:
        """Start all runs that were due from `start` to `end`, and return their ids.

        Runs that already started do not start again, even if they were deleted; those are not in the result. Future
        times are left to the schedule. Unless the schedule allows overlap, the runs execute one after another.

        The runs do not wait for other runs of the schedule. If they have a `Limit`, that alone decides how many execute
        at once.

        Args:
            start: the start of the period. Needs a time zone.
            end: the end of the period. Needs a time zone.
            by: who starts the runs. Default: `Client.person`.

        Raises:
            LimitExceededError: the period has more runs than the limit `BACKFILLED_RUNS`.
            ScheduleNotFoundError: the schedule was deleted.
        """
        for name, moment in (("start", start), ("end", end)):
            if moment.tzinfo is None:
                raise InvalidOptionError(name, "a datetime needs a time zone; add tzinfo, for example datetime.UTC")
        return await self._engine.backfill(self.name, start, end, by)


def new_schedule(
    name: str, rule: str | timedelta, run: Run[object], zone: str | tzinfo, overlap: Overlap
) -> NewSchedule:
    """Validate the arguments of `Client.schedule` as far as this process can, and return them for the engine."""
    rule = rule_text(rule)
    if overlap not in ("skip", "allow", "cancel"):
        raise InvalidOptionError("overlap", f"must be 'skip', 'allow' or 'cancel', not {overlap!r}")
    options = run.workflow._keyed(run.options, run._data)
    return NewSchedule(
        check_name(name, "schedule name"), rule, str(zone), overlap, run.workflow.name, run._data, options
    )
