"""Each scenario runs on the bridge with both engines, and on Celery's own worker, which is the specification."""

import shutil
from contextlib import ExitStack, closing

import pytest

from tests.celery.site import Site
from tests.celery.versions import environment_for
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import new_schema

BRIDGES = [pytest.param("sqlite", marks=pytest.mark.slow), pytest.param("postgres", marks=pytest.mark.postgres)]
REFERENCE = pytest.param("reference", marks=pytest.mark.long)

bridge_only = pytest.mark.parametrize("broker", BRIDGES)
sqlite_only = pytest.mark.parametrize("broker", BRIDGES[:1])
# For a scenario that starts a worker and does not depend on the engine.
once_in_ci = pytest.mark.parametrize(
    "broker", [REFERENCE, BRIDGES[0], pytest.param("postgres", marks=pytest.mark.long)]
)


@pytest.fixture(params=[REFERENCE, *BRIDGES])
def broker(request):
    return request.param


@pytest.fixture
def _build(broker, celery_version, request, tmp_path_factory):
    if not shutil.which("redis-server"):
        pytest.skip("there is no redis-server here")

    def build(**options):
        options["environment"] = environment_for(celery_version) | (options.get("environment") or {})
        folder = tmp_path_factory.mktemp("shop")
        if broker == "postgres":
            return Site(folder, f"{request.getfixturevalue('server').url}?schema={new_schema()}", **options)
        return Site(folder, str(folder / "runs.db") if broker == "sqlite" else None, **options)

    return build


@pytest.fixture
def new_site(_build):
    """Makes a site for this test alone, from the options of `Site`. No worker runs yet."""
    with ExitStack() as stack:
        yield lambda **options: stack.enter_context(closing(_build(**options)))


def _keep_sites():
    sites = {}
    yield sites
    for site in sites.values():
        site.close()


_session_sites = pytest.fixture(_keep_sites, scope="session", name="_session_sites")
_module_sites = pytest.fixture(_keep_sites, scope="module", name="_module_sites")


@pytest.fixture
def shared_site(broker, request, _build, _session_sites, _module_sites):
    """Returns a site with a worker of two processes, which a file's tests share if they give the same options."""
    used, failures = [], request.session.testsfailed

    def get(**options):
        sites, key = _module_sites if options else _session_sites, (broker, repr(options))
        used.append((sites, key))
        if key not in sites:
            sites[key] = _build(**options)
            sites[key].start()
        return sites[key]

    yield get
    for sites, key in used:
        if key in sites:
            sites[key].release()
            if request.session.testsfailed > failures:  # the next test should not fail for the same reason
                sites.pop(key).close()


@pytest.fixture
def site(shared_site):
    """The site that all tests share. Leave its worker running."""
    return shared_site()
