"""`CurrentStep`: the interface through which a step's code reads its own details and reports to its run.

The runtime has one implementation for steps in the worker and one for steps with ``process=True``.
"""

import threading
from abc import ABC, abstractmethod
from typing import Any
lazy from decimal import Decimal

from osprotocol._definition import transactions
from osprotocol._lifecycle.labels import RunLabels
from osprotocol.errors import InvalidOptionError
lazy from osprotocol._lifecycle.state import Starters
lazy from osprotocol.protocol.limit import Limit


class CurrentStep(ABC):
    """The step that is running. Returned by `current_step`.

    Attributes:
        attempt: the number of the current attempt of the step, from 1.
        name: the name of the step, or of the task.
    """

    attempt: int
    name: str

    @property
    @abstractmethod
    def run_id(self) -> str:
        """The id of the step's run. `retry()` and `fork()` start a run with a new one."""

    @property
    def labels(self) -> dict[str, str]:
        """A copy of the labels of the step's run."""
        return RunLabels.parse(self._labels).user

    @property
    @abstractmethod
    def arguments(self) -> dict[str, Any]:
        """The arguments of the call by the names of their parameters, including defaults."""

    @abstractmethod
    def _note_wait(self, run_id: str, is_waiting: bool) -> None:
        """Note that the step's code begins or ends a wait for another run."""

    @property
    def _watches_direct_calls(self) -> bool:
        """Whether the step wants `_note_direct_call` to be called, because it may still warn of such a call."""
        return False

    def _note_limited_call(self, name: str, limit: Limit) -> None:  # noqa: B027 - only the worker's own steps note it
        """Note that the step's code calls a step or task as a plain function, so that its limit does not apply."""

    def _note_direct_call(self, name: str, lost: list[str]) -> None:  # noqa: B027 - only the worker's own steps note it
        """Note that the step's code calls a step, task or workflow as a plain function, without the options `lost`."""

    @property
    @abstractmethod
    def _starters(self) -> Starters:
        """Who started the run."""

    @property
    @abstractmethod
    def _labels(self) -> str:
        """The run's labels as they are stored."""

    @property
    @abstractmethod
    def idempotency_key(self) -> str:
        """An idempotency key for external services: the same for every attempt of the step, even after `retry()`."""

    @property
    @abstractmethod
    def cancelled(self) -> threading.Event:
        """Set when the run is cancelled or the step times out. You can use it in threads.

        A step that finds it set should raise. Whatever it returns then is discarded, and a retry executes it again.
        """

    @property
    def transaction(self) -> Any:
        """In a step with ``transaction=``: its SQLAlchemy session or Django connection. Do not commit it.

        Use ``session.flush()`` to get IDs, and ``begin_nested()`` or Django's ``atomic()`` for savepoints.

        Raises:
            InvalidOptionError: the step has no transaction.
        """
        transaction = transactions.current.get()
        if transaction is None:
            raise InvalidOptionError(transactions.OPTION, "is not set for this step; write @step(transaction=...)")
        return transaction

    @abstractmethod
    def callback_url(self, name: str) -> str:
        """Return a callback URL for a service that answers later. What it posts there becomes a message to the run.

        The workflow receives the JSON or form data with ``ctx.wait_for_message(name, Type)``. Duplicate deliveries
        count only once. Keep the URL secret: anyone who knows it can send the message.

        A duplicate has the same ``webhook-id``, ``svix-id``, ``Idempotency-Key``, or delivery ID of GitHub, Twilio,
        Stripe or Slack. Without any of these, it has the same body. A file in a form arrives as a dict with ``name``,
        ``type`` and ``base64``. Append ``&envelope=true`` to the URL to receive a dict with ``event``, ``id`` and
        ``body``. The server itself answers the handshakes of GitHub, Stripe, Slack, Bitbucket, Microsoft Graph and
        Azure Event Grid.

        Args:
            name: the name of the message.

        Raises:
            NotSupportedError: ``osp serve`` has never been started for this database.
        """

    @abstractmethod
    def report_progress(self, current: int, total: int = 0, message: str | None = None) -> None:
        """Report the progress of the step. Outside `ctx.map`, a run that reports no progress shows this one.

        Args:
            current: how many items are done.
            total: how many items there are. Default: 0, which means unknown.
            message: a text for people, shown with the progress.
        """

    @property
    @abstractmethod
    def checkpoint(self) -> Any:
        """The last value that this call of the step has given to `save_checkpoint`, in any attempt; None at first.

        It belongs to the step's idempotency key and arguments. In doubt it is None, so the step starts over: after a
        fork, a saga's rollback or a restore, or if the same code has run another step since, as in a `finally` block.

        Raises:
            WorkflowDefinitionError: as for `save_checkpoint`.
        """

    @abstractmethod
    def save_checkpoint(self, value: Any) -> None:
        """Save how far the step has got, so that its next attempt continues from there. Call it after the work.

        It returns at once, so you can call it for each item. The value must stand for all earlier items too: with a
        thread pool, save in the loop over ``pool.map(...)``. The next attempt may run on another machine, and with
        newer code: do not point into a local file, or behind rows that are not committed.

        `osp show` and the console show the value, with secrets redacted, until the step completes.

        Example:
            ```python
            @task(retry=3, idle_timeout=60)
            def import_pages(count: int) -> None:
                step = current_step()
                for page in range(step.checkpoint or 0, count):
                    print(f"page {page}")  # page 0, then page 1
                    step.save_checkpoint(page + 1)

            osprotocol.run(import_pages, 2)
            ```

        Survives a crash: the last value that was stored, which happens twice a second and when the attempt ends.

        Args:
            value: JSON data, which is copied. A tuple becomes a list.

        Raises:
            InvalidValueError: `value` is not JSON data.
            LimitExceededError: `value` is larger than the limit `CHECKPOINT_BYTES`.
            WorkflowDefinitionError: the step has `transaction=` or `at_most_once`; this is inside Django's
                ``atomic()``; or this is the code of another step or task, which the step calls as a plain function.
            asyncio.CancelledError: a timeout, a cancel or a deploy has stopped the attempt. This ends its thread too.
        """

    @abstractmethod
    def spend(self, *, usd: float | Decimal = 0, tokens: int = 0) -> None:
        """Record what the step has spent, for example after each call of a language model. Amounts add up.

        Failed attempts of the step count too. When the `Budget` of the run is spent, the run asks a person before its
        next step.

        Args:
            usd: US dollars to add. Default: 0.
            tokens: language model tokens to add. Default: 0.

        Survives a crash: the amounts, once this attempt of the step has ended.

        Raises:
            InvalidOptionError: an amount is negative or not a number.
        """

    @abstractmethod
    def log(self, message: str, /, **fields: Any) -> None:
        """Add a line to the run's log, marked with the step's name.

        Args:
            message: the text of the line.
            **fields: named values to store with the line.
        """

    @abstractmethod
    def send(self, data: Any) -> None:
        """Stream data to everyone who is watching the run, for example the next tokens from a language model.

        `Execution.parts` receives it while the step runs. It is not part of the journal: the step's result replaces it.
        You can call this in threads.

        Args:
            data: any JSON value, or a value that pydantic can convert to JSON.

        Raises:
            InvalidValueError: `data` cannot be converted to JSON.
            LimitExceededError: `data` is larger than the limit `PAYLOAD_BYTES`.
        """
