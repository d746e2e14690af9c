"""What a release stored opens whole, and its runs finish as they do with that release."""

import json
import re
from collections import Counter
from decimal import Decimal

import pytest

from osprotocol import Context, Workflow, connect
from osprotocol.errors import AlreadyRetriedError, CallError, InvalidNameError, NotAnApproverError
from tests.patience import PATIENCE_S
from tests.releases import agent_runs, celery_runs, databases, dumps, migrations, ports
from tests.releases.catalog import RECORDED, RELEASES, ROOT
from tests.releases.upgrades import UPGRADES, Upgrade
from tests.services.opening import services_of


def each_dump(store="*", started_by="*"):
    """Run a test on each recorded database, and on each upgrade that has no dump and is built from git."""
    cases = [case_of(dump) for dump in databases.recorded(store, started_by)]
    cases += [
        case_of(upgrade.dump, upgrade)
        for upgrade in UPGRADES
        if store in ("*", upgrade.store) and started_by in ("*", upgrade.started_by) and not upgrade.dump.exists()
    ]
    return pytest.mark.parametrize(("dump", "url"), cases, indirect=["url"])


def case_of(dump, upgrade=None):
    marks = [pytest.mark.postgres] if dump.name.startswith("postgres") else []
    if upgrade:
        marks.append(pytest.mark.slow)
    return pytest.param(dump, upgrade, id=f"{dumps.name_of(dump)} stored by {dump.parents[1].name}", marks=marks)


OF_THE_FIRST = each_dump(started_by="376b92e")


async def run_of(client, dump, scenario):
    return await client.get(databases.manifest_of(dump)["runs"][scenario])


def assert_finishes(url, dump):
    manifest = databases.manifest_of(dump)
    finished = databases.finish(ROOT, url, manifest)
    assert finished["results"] == manifest["results"]
    assert Counter(finished["effects"]) == Counter(manifest["effects"])
    assert databases.wrongly_keyed(manifest, finished) == []


@pytest.mark.slow
@each_dump()
def test_stored_runs_finish_with_the_results_and_effects_of_their_release(url, dump):
    assert_finishes(url, dump)


@pytest.mark.parametrize(
    ("dump", "url"),
    [case_of(upgrade.dump, upgrade) for upgrade in UPGRADES if upgrade[1:] == (RELEASES[0], RELEASES[-1])],
    indirect=["url"],
)
def test_runs_finish_after_an_upgrade_that_is_built_from_git(url, dump):
    assert_finishes(url, dump)


@pytest.mark.slow
def test_an_upgrade_that_is_built_from_git_equals_its_recording(tmp_path):
    upgrade = Upgrade("sqlite", RELEASES[0], RELEASES[-1])
    built = databases.dump_sqlite(upgrade.build(tmp_path / "runs.db", None))
    # The upgrade releases the runs of the dead worker, with events whose instants and checksums depend on the time.
    varying = re.compile(r"\b\d{16}\b|(?<=Z\"}',)\d+")
    assert varying.sub("", built) == varying.sub("", dumps.read(upgrade.dump))


@pytest.mark.postgres
@each_dump("sqlite")
def test_stored_runs_finish_after_a_move(url, dump, server):
    from tests.postgres.harness import new_schema

    target = f"{server.url}?schema={new_schema()}"
    databases.osp(ROOT, "move", url, target)
    assert_finishes(target, dump)


@each_dump("postgres", "62416b8")
def test_a_check_replays_the_runs_without_upgrading_the_schema(url, dump, server):
    import psycopg

    targets = [f"programs.{module}" for module in databases.manifest_of(dump)["modules"]]
    newest = f"SELECT max(version) FROM {url.rpartition('=')[2]}.migrations"
    with psycopg.connect(server.url, autocommit=True) as connection:
        before = connection.execute(newest).fetchall()
        assert "quorum" in databases.osp(ROOT, "check", *targets, "--db", url, folder=ports.folder_for(ROOT))
        assert connection.execute(newest).fetchall() == before


@pytest.mark.parametrize("release", RELEASES)
def test_the_program_of_a_release_is_unchanged(release):
    recorded = databases.manifest_of(dumps.path_of(release, "sqlite"))["modules"]
    assert {module: databases.checksum_of(module) for module in recorded} == recorded


@pytest.mark.parametrize("release", agent_runs.DUMP_BY_RELEASE)
def test_the_agents_of_a_release_are_unchanged(release):
    recorded = databases.manifest_of(agent_runs.DUMP_BY_RELEASE[release])["modules"]
    assert {module: databases.checksum_of(module) for module in recorded} == recorded


@pytest.mark.parametrize("release", celery_runs.FOLDER_BY_RELEASE)
def test_the_celery_application_of_a_release_is_unchanged(release):
    recorded = databases.manifest_of(celery_runs.FOLDER_BY_RELEASE[release] / "sqlite.sql.xz")["modules"]
    assert {module: databases.checksum_of(module) for module in recorded} == recorded


