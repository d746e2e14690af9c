"""After any disturbance and its remedy, a recipe has reached its goal, or the run says that its cleanup has not."""

import shutil
import tempfile
from pathlib import Path

import pytest

from osprotocol import testing
from tests.docs.recipes.catalog import EXAMPLES_BY_EXCUSE, RECIPES, REINDEX, Recipe
from tests.docs.recipes.disturbed import Disturbance, Disturbed, Moment
from tests.docs.recipes.pages import WITH_EFFECTS, loaded


async def play(recipe: Recipe, disturbance: Disturbance | None, empty: Path) -> tuple[Disturbed, str | None]:
    """Return a finished trial on a copy of an empty database, and what went wrong in it."""
    with tempfile.TemporaryDirectory(dir=empty.parent) as folder:
        trial = Disturbed(recipe, disturbance, Path(shutil.copy(empty, folder)))
        with loaded(recipe.example, Path(folder), trial.world.services, recipe.addition) as trial.world.page:
            try:
                await trial.play()
                return trial, await problem_of(recipe, disturbance, trial)
            except Exception as error:
                error.add_note(f"with {disturbance}")
                raise
            finally:
                await trial.close()


async def problem_of(recipe: Recipe, disturbance: Disturbance | None, trial: Disturbed) -> str | None:
    is_idle = recipe.is_endless and "nobody sends one" in (trial.stuck or "")
    if trial.stuck is not None and not is_idle:
        return trial.stuck
    if disturbance is not None and isinstance(disturbance.moment, Moment) and not trial.has_struck:
        return "the run never reached this moment"
    if recipe.goal(trial.world):
        return None
    if disturbance is not None and recipe.has_cleanup and await trial.reports_unfinished_cleanup():
        return None
    return f"{', '.join(state.status.value for state in trial.states.values())} with {trial.world.effects}"


@pytest.mark.parametrize(
    "recipe", [pytest.param(recipe, marks=() if recipe is REINDEX else pytest.mark.slow) for recipe in RECIPES], ids=str
)
async def test_a_disturbed_recipe_reaches_its_goal_or_says_that_it_has_not(recipe, tmp_path, record_property):
    async with testing.connect(path=tmp_path / "runs.db", worker=False) as client:
        empty = client.path
    straight, problem = await play(recipe, None, empty)
    assert problem is None
    disturbances, missed = straight.disturbances(), []
    for disturbance in disturbances:
        _, problem = await play(recipe, disturbance, empty)
        if problem is not None:
            missed.append(f"{disturbance}: {problem}")
    record_property("disturbances", len(disturbances))
    assert not missed, "\n".join((f"{len(missed)} of {len(disturbances)} miss the goal:", *missed))


def test_every_example_with_steps_has_a_goal_or_an_excuse():
    excused = [example for examples in EXAMPLES_BY_EXCUSE.values() for example in examples]
    assert sorted(WITH_EFFECTS - {recipe.example for recipe in RECIPES}) == sorted(excused), "see catalog.py"
