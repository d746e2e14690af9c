"""The algorithm of `verify`: executes a run many times, and finds the differences that parking or a crash causes.

`Verification.check` lists the stages. The terms are:

- A *trial* is one execution (`trials.py`), and its `Plan` says how it is disturbed. A *straight* run is not disturbed.
- *Leaves* are the parts of a value as strings by path (`leaves.py`). A *sample* holds all leaves of one trial.
- A *difference* is a leaf whose text occurs in no straight run. A *finding* is the message on a step that causes one.
- A `Spot` identifies a step call across trials, and a *cut* is a checkpoint after which a trial crashes.
- The *probe* is the user's function that returns a run's side effects, and `reset` undoes them.

Some leaves vary by themselves: a step may return a new id each time, and threads finish in any order. So a difference
counts only if the trial shows the same value every time that it is repeated, and no straight run ever does.
"""

import inspect
import shutil
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple

from osprotocol._foundation.clock import monotonic_s
from osprotocol._run import Run
from osprotocol.errors import InvalidOptionError
from osprotocol.testing._checkpoints import CheckpointCut
from osprotocol.testing._settings import VerifierSettings
from osprotocol.testing._spots import Spot
from osprotocol.testing.leaves import Leaves, _outline_of, leaves_of, shown
from osprotocol.testing.places import count_as_users
from osprotocol.testing.replays import check_replays
from osprotocol.testing.sensors import sensing
from osprotocol.testing.trials import Plan, Trial
from osprotocol.testing.variables import Variable, Variables, restore
from osprotocol.testing.watching import Notes, defined_at, key_of

_CONFIRMATION_ROUNDS = 12
"""How often a difference must recur. A step that flips a coin passes for a difference once in 4 ** 13 trials.

That is because the trial and its 12 repetitions must all show one side, and as many straight runs the other.
"""
_ROUNDS_AFTER_FINDING = 3
"""The smaller number of repetitions that is used after the first finding, when the test fails anyway."""
_NO_SPOT = Spot("", "")
"""The spot of the leaves that belong to no step."""
_USE_KEY = "Pass current_step().idempotency_key to what it changes, or use @step(at_most_once=True)."
_USE_KEY_OF_ITEM = (
    "A crash repeats the items since the last stored checkpoint. Make each item idempotent: use an upsert, "
    "or pass current_step().idempotency_key together with the item's id."
)
_OFF_BY_ONE = "Check whether the saved value, or the code that continues from it, is off by one."
_SAVE_AFTER_WORK = "Save a checkpoint after the work that it stands for, once that is committed or flushed."
_KEEP_IN_CHECKPOINT = "A crash loses local variables: keep a running total or a list of results in the checkpoint."


class _LeafKey(NamedTuple):
    """Identifies one leaf of what a trial shows.

    Attributes:
        source: the source of the leaf: ``call`` for a step's name and arguments, ``outcome`` for what a step returned
            or raised, ``result`` for the run's outcome, ``probe`` for what the user's probe returned, or ``list`` for
            an item that steps appended to a global list.
        spot: the step call, or `_NO_SPOT`.
        path: the path of the leaf within its value. For ``list``, a description of the item.
    """

    source: str
    spot: Spot
    path: str

    @property
    def is_from_workflow(self) -> bool:
        """Whether the workflow's own code produces this leaf."""
        return self.source in ("call", "result")

    @property
    def is_visible(self) -> bool:
        """Whether a difference in this leaf shows outside the run. A step's outcome alone does not."""
        return self.is_from_workflow or self.source == "probe"


class _Sample(NamedTuple):
    """A finished trial, and in `text_by_key` the text of every leaf that it showed."""

    trial: Trial
    text_by_key: dict[_LeafKey, str]

    @property
    def repeated_steps(self) -> list[str]:
        """The names of the steps that ran again after the crash."""
        return list(dict.fromkeys(call.name for call in self.trial.notes.repeated.values()))

    def show(self, key: _LeafKey) -> str:
        """Return the value of a leaf as a message shows it, even if this trial lacks the leaf."""
        leaves = {key.path: self.text_by_key[key]} if key in self.text_by_key else {}
        return shown(leaves, key.path)


