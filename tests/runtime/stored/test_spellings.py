"""The codecs read what the releases have stored, and no other code knows their spellings."""

import re
import sqlite3
from contextlib import closing

import pytest

from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.fingerprints import format_fingerprint, with_details
from osprotocol._runtime.stored.markers import is_marker, parse_marker
from tests.files import ROOT, own_files
from tests.releases import dumps
from tests.releases.catalog import require_recordings

SRC = ROOT / "src" / "osprotocol"
USERS = ("_runtime/", "_engine/runs/", "_engine/worker/", "agents/", "testing/", "server/auth/")
SPELLING = re.compile(
    r'"osprotocol (cleanup|draws|unread|first|declined|old|job|swap|agents|verdict|call)\b'
    r"|@lost|@#|@\("
    r'|\.(stored_)?digest( or ""\))?(\[|\.(r?partition|r?split|startswith|endswith|find)\()'
    r'|" (not )?in \(?[\w.]+\.digest\b'
)


@pytest.fixture(scope="module")
def released_events():
    """The types, names and digests in the journals that the releases have written."""
    require_recordings()
    found = set()
    for path in own_files(ROOT / "tests/releases/recorded", f"*/*/sqlite*{dumps.SUFFIX}"):
        with closing(sqlite3.connect(":memory:")) as database:
            database.executescript(dumps.read(path))
            found.update(database.execute("SELECT type, name, digest FROM journal"))
    return found


def test_the_fields_of_every_released_digest_give_its_text_again(released_events):
    records = [Recorded(type.partition(".")[0], name, digest) for type, name, digest in released_events if digest]
    calls = [record for record in records if record.kind in ("step", "child", "request")]
    assert len(calls) > 1_000
    for call in calls:
        assert with_details(format_fingerprint(call.fingerprint), call.details) == call.stored_digest


def test_every_released_marker_is_known(released_events):
    names = {name for type, name, _ in released_events if type == "patch.taken" and is_marker(name)}
    assert len(names) > 50
    assert {parse_marker(name).name for name in names} == names


def test_only_the_codecs_spell_digests_and_markers():
    found = [
        f"{name}: {match[0]}"
        for path in own_files(SRC, "**/*.py")
        if (name := path.relative_to(SRC).as_posix()).startswith(USERS) and not name.startswith("_runtime/stored/")
        for match in SPELLING.finditer(path.read_text(encoding="utf-8"))
    ]
    assert not found


@pytest.mark.parametrize(
    "code", ['(r.digest or "")[:16]', '"~" in r.digest', 'r.digest.split("@")', '"osprotocol old "']
)
def test_such_a_spelling_is_recognized(code):
    assert SPELLING.search(code)
