"""Finds published results of the lab, the chaos run and the benchmarks that predate a release."""

import re
import subprocess

from tests.lab.guarantees import published_runs
from tests.releases.catalog import ROOT

_COMMAND_BY_PAGE = {"guarantees.md": "make chaos-postgres CHAOS_ARGS=--write", "performance.md": "make bench"}
_COMMAND_BY_BLOCK = {"server": "make bench-server"}
_BLOCK = re.compile(r"<!-- measured: (\w+) -->(.*?)<!-- end of \1 -->", re.DOTALL)


def published():
    """Yield the name of each result, the commit that it measured or None, and the command that measures it again."""
    latest = {name: result for run in published_runs() for name, result in run["harnesses"].items()}
    for name, result in latest.items():
        yield name, result["commit"], "make lab publish-lab"
    for page, command in _COMMAND_BY_PAGE.items():
        for name, text in _BLOCK.findall((ROOT / "docs" / page).read_text(encoding="utf-8")):
            if name == "machines":
                continue
            commit = re.search(r"\bat ([0-9a-f]{7,40}) ", text)
            yield name, commit and commit[1], _COMMAND_BY_BLOCK.get(name, command)


def warnings_about(results, release, repository=ROOT):
    """Return a line for each command that has results from commits which do not contain the release."""
    names_by_command = {}
    for name, commit, command in results:
        contains = ["git", "-C", repository, "merge-base", "--is-ancestor", release, commit]
        if commit is None or subprocess.run(contains, capture_output=True).returncode != 0:
            names_by_command.setdefault(command, []).append(name)
    return [
        f"Warning: the published results of {', '.join(names)} are older than the release {release}. Run `{command}`."
        for command, names in names_by_command.items()
    ]