class Verification:
    """All trials of one run. `Verifier.verify` creates it and awaits `check`.

    Args:
        settings: the settings of the `Verifier`.
        run: the workflow and arguments that each trial starts.
        folder: a temporary directory for the trials' databases.

    Attributes:
        _next_trial_number: the number of the next trial.
        _shared_variables: the global variables through which one step passes state to another, with their initial
            contents. They are reset before each trial, and at a crash that loses variables.
        _observed_lists: the other global lists that steps change, such as a test's record of sent mails. They show the
            effect of losing `_shared_variables`, and are observed only if there are such variables.
        _straight_samples: the samples of all straight runs so far.
        _finding_by_unsafe_step: the finding for each step that is not safe to repeat, by step name.
        _bad_checkpoints: the finding for each step call that does not continue correctly from a checkpoint.
        _outline_after_reset: the outline of what the probe returned after the last reset; None before the first.
        _step_timeout_s: how long the steps that are running at a crash have to finish.
    """

    def __init__(self, settings: VerifierSettings, run: Run[Any], folder: Path) -> None:
        self._settings = settings
        self._stand_ins = {key_of(step): function for step, function in settings.stand_ins.items()}
        self._run = run
        self._folder = folder
        self._next_trial_number = 0
        self._variables = Variables()
        self._shared_variables: dict[Variable, list[Any]] = {}
        self._observed_lists: list[Variable] = []
        self._straight_samples: list[_Sample] = []
        self._finding_by_unsafe_step: dict[str, str] = {}
        self._bad_checkpoints: dict[Spot, str] = {}
        self._outline_after_reset: Leaves | None = None
        self._step_timeout_s = 1.0

    async def check(self) -> Trial:
        """Run all trials, and return the first straight run.

        The stages are two straight runs, a run that is parked at every wait, a crash at each commit, and a crash after
        selected checkpoints. Unsafe steps and bad checkpoints are collected and reported together. Any other problem
        raises at once.

        Raises:
            AssertionError: a trial differs, or workflow code breaks a rule.
        """
        # pytest omits frames with this variable from its tracebacks.
        __tracebackhide__ = True
        first = await self._run_first_trial()
        try:
            await self._run_second_trial()
            await self._compare(Plan(is_parked=True))
            for point in _pick_evenly(first.points, self._settings.max_crashes):
                await self._compare(Plan(crash_at=point, loses_variables=bool(self._shared_variables)))
            # `cuts` selects the first, a middle and the last checkpoint of each step.
            for cut in _pick_evenly(first.notes.saves.cuts(), self._settings.max_crashes):
                if cut.spot not in self._bad_checkpoints:
                    await self._check_cut(cut)
        finally:
            restore(self._shared_variables)
        # Each piece of advice appears once. A step that saves checkpoints gets the advice on its items.
        advice = dict.fromkeys(
            _USE_KEY_OF_ITEM if first.notes.saves.has_saves_of(name) else _USE_KEY
            for name in self._finding_by_unsafe_step
        )
        if findings := [*self._finding_by_unsafe_step.values(), *advice, *self._bad_checkpoints.values()]:
            raise AssertionError("\n".join(findings))
        return first

    # ------------------------------------------------------------------- trials

    async def _run_first_trial(self) -> Trial:
        """Run and return the first straight trial, which also finds the global variables and the crash points.

        Raises:
            AssertionError: workflow code does something forbidden (`sensors.py`), the run is stuck, or a replay of its
                journals differs (`replays.py`).
        """
        __tracebackhide__ = True
        settings, variables = self._settings, self._variables
        # Treat the workflow's package as the user's code, even if it is installed like a library.
        count_as_users(inspect.unwrap(self._run.workflow.function))
        trial = await self._prepare(Plan(), variables)
        for function in filter(None, (settings.reset, settings.probe)):
            variables.add_outside(function)
        began_s = monotonic_s()
        try:
            with sensing() as violations:
                await trial.run(self._run, settings.people, settings.messages)
            # Allow a step at a crash twice as long as this whole run has taken.
            self._step_timeout_s += 2 * (monotonic_s() - began_s)
            self._select_variables()
            # The lists were found only during this trial, so their earlier lengths come from their first contents.
            lengths = {variable: len(variable.first) for variable in self._observed_lists}
            self._straight_samples.append(await self._collect_sample(trial, lengths))
            problem: str | None
            if violations:
                problem = violations[0]
            else:
                problem = trial.stuck or await check_replays(trial, variables, self._probe)
        finally:
            await trial.close()
        if problem is not None:
            raise AssertionError(problem)
        return trial

    def _select_variables(self) -> None:
        """Choose `_shared_variables` and `_observed_lists` from the variables that the first trial has found."""
        self._shared_variables = {variable: variable.first for variable in self._variables.from_step_to_step()}
        if not self._shared_variables:
            return
        for variable in self._variables:
            is_changed_list = variable.writers and isinstance(variable.holder, list)
            if is_changed_list and variable not in self._shared_variables:
                self._observed_lists.append(variable)

    @property
    def _first_sample(self) -> _Sample:
        """The sample of the first straight run."""
        return self._straight_samples[0]

    async def _run_second_trial(self) -> None:
        """Run a second straight trial, which reveals the leaves that vary by themselves.

        If the first run completed and this one does not, it is tried again, because a step may be flaky.

        Raises:
            AssertionError: the run never completes again, which suggests that its steps left effects behind.
        """
        __tracebackhide__ = True
        first = self._first_sample.trial
        later = first
        for _ in range(_CONFIRMATION_ROUNDS):
            later = (await self._run_straight_trial()).trial
            if first.error is not None or (later.error is None and later.stuck is None):
                return
        raise AssertionError(
            f"{defined_at(self._run.workflow.function)}: the run completes only the first time, then: "
            f"{later.error or later.stuck}. Undo the effects of its steps with testing.Verifier(reset=...)."
        )

    async def _prepare(self, plan: Plan, variables: Variables | None = None) -> Trial:
        """Reset the global variables and the user's side effects, and return a new trial that has not run yet.

        `variables` is passed only for the first trial, which fills it.
        """
        restore(self._shared_variables)
        if self._settings.reset is not None:
            await _call_sync_or_async(self._settings.reset)
            # Compare only types and sizes, because single values such as ids may differ after each reset.
            outline = _outline_of(await self._probe())
            if self._outline_after_reset is not None and outline != self._outline_after_reset:
                raise InvalidOptionError("Verifier.reset", "does not undo all that the probe sees")
            self._outline_after_reset = outline
        notes = Notes(self._stand_ins, variables, plan.only_repeats)
        trial = Trial(plan, notes, self._next_trial_number, self._folder / str(self._next_trial_number) / "runs.db")
        trial.patience_s = self._step_timeout_s
        if plan.loses_variables:
            trial.on_crash = lambda: restore(self._shared_variables)
        self._next_trial_number += 1
        return trial

    async def _run_trial(self, plan: Plan) -> _Sample:
        """Run one trial with a plan, delete its database, and return its sample."""
        trial = await self._prepare(plan)
        lengths = {variable: len(variable.holder) for variable in self._observed_lists}
        try:
            await trial.run(self._run, self._settings.people, self._settings.messages)
        finally:
            await trial.close()
            shutil.rmtree(trial.path.parent, ignore_errors=True)
        return await self._collect_sample(trial, lengths)

    async def _run_straight_trial(self) -> _Sample:
        """Run one more straight trial, add its sample to `_straight_samples`, and return the sample."""
        self._straight_samples.append(await self._run_trial(Plan()))
        return self._straight_samples[-1]

    async def _probe(self) -> Leaves:
        """Return the leaves of what the user's probe returns, ignoring order; empty if there is no probe."""
        probe = self._settings.probe
        return {} if probe is None else leaves_of(await _call_sync_or_async(probe), is_ordered=False)

    async def _collect_sample(self, trial: Trial, lengths: dict[Variable, int]) -> _Sample:
        """Collect the leaves of a finished trial. `lengths` are those of `_observed_lists` before the trial."""
        text_by_key: dict[_LeafKey, str] = {}

        def add(source: str, spot: Spot, leaves: Leaves) -> None:
            for path, text in leaves.items():
                text_by_key[_LeafKey(source, spot, path)] = text

        for spot, call in trial.notes.calls.items():
            add("call", spot, call.arguments | {"": f"step {call.name}"})  # The empty path stands for the call itself.
            add("outcome", spot, call.outcome or {})
        add("result", _NO_SPOT, trial.outcome)
        add("probe", _NO_SPOT, await self._probe())
        for variable, length in lengths.items():
            for appended in variable.holder[length:]:
                item_text = ", ".join(text for path, text in leaves_of(appended).items() if not path.endswith("(type)"))
                # The item is part of the path, so only its presence is compared, and not its index or how often it
                # occurs.
                add("list", _NO_SPOT, {f"{variable.name!r} gets {item_text}": "true"})
        return _Sample(trial, text_by_key)

    # ---------------------------------------------------------------- comparing

    async def _compare(self, plan: Plan) -> None:
        """Run a trial with a plan, and find the cause of any difference from the straight runs.

        The causes are tried in this order:

        1. The code no longer matches the journal, which raises.
        2. The crash lost a global variable, which raises.
        3. A step is not safe to repeat, which is recorded in `_finding_by_unsafe_step`.
        4. Otherwise the workflow's code is at fault, which raises.
        """
        __tracebackhide__ = True
        sample = await self._run_trial(plan)
        trial = sample.trial
        if trial.notes.mismatch is not None:
            raise AssertionError(
                f"{trial.notes.mismatch}, {_describe_disturbance(trial)}.{self._describe_lost_variables(plan)}"
            )
        differences = await self._unexplained_differences(sample)
        if differences and plan.loses_variables:
            await self._check_lost_variables(sample, differences)
        visible = [key for key in differences if key.is_visible]
        if not visible:
            return
        for step_name in sample.repeated_steps:
            if step_name not in self._finding_by_unsafe_step:
                await self._check_repetition(step_name, sample, visible)
        # Any unsafe step may explain the difference, and `check` reports that step at the end.
        if not self._finding_by_unsafe_step:
            raise AssertionError(f"{self._describe_difference(sample, visible[0])}, {_describe_disturbance(trial)}.")

    async def _unexplained_differences(self, sample: _Sample) -> list[_LeafKey]:
        """Return the leaves in which a trial differs, unless a step known to be unsafe or flaky explains that."""
        repeated_steps = sample.repeated_steps
        is_reported = bool(repeated_steps) and all(
            step_name in self._finding_by_unsafe_step for step_name in repeated_steps
        )
        # A void trial had to repeat an `at_most_once` step, so it proves nothing.
        if sample.trial.is_void or is_reported:
            return []
        differences = await self._confirmed_differences(sample)
        failed_in_first_run = self._first_sample.trial.notes.failed
        is_flaky = any(spot in failed_in_first_run for spot in sample.trial.notes.repeated)
        if is_flaky and any(key.is_from_workflow for key in differences):
            return []  # A step that sometimes fails may have another outcome when it is repeated.
        return differences

    async def _check_lost_variables(self, sample: _Sample, differences: list[_LeafKey]) -> None:
        """Repeat a crash without losing the global variables, and raise if that changes one of the differences."""
        __tracebackhide__ = True
        plan = sample.trial.plan
        with_variables = await self._run_trial(plan._replace(loses_variables=False))
        for key in differences:
            if with_variables.text_by_key.get(key) != sample.text_by_key.get(key):
                raise AssertionError(
                    f"{self._describe_difference(sample, key)}, {_describe_disturbance(sample.trial)}."
                    f"{self._describe_lost_variables(plan)}"
                )

    async def _check_repetition(self, step_name: str, sample: _Sample, differences: list[_LeafKey]) -> None:
        """Record the step `step_name` in `_finding_by_unsafe_step` if repeating that step alone makes a difference."""
        # The crash repeated several steps, so isolate this one in a trial where the others return their earlier
        # results.
        if len(sample.repeated_steps) > 1:
            sample = await self._run_trial(sample.trial.plan._replace(only_repeats=step_name))
            differences = [key for key in await self._confirmed_differences(sample) if key.source != "outcome"]
        location = next((call.place for call in sample.trial.notes.repeated.values() if call.name == step_name), None)
        if not differences or location is None:
            return
        clearest = _clearest_of(differences)
        description = self._describe_difference(sample, clearest, has_location=False)
        other_cause = "" if clearest.source == "probe" else ", or needs something that an earlier step left in memory"
        self._finding_by_unsafe_step[step_name] = (
            f"{location}: step {step_name} is not safe to repeat{other_cause}: {description}, "
            f"{_describe_disturbance(sample.trial)}."
        )

    async def _check_cut(self, cut: CheckpointCut) -> None:
        """Crash after one checkpoint, and record the step in `_bad_checkpoints` if continuing makes a difference."""
        first_notes = self._first_sample.trial.notes
        sample = await self._run_trial(Plan(cut=cut))
        call = first_notes.calls[cut.spot]
        saves = sample.trial.notes.saves
        # More checkpoints than in a straight run mean that the step repeated items, and fewer that it skipped some.
        extra_saves = saves.count_by_spot[cut.spot] - first_notes.saves.count_by_spot[cut.spot]
        # A step that repeats items and is already reported as unsafe needs no second finding. A `cut_value` of None
        # means that this trial never reached the checkpoint.
        is_reported = extra_saves > 0 and call.name in self._finding_by_unsafe_step
        if saves.cut_value is None or is_reported:
            return
        differences = await self._confirmed_differences(sample)
        # A step that sometimes fails may have another outcome when it is repeated.
        is_flaky = cut.spot in first_notes.failed and any(key.is_from_workflow for key in differences)
        if not differences or is_flaky or sample.trial.is_void:
            return
        clearest = _clearest_of(differences)
        description = self._describe_difference(sample, clearest, has_location=False)
        self._bad_checkpoints[cut.spot] = (
            f"{call.place}: step {call.name} does not continue correctly from its checkpoint: {description}, "
            f"after a crash right after it saved {shown({'': saves.cut_value}, '')}. "
            f"{self._advice_on_checkpoint(extra_saves, clearest)}"
        )

    def _advice_on_checkpoint(self, extra_saves: int, difference: _LeafKey) -> str:
        """Return advice on the likely cause, given how many more saves the step made than in a straight run."""
        if extra_saves != 0:
            return f"It {'repeats' if extra_saves > 0 else 'skips'} items. {_OFF_BY_ONE}"
        if difference.source == "probe":
            return f"{_SAVE_AFTER_WORK} {_KEEP_IN_CHECKPOINT}"
        # If there is a probe and it saw no difference, the work was done and only the step's local state was lost.
        has_done_all_work = self._settings.probe is not None
        return _KEEP_IN_CHECKPOINT if has_done_all_work else f"{_KEEP_IN_CHECKPOINT} {_SAVE_AFTER_WORK}"

    async def _confirmed_differences(self, sample: _Sample) -> list[_LeafKey]:
        """Return the leaves in which a trial differs from all straight runs every time that it is repeated.

        Each round repeats the trial and adds a straight run, and drops the leaves that turn out to vary by themselves.
        """
        plan = sample.trial.plan
        keys = list(dict.fromkeys((*sample.text_by_key, *self._first_sample.text_by_key)))
        # Ignore the leaves that already vary between straight runs, unless the crash loses variables. In that case such
        # a leaf can differ by becoming constant, as when a generated id is lost.
        if not plan.loses_variables:
            keys = [key for key in keys if len(self._straight_texts(key)) == 1]
        has_finding = self._finding_by_unsafe_step or self._bad_checkpoints
        rounds = _ROUNDS_AFTER_FINDING if has_finding else _CONFIRMATION_ROUNDS
        for _ in range(rounds):
            keys = self._significant_differences(sample, keys)
            if not keys:
                break
            repetition = await self._run_trial(plan)
            keys = [key for key in keys if repetition.text_by_key.get(key) == sample.text_by_key.get(key)]
            if keys:
                await self._run_straight_trial()
        return self._significant_differences(sample, keys)

    def _straight_texts(self, key: _LeafKey) -> set[str | None]:
        """Return the values that a leaf has had in the straight runs. None stands for a run without the leaf."""
        return {straight.text_by_key.get(key) for straight in self._straight_samples}

    def _significant_differences(self, sample: _Sample, keys: Iterable[_LeafKey]) -> list[_LeafKey]:
        """Return the keys whose value in `sample` occurs in no straight run, or an empty list if they prove nothing.

        They prove nothing if another order of parallel steps explains them. Unless the crash loses variables, they also
        prove nothing if none of them is visible outside the run.
        """
        differences = [key for key in keys if sample.text_by_key.get(key) not in self._straight_texts(key)]
        if self._is_explained_by_order(sample.trial, differences):
            return []
        if sample.trial.plan.loses_variables or any(key.is_visible for key in differences):
            return differences
        return []

    def _is_explained_by_order(self, trial: Trial, differences: list[_LeafKey]) -> bool:
        """Return whether a trial differs because parallel steps ended in another order, on which code may depend."""
        if trial.stuck is not None:
            return False
        # A straight run had the same order without these differences, so the order is not their cause.
        if any(straight.trial.order == trial.order for straight in self._straight_samples):
            return False
        # A step that got the same arguments but had another outcome is a cause that the order does not explain.
        changed_calls = {key.spot for key in differences if key.source == "call"}
        if any(key.source == "outcome" and key.spot not in changed_calls for key in differences):
            return False
        return any(key.is_from_workflow for key in differences)

    def _describe_difference(self, sample: _Sample, key: _LeafKey, *, has_location: bool = True) -> str:
        """Describe how one leaf differs, as in "the result is 1 in a straight run, but 2".

        With `has_location`, the text begins with the file and line of the step call or of the workflow.
        """
        first = self._first_sample
        call = sample.trial.notes.calls.get(key.spot) or first.trial.notes.calls.get(key.spot)
        location = defined_at(self._run.workflow.function) if call is None else call.place
        subject = _subject_of(key, None if call is None else call.name)
        description = f"{subject} is {first.show(key)} in a straight run, but {sample.show(key)}"
        return f"{location}: {description}" if has_location else description

    def _describe_lost_variables(self, plan: Plan) -> str:
        """Return the sentences that name the global variables which a plan loses; empty if it loses none."""
        if not plan.loses_variables:
            return ""
        description = self._variables.describe(list(self._shared_variables), in_workflow=False)
        return f" {description} If the variable stands for another system, clear it in testing.Verifier(reset=...)."