@pytest.mark.parametrize("release", RELEASES[1:])  # the first release had no migration files
def test_released_migrations_are_unchanged(release):
    recorded = json.loads((RECORDED / release / migrations.FILE).read_text(encoding="utf-8"))
    assert recorded
    assert {name: migrations.checksums(ROOT).get(name) for name in recorded} == recorded


def test_later_migrations_are_listed_and_unchanged():
    files = [migrations.UNRELEASED, RECORDED / RELEASES[-1] / migrations.FILE]
    unreleased, released = (json.loads(file.read_text(encoding="utf-8")) for file in files)
    assert migrations.checksums(ROOT) == unreleased | released


@each_dump()
async def test_retry_many_retries_only_what_was_never_retried(url, dump):
    async with connect(url, worker=False) as client:
        runs = databases.manifest_of(dump)["runs"]
        names = ("failed_and_not_retried", "failed_in_a_hosted_task", ": failed")
        left = [run_id for name, run_id in runs.items() if name.endswith(names)]
        assert sorted(one.run_id for one in await client.retry_many()) == sorted(left)


@each_dump()
async def test_a_child_that_its_parent_retried_counts_as_continued(url, dump):
    async with connect(url, worker=False) as client:
        children = await client.runs(status="failed", children=True)
        assert Counter((one.workflow, bool(one.successor)) for one in children) == {
            ("order", True): 1,
            ("payment", True): 2,
            ("failing", False): 3,
        }


@OF_THE_FIRST
async def test_a_retried_run_names_its_newest_retry(url, dump):
    async with connect(url, worker=False) as client:
        newest = await run_of(client, dump, "retried_twice")
        with pytest.raises(AlreadyRetriedError, match=newest.id):
            await (await client.get(newest.snapshot.origin.run_id)).retry()


@OF_THE_FIRST
async def test_statistics_count_the_continued_runs(url, dump):
    async with connect(url, worker=False) as client:
        [payments] = [one for one in (await client.statistics()).workflows if one.workflow == "payment"]
        assert payments.continued == len(await client.runs(workflow="payment", status="failed", continued=True)) == 6


@OF_THE_FIRST
async def test_an_idempotency_key_leads_to_the_last_retry(url, dump):
    async def payment(ctx: Context, name: str): ...

    async with connect(url, worker=False) as client:
        started = await Workflow(payment).with_options(key="order-1").start("chain")
        assert started.id == (await run_of(client, dump, "chain_of_retries")).id


@OF_THE_FIRST
async def test_an_old_run_is_found_by_its_label(url, dump):
    async with connect(url, worker=False) as client:
        [found] = await client.runs(label="customer=Ann", children=False)
        assert found.id == (await run_of(client, dump, "failed_and_not_retried")).id


@each_dump()
async def test_four_eyes_excludes_who_started_or_forked_an_old_run(url, dump):
    async with connect(url, worker=False) as client:
        fork = await run_of(client, dump, "started_by_sam_and_forked_by_tom")
        assert fork.requests[0].started_by == ('Tom "T" Ünal', "sam")


@OF_THE_FIRST
@pytest.mark.parametrize(("person", "is_asked"), [("@bob", True), ("bob", False)])
async def test_an_at_sign_in_an_old_request_is_part_of_the_name(url, dump, person, is_asked):
    async with connect(url, worker=False) as client:
        run = await run_of(client, dump, "at_sign_quorum")
        assert bool(await client.requests(person=person, run_id=run.id)) is is_asked


@OF_THE_FIRST
async def test_a_new_group_cannot_answer_for_the_person_of_that_name(url, dump):
    async with connect(url, worker=False) as client:
        await services_of(client).users.add("eve", ["approver"], groups=["bob"], by="ann")
        with pytest.raises(NotAnApproverError):
            await (await run_of(client, dump, "at_sign_quorum")).approve(by="eve")


@each_dump(started_by="62416b8")
async def test_a_stored_group_stays_a_group(url, dump):
    async with connect(url, worker=False) as client:
        with pytest.raises(InvalidNameError):
            await (await run_of(client, dump, "group_quorum")).approve(by="@finance")


@each_dump(started_by="f22270a5")
async def test_a_repeated_call_gets_its_stored_reply(url, dump):
    async with connect(url, worker=False) as client:
        run = await run_of(client, dump, "waiting_for_a_call")
        assert await run.call("add", "tea", id="tea", timeout=PATIENCE_S) == Decimal("1.50")


@each_dump(started_by="f22270a5")
async def test_a_repeated_call_gets_its_stored_rejection(url, dump):
    async with connect(url, worker=False) as client:
        run = await run_of(client, dump, "answered_calls: failed")
        with pytest.raises(CallError, match="sold out"):
            await run.call("add", "gold", id="gold", timeout=PATIENCE_S)
