"""Compares trials with straight runs, and tells what differs because of parking or a crash from what varies anyway.

A step may return a new id each time, and threads finish in any order. So a difference counts only if the trial shows
the same value every time that it is repeated, and no straight run ever does.
"""

from __future__ import annotations

import inspect
import shutil
from collections.abc import Iterable
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

from osprotocol._foundation.clock import monotonic_s
from osprotocol._run import Run
from osprotocol.errors import InvalidOptionError
from osprotocol.testing._checkpoints import Cut
from osprotocol.testing._settings import Settings
from osprotocol.testing._spots import Spot
from osprotocol.testing.leaves import Leaves, _outline_of, leaves_of, shown
from osprotocol.testing.places import count_as_users
from osprotocol.testing.replays import check_replays
from osprotocol.testing.sensors import sensing
from osprotocol.testing.trials import Plan, Trial
from osprotocol.testing.variables import Variable, Variables, restore
from osprotocol.testing.watching import Notes, defined_at, key_of

T = TypeVar("T")

_ROUNDS = 12
"""A coin that is thrown in a step passes for a difference once in 4 ** 13 trials."""
_FURTHER_ROUNDS = 3
"""For further steps that are not safe to repeat, when the test fails anyway."""
_NOWHERE = Spot("", "")
_USE_KEY = "Pass current_step().idempotency_key to what it changes, or use @step(at_most_once=True)."
_USE_KEY_OF_ITEM = (
    "A crash repeats the items since the last stored checkpoint. Make each item idempotent: use an upsert, "
    "or pass current_step().idempotency_key together with the item's id."
)
_OFF_BY_ONE = "Check whether the saved value, or the code that continues from it, is off by one."
_SAVE_AFTER_WORK = "Save a checkpoint after the work that it stands for, once that is committed or flushed."
_KEEP_IN_CHECKPOINT = "A crash loses local variables: keep a running total or a list of results in the checkpoint."


class _Key(NamedTuple):
    """Of one leaf of what a trial shows: of a `call`, an `outcome`, the `result`, the `probe` or a `list`."""

    of: str
    spot: Spot
    path: str

    @property
    def is_from_workflow(self) -> bool:
        """Whether the workflow's own code produces it."""
        return self.of in ("call", "result")

    @property
    def is_visible(self) -> bool:
        """Whether a difference in it shows outside the run."""
        return self.is_from_workflow or self.of == "probe"


class _Sample(NamedTuple):
    trial: Trial
    seen: dict[_Key, str]

    @property
    def repeated_steps(self) -> list[str]:
        """The names of the steps that ran again after the crash."""
        return list(dict.fromkeys(call.name for call in self.trial.notes.repeated.values()))