def _clearest_of(differences: list[_LeafKey]) -> _LeafKey:
    """Return the difference to report: one that the user's probe has seen, or else the first."""
    return next((key for key in differences if key.source == "probe"), differences[0])


def _subject_of(key: _LeafKey, step_name: str | None) -> str | None:
    """Return the words for a leaf in a message. `step_name` is None for a leaf that belongs to no step."""
    if step_name is None:
        # For "list", the message reads "that 'sent' gets 7 is true in a straight run, but nothing".
        subjects = {"result": f"the result{key.path}", "probe": f"probe(){key.path}", "list": f"that {key.path}"}
        return subjects.get(key.source)
    if key.source == "outcome":
        return f"the outcome{key.path} of step {step_name}"
    if key.path:
        return f"the argument{key.path} of step {step_name}"
    return f"the call at position {key.spot.position}"


def _describe_disturbance(trial: Trial) -> str:
    """Return the phrase that names a trial's disturbance in a message."""
    if trial.plan.crash_at is None:
        return "when the run is parked at every wait"
    return f"after a crash at the commit that stores {trial.plan.crash_at}"


def _pick_evenly[T](points: list[T], limit: int | None) -> list[T]:
    """Return at most `limit` evenly spaced points, ending with the last. A `limit` of None returns all points."""
    if limit is None or len(points) <= limit:
        return points
    # Take the last point of each of `limit` equal slices: of 10 points, 3 are those at the indexes 3, 6 and 9.
    return [points[(len(points) * number - 1) // limit] for number in range(1, limit + 1)]


async def _call_sync_or_async(function: Any) -> Any:
    """Call a sync or async function without arguments, and return its result."""
    value = function()
    return await value if inspect.isawaitable(value) else value
