"""Parts of the package that need more than it installs by itself."""

import importlib
import re
import sys
import tomllib
from pathlib import Path
from types import ModuleType

import pytest

from osprotocol._foundation.extras import MODULES_BY_EXTRA, require_extra
from osprotocol.errors import MissingExtraError

PROJECT = tomllib.loads(Path(__file__).parents[1].with_name("pyproject.toml").read_text(encoding="utf-8"))["project"]

_MODULES = {"openai_agents": "agents", "opentelemetry_api": "opentelemetry", "pydantic_ai_slim": "pydantic_ai"}
"""What a requirement installs, where that has another name."""


def required(extra: str) -> set[str]:
    """The modules that an extra installs, those of extras that it names included."""
    found: set[str] = set()
    for line in PROJECT["optional-dependencies"][extra]:
        more = re.match(r"osprotocol\[(.+)\]", line)
        if more is not None:
            found.update(*(required(one) for one in more[1].split(",")))
        else:
            name = re.split(r"[<>=\[; ]", line)[0].replace("-", "_")
            found.add(_MODULES.get(name, name))
    return found


@pytest.mark.parametrize("extra", MODULES_BY_EXTRA)
def test_an_extra_is_what_the_project_says(extra: str) -> None:
    """The table of modules and the one of requirements agree."""
    assert set(MODULES_BY_EXTRA[extra]) == required(extra)


@pytest.mark.parametrize("extra", MODULES_BY_EXTRA)
def test_a_missing_extra_is_named_with_what_installs_it(extra: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whichever of its modules is not there."""
    *others, module = MODULES_BY_EXTRA[extra]
    for other in set(others) - sys.modules.keys():  # the agent frameworks may not be installed
        monkeypatch.setitem(sys.modules, other, ModuleType(other))
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(MissingExtraError, match=rf"{module}, .* pip install '\.\[{extra}\]'"):
        require_extra(extra, "this")


def test_the_server_says_what_it_needs(monkeypatch: pytest.MonkeyPatch) -> None:
    """Also to a program that imports it, and as an ImportError, which programs expect there."""
    monkeypatch.setitem(sys.modules, "fastapi", None)
    monkeypatch.delitem(sys.modules, "osprotocol.server", raising=False)
    with pytest.raises(ImportError, match=r"pip install '\.\[server\]'"):
        importlib.import_module("osprotocol.server")
