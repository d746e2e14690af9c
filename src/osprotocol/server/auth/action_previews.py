"""Checks whether the engine would accept a user's actions on runs, without changing anything.

The console offers a button such as Retry only if the action would succeed, and otherwise says why not.
`_engine/runs/previews.py` runs the engine's real rules on a snapshot. This module runs them as the *principal* (the
authenticated caller), and removes secrets and hidden runs from the reasons. A `ReadBudget` bounds the reads, so that a
page stays fast for a run with a long journal.
"""

from collections.abc import Mapping
from typing import NamedTuple

from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs.previews import Fork, read_repeated_sagas, rejection_of
from osprotocol._lifecycle.commands import ControlCommand
from osprotocol._lifecycle.state import RunState
from osprotocol._store.preview import OverBudgetError, PreviewTransaction, ReadBudget
from osprotocol._store.reader import Reader
from osprotocol._text.retries import RepeatedSagas
from osprotocol._values.redaction import redact_text
from osprotocol.engine import Acting, acting
from osprotocol.errors import InvalidOptionError, InvalidTransitionError, OSProtocolError
from osprotocol.errors._wording import without_run_prefix
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Principal, sees_redacted


class PreviewOutcome[K](NamedTuple):
    """The outcome of previewing some commands for one run. A command that is in neither field would be accepted.

    Attributes:
        obstacles: the reason for each command that would be rejected, as a clause that follows "because".
        unchecked: the commands that could not be checked within the read budget.
    """

    obstacles: dict[K, str]
    unchecked: list[K]


class ActionPreviews:
    """Previews commands for one principal.

    It uses the unscoped engine and does not check access, so pass only the full ids of runs that the principal may see.
    """

    def __init__(self, engine: EmbeddedEngine, principal: Principal) -> None:
        self._engine = engine
        self._principal = principal

    async def verdicts[K](
        self,
        commands_by_run: Mapping[str, Mapping[K, ControlCommand | Fork]],
        budget: ReadBudget,
        loaded_state: RunState | None = None,
    ) -> dict[str, PreviewOutcome[K]]:
        """Preview the commands of several runs on one snapshot, and return the outcomes by run id.

        Args:
            commands_by_run: for each run id, the commands by keys of the caller's choice.
            budget: the limit on reads, which each run gets in full.
            loaded_state: the state of one of the runs, which saves reading it again. It may be older than the snapshot,
                so pass it only if that run's commands do not read its journal.
        """
        # Enter the block only to get the `Acting` record that a real command would run with.
        with acting_as(self._principal):
            actor = acting.get()
        now = self._engine.clock.now()
        run_ids = list(commands_by_run)
        if not run_ids:
            return {}

        def read(reader: Reader) -> list[PreviewOutcome[K]]:
            def preview_run(run_id: str) -> PreviewOutcome[K]:
                preview = PreviewTransaction(reader, now, budget)
                commands = commands_by_run[run_id]
                run: RunState | None
                if loaded_state is not None and loaded_state.id == run_id:
                    run = preview.use_state(loaded_state)
                else:
                    run = preview.find(run_id)
                if run is None:
                    return PreviewOutcome(obstacles=dict.fromkeys(commands, "it was deleted"), unchecked=[])
                return self._preview_commands(preview, run, commands, actor)

            # The queries of all runs share round trips to the database. For that, `read_all` may interrupt and restart
            # `preview_run`, which must therefore change nothing before its last query.
            return reader.read_all(preview_run, run_ids)

        outcomes = await self._engine.readers.read(read)
        return dict(zip(run_ids, outcomes, strict=True))

    def _preview_commands[K](
        self,
        preview: PreviewTransaction,
        run: RunState,
        commands: Mapping[K, ControlCommand | Fork],
        actor: Acting | None,
    ) -> PreviewOutcome[K]:
        outcome: PreviewOutcome[K] = PreviewOutcome(obstacles={}, unchecked=[])
        for name, command in commands.items():
            try:
                if (error := rejection_of(preview, run, command, actor)) is not None:
                    outcome.obstacles[name] = self._rejection_reason(preview, run.id, error)
            except OverBudgetError:
                outcome.unchecked.append(name)
        return outcome

    def _rejection_reason(self, preview: PreviewTransaction, run_id: str, error: OSProtocolError) -> str:
        """Return an error as a clause after "because", redacted, and without the ids of hidden runs."""
        match error:
            case InvalidTransitionError() if error.run_id == run_id:
                reason = error.advice or f"it is {error.status}"
            case InvalidOptionError():
                reason = error.problem
            case _:
                reason = without_run_prefix(str(error), run_id)
        if any(run.id in reason and not self._principal.sees(run.workflow) for run in preview.runs_read):
            return "a related run of another workflow prevents it"
        return redact_text(reason, fully=sees_redacted(self._principal))

    async def repeated_sagas(self, run_id: str, retry_id: str | None = None) -> RepeatedSagas | None:
        """Return the rolled-back sagas that a retry of a run executes again; see `read_repeated_sagas`.

        Returns None if the run is deleted, or its records are damaged or too many to read.
        """
        now = self._engine.clock.now()
        return await self._engine.readers.read(lambda reader: read_repeated_sagas(reader, now, run_id, retry_id))
