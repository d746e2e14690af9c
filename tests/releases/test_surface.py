"""Nothing that a release offered disappears."""

import re
from abc import ABC, abstractmethod
from dataclasses import fields
from functools import cache
from unittest import mock

import pytest

from osprotocol import RunOptions
from osprotocol._compat import NEWER_OPTIONS
from osprotocol.protocol._camel import to_camel
from tests.releases import describe, surface
from tests.releases.catalog import RELEASES, ROOT

UPGRADING = (ROOT / "docs" / "upgrading-from-0.1.md").read_text(encoding="utf-8")
LISTED = UPGRADING.partition("\n## Breaking changes within 0.1\n")[2].partition("\n## ")[0]

BROKEN_BY_62416B8 = {
    "extra restate": "`[restate]`",
    "variable OSP_RESTATE_": "`OSP_RESTATE_*`",
    "variable OSP_RESTATE_IDENTITY_KEYS": "`OSP_RESTATE_*`",
    "osprotocol:Run()": "`Run(...)`",
    "osprotocol.client:Client.requests async": "`client.requests`",
    "osprotocol.client:List": "`client.List`",
    "osprotocol.context:running_step": "`context.running_step`",
    "osprotocol.engine:Engine.watch": "`Engine.watch`",
    "osprotocol.engine:Update()": "`engine.Update(...)`",
    "osprotocol.errors:DuplicateRequestError(problem=)": "The wording of errors",
    "osprotocol.execution:Execution.wait_for_approval(message=)": '"Go on?"',
    "osprotocol.protocol.retry:Retry(backoff=)": 'backoff="none"',
    "osprotocol.protocol.retry:Retry(jitter=)": "jitter=0",
    "osprotocol.protocol.retry:Retry(max_delay_ms=)": "max_delay_ms=None",
    "osprotocol.server.settings:ServerSettings(streams_per_person=)": "streams_per_person=6",
    "osprotocol.testing.client:VirtualClient()": "`VirtualClient(...)`",
    "osprotocol.testing.client:VirtualClient.requests async": "`client.requests`",
    "osprotocol.testing.client:VirtualClient.url": "`VirtualClient.url`",
    "osprotocol.testing.client:connect(linger_ms=)": "linger_ms=1000",
    "osprotocol.testing.conformance": "`testing.conformance`",
    "osprotocol.testing.served": "`testing.served`",
    "osprotocol.workflow:Workflow.make_run()": "`Workflow.make_run(...)`",
}
"""What 376b92e had and 62416b8 lacks, with the words under which the upgrade guide lists it. This never grows."""
SAME_MEANING = {"osprotocol.connect:connect(worker=)"}
"""The default was None, which meant True."""


def breaks_of(release):
    names = surface.recorded(release, "python")
    # tests/agents checks the modules that need a framework.
    wanted = {name: names[name] for name in names if not name.startswith(surface.FRAMEWORK_MODULES)}
    # The backend for Django's tasks asks at import whether the project uses the backport, and here is no project.
    with mock.patch("django.apps.apps.is_installed", return_value=False):
        found = surface.python_breaks(wanted)
    for part, entries in today().items():
        found |= surface.breaks(surface.recorded(release, part), entries)
    return found


@cache
def today():
    return {"commands": describe.commands(), "routes": describe.routes(), "package": describe.package(ROOT)}


def test_the_first_release_lost_only_what_62416b8_broke():
    assert breaks_of("376b92e").keys() == BROKEN_BY_62416B8.keys() | SAME_MEANING


@pytest.mark.slow
@pytest.mark.parametrize("release", RELEASES[1:])
def test_a_later_release_lost_nothing(release):
    assert breaks_of(release) == {}


def test_the_upgrade_guide_lists_every_break():
    assert [name for name, words in BROKEN_BY_62416B8.items() if words not in LISTED] == []


def test_the_list_of_breaks_never_grows():
    rows = re.findall(r"^\| .*\n(?!\|-)", LISTED, re.MULTILINE)
    assert len(BROKEN_BY_62416B8) <= 22
    assert len(rows) <= 40


