"""Facts that the documents state by hand agree with the code."""

import re
import tomllib
from pathlib import Path

import pytest

from osprotocol import __version__
from osprotocol._foundation import limits
from osprotocol.server.http.middleware import LARGE_BODY_BYTES
from osprotocol.server.settings import ServerSettings
from tests.files import TOP_DOCUMENTS, own_files

ROOT = Path(__file__).resolve().parents[2]


def text_of(path):
    return (ROOT / path).read_text(encoding="utf-8")


PROJECT = tomllib.loads(text_of("pyproject.toml"))["project"]


@pytest.mark.slow
def test_nothing_installs_by_the_unpublished_name():
    by_name = re.compile(r"""(pip|pipx|uv) (install|add)( -\S+)* ['"]?osprotocol(?![-\[])|osprotocol\[[^]]*](?! @)""")
    patterns = (*TOP_DOCUMENTS, "docs/**/*.md", "examples/*.py", "benchmarks/*.py", "src/**/*.py", "src/**/*.html")
    assert [path for pattern in patterns for path in own_files(ROOT, pattern) if by_name.search(text_of(path))] == []


def test_the_installation_page_names_every_extra():
    assert [one for one in PROJECT["optional-dependencies"] if f"`{one}`" not in text_of("docs/installation.md")] == []


def test_the_version_is_the_same_everywhere():
    wheels = re.findall(r"osprotocol-(\S+)-py3", text_of("docs/installation.md") + text_of("docs/deploy.md"))
    assert {*wheels, PROJECT["version"]} == {__version__}


def test_the_proxy_lets_the_largest_request_through():
    assert int(re.search(r"client_max_body_size (\d+)m", text_of("deploy/nginx.conf"))[1]) << 20 >= LARGE_BODY_BYTES


def test_the_configuration_has_every_variable():
    source = "".join(text_of(path) for path in own_files(ROOT, "src/osprotocol/**/*.py"))
    variables = set(re.findall(r'"(OSP_[A-Z_]*[A-Z])"', source)) - {"OSP_THREADS"}  # a Django setting
    assert [one for one in sorted(variables) if f"`{one}`" not in text_of("docs/configuration.md")] == []


def test_the_design_names_every_table():
    schema = "".join(text_of(path) for path in own_files(ROOT, "src/osprotocol/_sqlite/sql/[rb]*.sql"))
    assert [one for one in re.findall(r"CREATE TABLE (\w+)", schema) if f"`{one}`" not in text_of("DESIGN.md")] == []


@pytest.mark.parametrize(
    ("path", "statement"),
    [
        ("docs/security.md", f"| {ServerSettings().streams_per_person} for each person"),
        ("docs/http-api.md", f" {ServerSettings().streams_per_person} open streams"),
        ("README.md", f"{limits.EVENTS_PER_RUN:,} events, and a value can be up to {limits.VALUE_BYTES >> 20} MiB"),
    ],
)
def test_a_stated_limit_is_the_real_one(path, statement):
    assert statement in text_of(path)
