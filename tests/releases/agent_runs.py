"""The runs of agents that a release stored, as a dump in its folder ``agents``, and the model that they talk to.

The ``.json`` beside the dump is like those of `databases`. It also has the `prompts` that the model got after the stop.
"""

import re
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.agents.suite.provider import Provider
from tests.agents.suite.scripts import Answer, Failure, Prompt, call
from tests.releases import databases
from tests.releases.catalog import RECORDED, RELEASES

_MODULES = (
    "scenario",
    "bank",
    "fourth_release.clerks",
    "fourth_release.stops",
    "fifth_release.refunds",
    "fifth_release.graphs",
    "fifth_release.sessions",
    "sixth_release.policies",
    "sixth_release.siblings",
    "sixth_release.ledger",
    "seventh_release.verdicts",
    "seventh_release.tools",
)
_DUMP = Path("agents", "sqlite.sql.xz")
DUMP_BY_RELEASE = {release: RECORDED / release / _DUMP for release in RELEASES[RELEASES.index("762eaf45") + 1 :]}


def _scenario_of(prompt: Prompt) -> str:
    pattern = r"^[a-z-]+: (waiting|failed|in flight|cancelling)[a-z ]*"
    return re.search(pattern, "\n".join(prompt.users), re.MULTILINE)[0]


def _answer(prompt: Prompt, is_recording: bool) -> Answer:
    name = _scenario_of(prompt)
    prefix = "mcp__shop__" if name.startswith("claude") else ""
    tools = ("look_up", "refund", "refund", "refund")
    left = [call(prefix + tool, order=name, item=item) for item, tool in enumerate(tools)][len(prompt.results) :]
    if left:
        return left if name.endswith("several calls") else left[0]
    if is_recording and name.endswith("failed in the model"):
        return Failure(400)
    return " | ".join(result.partition("\n")[0] for result in prompt.results)  # Claude appends reminders


@contextmanager
def _model(*, is_recording: bool) -> Iterator[tuple[Provider, dict[str, str]]]:
    """The model, and the variables of a process that uses it and has no files of earlier sessions."""
    with Provider(lambda prompt: _answer(prompt, is_recording)) as provider, tempfile.TemporaryDirectory() as home:
        yield provider, provider.environment | {"HOME": home, "CLAUDE_CONFIG_DIR": f"{home}/claude"}


def finish(checkout: Path, url: str, manifest: dict) -> dict:
    """As `databases.finish`. `prompts` has the scenario and the number of tool results of each request to the model."""
    with _model(is_recording=False) as (provider, variables):
        finished = databases.finish(checkout, url, manifest, **variables)
    return finished | {"prompts": sorted([_scenario_of(one), len(one.results)] for one in provider.prompts)}


def record(checkout: Path, folder: Path) -> None:
    """Write the runs of the release in `checkout` into its folder."""
    (folder / _DUMP).parent.mkdir()
    with databases.scratch_copy(checkout) as scratch:
        url = str(scratch / "runs.db")
        with _model(is_recording=True) as (_, variables):
            manifest = databases.store(scratch, url, *_MODULES, **variables)
        text = databases.dump_sqlite(url)
        manifest |= finish(scratch, url, manifest)
    databases.require_finished(manifest["results"])
    databases.write(folder / _DUMP, text, manifest)