def unlisted_names(checkout):
    """Public module-level names that no release had and that the references do not list."""
    known = {name for release in RELEASES for name in surface.recorded(release, "python")}
    references = "".join((ROOT / "docs" / page).read_text(encoding="utf-8") for page in ("python.md", "errors.md"))
    listed = re.findall(r"`(?:await |@)?(?:(?:agents|testing)\.(?:\w+\.)?)?(\w+)[(`]", references)
    return {
        f"{module}:{name}"
        for module, path in describe.public_modules(checkout)
        for name in describe.defined_in(path)
        if describe.PUBLIC_ENTRY_POINTS.get(module) is None and name not in listed
    } - known


@pytest.mark.slow
def test_a_new_name_is_private_or_documented():
    assert unlisted_names(ROOT) == set()


def test_a_new_public_name_is_noticed(tmp_path):
    (package := tmp_path / "src" / "osprotocol").mkdir(parents=True)
    (package / "workflow.py").write_text("mark_step = 1\nbrand_new = 2\n_hidden = 3\n")
    assert unlisted_names(tmp_path) == {"osprotocol.workflow:brand_new"}


def released(first, second=1, *, third=None): ...


async def made_async(first, second=1, *, third=None): ...


@pytest.mark.parametrize(
    "changed",
    [
        pytest.param(lambda first, *, second=1, third=None: None, id="keyword-only"),
        pytest.param(lambda first, /, second=1, *, third=None: None, id="positional-only"),
        pytest.param(lambda first, other=1, *, third=None: None, id="renamed"),
        pytest.param(lambda first, new=0, second=1, *, third=None: None, id="shifted"),
        pytest.param(lambda first, second=1: None, id="removed"),
        pytest.param(lambda first, second=1, *, third=None, new: None, id="required"),
        pytest.param(lambda first, second=2, *, third=None: None, id="default"),
        pytest.param(made_async, id="async"),
        pytest.param(property(), id="property"),
    ],
)
def test_a_changed_signature_is_a_break(changed):
    assert list(surface.differences(describe.details_of(released), changed))


def test_a_new_optional_parameter_is_no_break():
    assert not list(surface.differences(describe.details_of(released), lambda first, second=1, new=0, third=None: None))


def test_a_new_abstract_method_is_a_break():
    class Context(ABC):
        __module__ = "osprotocol.context"

        @abstractmethod
        def new(self): ...

    assert dict(surface.differences({"abstract": []}, Context)) == {" subclass": "must now implement ['new']"}


@pytest.mark.parametrize("name", ["osprotocol.gone", "osprotocol:gone", "osprotocol:Client.gone"])
def test_a_missing_python_name_is_a_break(name):
    assert surface.python_breaks({name: {}}) == {name: "is gone"}


@pytest.mark.parametrize(
    ("part", "name", "details"),
    [
        ("commands", "osp run --detach", None),
        ("commands", "osp run --detach", {"flag": False}),
        ("commands", "osp run --new", {"required": True}),
        ("routes", "GET /api/v1/runs", None),
        ("routes", "GET /api/v1/runs query:status", None),
        ("routes", "POST /api/v1/runs body new", {"required": True}),
        ("routes", "Waiting kind", None),
        ("routes", "Waiting kind", {"types": ["integer"]}),
        ("package", "extra server", None),
    ],
)
def test_a_missing_or_stricter_entry_is_a_break(part, name, details):
    old = surface.recorded(RELEASES[-1], part)
    new = {key: value for key, value in (old | {name: details}).items() if value is not None}
    assert surface.breaks(old, new).keys() == {name}


def test_a_release_records_only_how_its_surface_differs(tmp_path):
    parts = {part: surface.recorded(RELEASES[-1], part) for part in ("python", "commands", "routes", "package")}
    parts["package"]["extra new"] = {}
    parts["routes"]["Waiting kind"] = {"types": ["integer"]}
    del parts["package"]["extra server"]
    surface.write(parts, tmp_path)
    assert sorted((tmp_path / "surface.jsonl").read_text(encoding="utf-8").splitlines()) == [
        '["package", "extra new", {}]',
        '["routes", "Waiting kind", {"types": ["integer"]}]',
    ]
    assert (tmp_path / "surface-removed.jsonl").read_text(encoding="utf-8") == '["package", "extra server"]\n'


def test_every_run_option_that_release_0_2_lacks_is_listed_as_newer():
    released = surface.recorded("762eaf45", "python")
    newer = [one.name for one in fields(RunOptions) if f"osprotocol.protocol.run:RunOptions.{one.name}" not in released]
    assert {name: to_camel(name) for name in newer} == NEWER_OPTIONS
