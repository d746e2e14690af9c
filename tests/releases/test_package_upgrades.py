"""A worker is killed in a step, and a package in the project's environment is upgraded before the next one starts."""

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of
from tests.releases.checkouts import checked_out

pytestmark = pytest.mark.slow

V3, V4, TODAY = "f22270a5", "a2245f52", "today"
PROGRAM = """
import asyncio, os, sys
sys.path.append(os.path.abspath(".venv/site-packages"))
import mailer
from osprotocol import Context, connect, step, workflow

@step
async def charge() -> None:
    if sys.argv[1] == "die":
        os._exit(0)

@workflow(version={version!r})
async def order(ctx: Context) -> None:
    await ctx.step(charge)  # {edit}

async def main():
    async with connect("runs.db", worker=sys.argv[1] != "accept"):
        run = await order.with_options(key="A7").start()
        if sys.argv[1] == "accept":
            return await run.respond("accept")
        async for _ in run.events():
            if (await run.refresh()).requests:
                return print("asks" if "accept --alike" in run.requests[0].prompt else "stops")
        is_warned = "installed package" in str(await run.read_logs())
        print("warns" if is_warned else run.status.value)

asyncio.run(main())
"""


@pytest.fixture
def deploy(tmp_path):
    packages = tmp_path / ".venv/site-packages"
    packages.mkdir(parents=True)

    def run(release, action="work", *, package=9, edit="", version=None):
        (packages / "mailer.py").write_text(f"VERSION = {package}", encoding="utf-8")
        (tmp_path / "app.py").write_text(PROGRAM.format(edit=edit, version=version), encoding="utf-8")
        environment = environment_of(ROOT if release == TODAY else checked_out(release))
        command = [sys.executable, "app.py", action]
        return subprocess.check_output(command, cwd=tmp_path, env=environment, text=True, timeout=PATIENCE_S).strip()

    return run


@pytest.mark.parametrize(("release", "version"), [(V3, None), (V4, None), (V4, "1")])
def test_an_unchanged_project_continues(deploy, release, version):
    deploy(release, "die", version=version)
    assert deploy(TODAY, version=version) == "completed"


@pytest.mark.parametrize(("release", "outcome"), [(V3, "warns"), (V4, "asks"), (TODAY, "completed")])
def test_an_upgrade_gets_the_rule_of_the_killed_release(deploy, release, outcome):
    deploy(release, "die")
    assert deploy(TODAY, package=10) == outcome


def test_a_new_version_is_no_upgrade(deploy):
    deploy(V3, "die", version="1")
    assert deploy(TODAY, version="2") == "asks"


@pytest.mark.parametrize(
    ("release", "package", "edit", "outcome"),
    [(V4, 9, "a", "completed"), (V4, 10, "a", "warns"), (TODAY, 10, "a", "completed"), (TODAY, 9, "b", "asks")],
)
def test_an_accept_outlasts_an_upgrade_but_no_evident_edit(deploy, release, package, edit, outcome):
    deploy(release, "die")
    deploy(release, edit="a")
    deploy(release, "accept", edit="a")
    assert deploy(TODAY, package=package, edit=edit) == outcome
