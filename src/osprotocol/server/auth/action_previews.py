"""`ActionPreviews`: what the engine would answer to one principal's actions. Nothing is changed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Generic, NamedTuple, TypeVar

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

K = TypeVar("K")


class Verdict(NamedTuple, Generic[K]):
    """What the engine would answer to some commands for one run.

    Attributes:
        obstacles: why it would reject some of them, each as a clause after "because".
        unchecked: those whose answer would take too much reading.
    """

    obstacles: dict[K, str]
    unchecked: list[K]


class ActionPreviews:
    """Asks the engine's rules on a snapshot. The caller passes the full ids of runs that the principal may see."""

    def __init__(self, engine: EmbeddedEngine, principal: Principal) -> None:
        self._engine = engine
        self._principal = principal

    async def verdicts(
        self,
        commands_by_run: Mapping[str, Mapping[K, ControlCommand | Fork]],
        budget: ReadBudget,
        known: RunState | None = None,
    ) -> dict[str, Verdict[K]]:
        """Return the verdict on the commands of each run. Each run has the whole budget.

        `known` is the state of one of them, which saves reading it again. Its commands must not need its journal.
        """
        with acting_as(self._principal):
            actor = acting.get()
        now, run_ids = self._engine.clock.now(), list(commands_by_run)

        def read(reader: Reader) -> list[Verdict[K]]:
            def of_run(run_id: str) -> Verdict[K]:
                preview, commands = PreviewTransaction(reader, now, budget), commands_by_run[run_id]
                run = preview.use_state(known) if known is not None and known.id == run_id else preview.find(run_id)
                if run is None:
                    return Verdict(dict.fromkeys(commands, "it was deleted"), [])
                return self._verdict(preview, run, commands, actor)

            return reader.read_all(of_run, run_ids)

        return dict(zip(run_ids, await self._engine.readers.read(read), strict=True)) if run_ids else {}

    def _verdict(
        self,
        preview: PreviewTransaction,
        run: RunState,
        commands: Mapping[K, ControlCommand | Fork],
        actor: Acting | None,
    ) -> Verdict[K]:
        verdict: Verdict[K] = Verdict({}, [])
        for name, command in commands.items():
            try:
                if (error := rejection_of(preview, run, command, actor)) is not None:
                    verdict.obstacles[name] = self._reason(preview, run.id, error)
            except OverBudgetError:
                verdict.unchecked.append(name)
        return verdict

    def _reason(self, preview: PreviewTransaction, run_id: str, error: OSProtocolError) -> str:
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
        """Return the sagas that a run's retry repeats; see `read_repeated_sagas`."""
        now = self._engine.clock.now()
        return await self._engine.readers.read(lambda reader: read_repeated_sagas(reader, now, run_id, retry_id))