class Verification:
    """All trials of one run.

    Args:
        settings: those of the `Verifier`.
        run: what each trial starts.
        folder: for their databases.
    """

    def __init__(self, settings: Settings, run: Run[Any], folder: Path) -> None:
        self._settings = settings
        self._stand_ins = {key_of(step): function for step, function in settings.stand_ins.items()}
        self._run = run
        self._folder = folder
        self._number = 0
        self._variables = Variables()
        self._passed: dict[Variable, list[Any]] = {}
        self._lists: list[Variable] = []
        self._straight: list[_Sample] = []
        self._unsafe: dict[str, str] = {}
        self._bad_checkpoints: dict[Spot, str] = {}
        self._clean: Leaves | None = None
        self._patience_s = 1.0

    async def check(self) -> Trial:
        """Give the first straight run.

        Raises:
            AssertionError: something differs.
        """
        __tracebackhide__ = True
        first = await self._first()
        try:
            await self._second()
            await self._compare(Plan(is_parked=True))
            for point in _spread(first.points, self._settings.max_crashes):
                await self._compare(Plan(crash_at=point, loses_variables=bool(self._passed)))
            for cut in _spread(first.notes.saves.cuts(), self._settings.max_crashes):
                if cut.spot not in self._bad_checkpoints:
                    await self._check_cut(cut)
        finally:
            restore(self._passed)
        advice = dict.fromkeys(
            _USE_KEY_OF_ITEM if first.notes.saves.include(name) else _USE_KEY for name in self._unsafe
        )
        if findings := [*self._unsafe.values(), *advice, *self._bad_checkpoints.values()]:
            raise AssertionError("\n".join(findings))
        return first

    # ------------------------------------------------------------------- trials

    async def _first(self) -> Trial:
        """The straight run, in which the code is watched, and the replays of its journals."""
        __tracebackhide__ = True
        settings, variables = self._settings, self._variables
        count_as_users(inspect.unwrap(self._run.workflow.function))
        trial = await self._prepare(Plan(), variables)
        for function in filter(None, (settings.reset, settings.probe)):
            variables.add_outside(function)
        began = monotonic_s()
        try:
            with sensing() as sensed:
                await trial.run(self._run, settings.people, settings.messages)
            self._patience_s += 2 * (monotonic_s() - began)
            self._passed = {one: one.first for one in variables.from_step_to_step()}
            written = (one for one in variables if one.writers and self._passed and one not in self._passed)
            self._lists = [one for one in written if isinstance(one.holder, list)]
            self._straight.append(await self._sample(trial, {one: len(one.first) for one in self._lists}))
            problem = sensed[0] if sensed else trial.stuck or await check_replays(trial, variables, self._probe)
        finally:
            await trial.close()
        if problem is not None:
            raise AssertionError(problem)
        return trial

    async def _second(self) -> None:
        """Straight once more: what differs now varies by itself."""
        __tracebackhide__ = True
        first = self._straight[0].trial
        again = first
        for _ in range(_ROUNDS):
            again = (await self._control()).trial
            if first.error is not None or (again.error is None and again.stuck is None):
                return
        raise AssertionError(
            f"{defined_at(self._run.workflow.function)}: the run completes only the first time, then: "
            f"{again.error or again.stuck}. Undo the effects of its steps with testing.Verifier(reset=...)."
        )

    async def _prepare(self, plan: Plan, variables: Variables | None = None) -> Trial:
        restore(self._passed)
        if self._settings.reset is not None:
            await _called(self._settings.reset)
            sizes = _outline_of(await self._probe())
            if self._clean is not None and sizes != self._clean:
                raise InvalidOptionError("Verifier.reset", "does not undo all that the probe sees")
            self._clean = sizes
        notes = Notes(self._stand_ins, variables, plan.only_repeats)
        trial = Trial(plan, notes, self._number, self._folder / str(self._number) / "runs.db")
        trial.patience_s = self._patience_s
        if plan.loses_variables:
            trial.on_crash = lambda: restore(self._passed)
        self._number += 1
        return trial

    async def _try(self, plan: Plan) -> _Sample:
        trial = await self._prepare(plan)
        lengths = {one: len(one.holder) for one in self._lists}
        try:
            await trial.run(self._run, self._settings.people, self._settings.messages)
        finally:
            await trial.close()
            shutil.rmtree(trial.path.parent, ignore_errors=True)
        return await self._sample(trial, lengths)

    async def _control(self) -> _Sample:
        self._straight.append(await self._try(Plan()))
        return self._straight[-1]

    async def _probe(self) -> Leaves:
        probe = self._settings.probe
        return {} if probe is None else leaves_of(await _called(probe), is_ordered=False)

    async def _sample(self, trial: Trial, lengths: dict[Variable, int]) -> _Sample:
        seen: dict[_Key, str] = {}
        for spot, call in trial.notes.calls.items():
            for of, leaves in (("call", call.arguments | {"": f"step {call.name}"}), ("outcome", call.outcome or {})):
                seen |= {_Key(of, spot, path): text for path, text in leaves.items()}
        for of, leaves in (("result", trial.outcome), ("probe", await self._probe())):
            seen |= {_Key(of, _NOWHERE, path): text for path, text in leaves.items()}
        for variable, length in lengths.items():
            for item in variable.holder[length:]:
                told = ", ".join(text for path, text in leaves_of(item).items() if not path.endswith("(type)"))
                seen[_Key("list", _NOWHERE, f"{variable.name!r} gets {told}")] = "true"
        return _Sample(trial, seen)

    # ---------------------------------------------------------------- comparing

    async def _compare(self, plan: Plan) -> None:
        """Run a trial, and find the cause of what differs: a lost variable, a repeated step, or else the workflow."""
        __tracebackhide__ = True
        sample = await self._try(plan)
        trial = sample.trial
        if trial.notes.mismatch is not None:
            raise AssertionError(f"{trial.notes.mismatch}, {_when(trial)}.{self._lost(plan)}")
        differences = await self._unexplained(sample)
        if differences and plan.loses_variables:
            await self._check_lost_variables(sample, differences)
        visible = [key for key in differences if key.is_visible]
        if not visible:
            return
        for name in sample.repeated_steps:
            if name not in self._unsafe:
                await self._check_repetition(name, sample, visible)
        if not self._unsafe:
            raise AssertionError(f"{self._told(sample, visible[0])}, {_when(trial)}.")

    async def _unexplained(self, sample: _Sample) -> list[_Key]:
        """Return where a trial differs, unless a step that is known to be unsafe or flaky accounts for that."""
        repeated = sample.repeated_steps
        is_reported = bool(repeated) and all(name in self._unsafe for name in repeated)
        if sample.trial.is_void or is_reported:
            return []
        differences = await self._confirmed(sample)
        is_flaky = not self._straight[0].trial.notes.failed.isdisjoint(sample.trial.notes.repeated)
        if is_flaky and any(key.is_from_workflow for key in differences):
            return []  # a step that fails now and then is free to do otherwise when it is repeated
        return differences

    async def _check_lost_variables(self, sample: _Sample, differences: list[_Key]) -> None:
        """Fail if a difference depends on whether the variables survive the crash."""
        __tracebackhide__ = True
        plan = sample.trial.plan
        kept = await self._try(plan._replace(loses_variables=False))
        for key in differences:
            if kept.seen.get(key) != sample.seen.get(key):
                raise AssertionError(f"{self._told(sample, key)}, {_when(sample.trial)}.{self._lost(plan)}")

    async def _check_repetition(self, name: str, sample: _Sample, differences: list[_Key]) -> None:
        """Note that a step is unsafe if repeating it alone makes a difference."""
        if len(sample.repeated_steps) > 1:
            sample = await self._try(sample.trial.plan._replace(only_repeats=name))
            differences = [key for key in await self._confirmed(sample) if key.of != "outcome"]
        place = next((call.place for call in sample.trial.notes.repeated.values() if call.name == name), None)
        if not differences or place is None:
            return
        clearest = next((key for key in differences if key.of == "probe"), differences[0])
        told = self._told(sample, clearest, has_place=False)
        doubt = "" if clearest.of == "probe" else ", or needs something that an earlier step left in memory"
        self._unsafe[name] = f"{place}: step {name} is not safe to repeat{doubt}: {told}, {_when(sample.trial)}."

    async def _check_cut(self, cut: Cut) -> None:
        """Note that a step misuses its checkpoint if continuing from this one makes a difference."""
        first = self._straight[0].trial.notes
        sample = await self._try(Plan(cut=cut))
        call, saves = first.calls[cut.spot], sample.trial.notes.saves
        further_saves = saves.count_by_spot[cut.spot] - first.saves.count_by_spot[cut.spot]
        is_reported = further_saves > 0 and call.name in self._unsafe
        if saves.cut_value is None or is_reported:
            return
        differences = await self._confirmed(sample)
        # A step that fails now and then is free to do otherwise when it is repeated.
        is_flaky = cut.spot in first.failed and any(key.is_from_workflow for key in differences)
        if not differences or is_flaky or sample.trial.is_void:
            return
        clearest = next((key for key in differences if key.of == "probe"), differences[0])
        told = self._told(sample, clearest, has_place=False)
        self._bad_checkpoints[cut.spot] = (
            f"{call.place}: step {call.name} does not continue correctly from its checkpoint: {told}, "
            f"after a crash right after it saved {shown({'': saves.cut_value}, '')}. "
            f"{self._advice_on_checkpoint(further_saves, clearest)}"
        )

    def _advice_on_checkpoint(self, further_saves: int, difference: _Key) -> str:
        """Name the likely cause, given how many more saves the step has made than in a straight run."""
        if further_saves != 0:
            return f"It {'repeats' if further_saves > 0 else 'skips'} items. {_OFF_BY_ONE}"
        if difference.of == "probe":
            return f"{_SAVE_AFTER_WORK} {_KEEP_IN_CHECKPOINT}"
        has_done_all_work = self._settings.probe is not None
        return _KEEP_IN_CHECKPOINT if has_done_all_work else f"{_KEEP_IN_CHECKPOINT} {_SAVE_AFTER_WORK}"

    async def _confirmed(self, sample: _Sample) -> list[_Key]:
        """Where a trial differs from the straight runs every time."""
        plan, seen = sample.trial.plan, sample.seen
        every = dict.fromkeys((*seen, *self._straight[0].seen))
        # What varies by itself differs only by no longer varying, as when a new id is lost.
        keys = [key for key in every if plan.loses_variables or len({one.seen.get(key) for one in self._straight}) == 1]
        for _ in range(_FURTHER_ROUNDS if self._unsafe or self._bad_checkpoints else _ROUNDS):
            if not (keys := self._telling(sample, keys)):
                break
            again = await self._try(plan)
            keys = [key for key in keys if again.seen.get(key) == seen.get(key)]
            if keys:
                await self._control()
        return self._telling(sample, keys)

    def _telling(self, sample: _Sample, keys: Iterable[_Key]) -> list[_Key]:
        """Those of the keys that no straight run has so, if they say something about the crash."""
        plan = sample.trial.plan
        keys = [key for key in keys if all(one.seen.get(key) != sample.seen.get(key) for one in self._straight)]
        other_calls = {key.spot for key in keys if key.of == "call"}
        has_cause = any(key.of == "outcome" and key.spot not in other_calls for key in keys)
        is_other_order = all(one.trial.order != sample.trial.order for one in self._straight)
        if (
            is_other_order
            and not has_cause
            and sample.trial.stuck is None
            and any(key.is_from_workflow for key in keys)
        ):
            return []  # parallel steps ended in another order, and the code may go by that
        is_visible = plan.loses_variables or any(key.is_visible for key in keys)
        return keys if is_visible else []

    def _told(self, sample: _Sample, key: _Key, *, has_place: bool = True) -> str:
        first = self._straight[0]
        here, there = ({key.path: one.seen[key]} if key in one.seen else {} for one in (sample, first))
        call = sample.trial.notes.calls.get(key.spot) or first.trial.notes.calls.get(key.spot)
        place = defined_at(self._run.workflow.function) if call is None else call.place
        what = {"result": f"the result{key.path}", "probe": f"probe(){key.path}", "list": f"that {key.path}"}.get(
            key.of
        )
        if call is not None and key.of == "outcome":
            what = f"the outcome{key.path} of step {call.name}"
        elif call is not None:
            what = (
                f"the argument{key.path} of step {call.name}"
                if key.path
                else f"the call at position {key.spot.position}"
            )
        told = f"{what} is {shown(there, key.path)} in a straight run, but {shown(here, key.path)}"
        return f"{place}: {told}" if has_place else told

    def _lost(self, plan: Plan) -> str:
        if not plan.loses_variables:
            return ""
        told = self._variables.describe(list(self._passed), in_workflow=False)
        return f" {told} If the variable stands for another system, clear it in testing.Verifier(reset=...)."


def _when(trial: Trial) -> str:
    if trial.plan.crash_at is None:
        return "when the run is parked at every wait"
    return f"after a crash at the commit that stores {trial.plan.crash_at}"


def _spread(points: list[T], most: int | None) -> list[T]:
    """At most so many of the points, evenly spread, with the last."""
    if most is None or len(points) <= most:
        return points
    return [points[(len(points) * number - 1) // most] for number in range(1, most + 1)]


async def _called(function: Any) -> Any:
    value = function()
    return await value if inspect.isawaitable(value) else value
