"""The public `verify` and `Verifier`, which check that a workflow survives replays, parking and crashes.

This module validates the settings and reports the outcome. `verification.py` does the work: it executes the workflow
many times, and compares each execution with an uninterrupted one.
"""

import tempfile
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from osprotocol.errors import InvalidOptionError
from osprotocol.testing._settings import VerifierSettings
from osprotocol.testing.people import People
from osprotocol.testing.script import Message
from osprotocol.workflow import Workflow
lazy from osprotocol.testing.verification import Verification


class Verifier:
    """`verify` with scripted people, messages, stand-ins for steps, and checks of side effects.

    Args:
        people: scripted people who answer requests. Their scripts restart for each run.
        messages: the messages that each run receives.
        stand_ins: maps steps to functions that are called instead. A step keeps its options and its result type.
        max_crashes: the maximum number of crashes, spread evenly over the commits. Default: one at each commit.
            Crashes after checkpoints have the same maximum, and are counted separately.
        reset: called before each run, to undo the side effects of the previous one. May be async.
        probe: returns the side effects of a run, such as the rows of a table, in any order. The verifier uses it to
            report steps that are not idempotent. May be async, and requires `reset`.

    Raises:
        InvalidOptionError: a setting is not valid.
    """

    def __init__(
        self,
        *,
        people: People | None = None,
        messages: Sequence[Message] = (),
        stand_ins: Mapping[Callable[..., Any], Callable[..., Any]] | None = None,
        max_crashes: int | None = None,
        reset: Callable[[], object] | None = None,
        probe: Callable[[], object] | None = None,
    ) -> None:
        _check_scripts(people, messages)
        _check_functions(stand_ins or {}, reset, probe)
        if max_crashes is not None and (type(max_crashes) is not int or max_crashes < 0):
            raise InvalidOptionError("Verifier.max_crashes", f"must be a whole number from 0, not {max_crashes!r}")
        self._settings = VerifierSettings(
            people or People(), tuple(messages), dict(stand_ins or {}), max_crashes, reset, probe
        )

    async def verify[**P, R](self, workflow: Workflow[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
        """Like `testing.verify`, with these settings.

        A step's result may vary, and parallel steps may finish in any order. The undos of a saga count as steps.
        Without a `probe`, it misses side effects over a connection that was already open. It can also miss a global
        variable that only one step function uses.
        """
        # pytest omits frames with this variable from its tracebacks.
        __tracebackhide__ = True
        if not isinstance(workflow, Workflow):
            raise InvalidOptionError("verify", f"needs a function with @workflow, not {workflow!r:.60}")
        # This validates the arguments and starts nothing. Each execution starts a copy of this run.
        run = workflow.make_run(workflow, args, kwargs)
        with tempfile.TemporaryDirectory(prefix="osprotocol-test-") as folder:
            first_trial = await Verification(self._settings, run, Path(folder)).check()
        # Each execution used copies of the people. Show the test what they saw and answered in the first, uninterrupted
        # one.
        for person_copy in first_trial.script.persons:
            self._settings.people[person_copy.name].shown += person_copy.shown
            self._settings.people[person_copy.name].given += person_copy.given
        if first_trial.error is not None:
            raise first_trial.error
        result: R = first_trial.result
        return result


async def verify[**P, R](workflow: Workflow[P, R], /, *args: P.args, **kwargs: P.kwargs) -> R:
    """Check that a workflow survives replays and crashes, and return its result.

    Runs the workflow in virtual time: first uninterrupted, then parked at every wait, and then with a crash at each
    commit in turn, and after the first, a middle and the last checkpoint of each step. Its steps really execute, many
    times. For people, messages, stand-ins and checks of side effects, use `Verifier`.

    Raises:
        AssertionError: the result or the steps called differ, workflow code breaks a rule, or the run waits for an
            answer that no script provides. The message names the line.
        RunFailedError: the run fails, in the same way every time.
        RunCancelledError: the run is cancelled, in the same way every time.
    """
    __tracebackhide__ = True
    return await Verifier().verify(workflow, *args, **kwargs)


def _check_scripts(people: object, messages: object) -> None:
    if not isinstance(people, People | None):
        raise InvalidOptionError("Verifier.people", f"must be testing.People(...), not {people!r:.60}")
    if not isinstance(messages, Sequence) or not all(isinstance(message, Message) for message in messages):
        raise InvalidOptionError("Verifier.messages", f"must be a list of testing.Message(...), not {messages!r:.60}")


def _check_functions(stand_ins: object, reset: object, probe: object) -> None:
    if not isinstance(stand_ins, Mapping):
        raise InvalidOptionError(
            "Verifier.stand_ins", f"must be a dict such as {{step: function}}, not {stand_ins!r:.60}"
        )
    for step_or_stand_in in (*stand_ins, *stand_ins.values()):
        if not callable(step_or_stand_in) or isinstance(step_or_stand_in, Workflow):
            raise InvalidOptionError(
                "Verifier.stand_ins", f"must map steps to functions; {step_or_stand_in!r:.60} is neither"
            )
    for name, function in (("reset", reset), ("probe", probe)):
        if function is not None and not callable(function):
            raise InvalidOptionError(f"Verifier.{name}", f"must be a function without arguments, not {function!r:.60}")
    if probe is not None and reset is None:
        raise InvalidOptionError(
            "Verifier.probe", "needs reset=, so that each run begins without the effects of the others"
        )
