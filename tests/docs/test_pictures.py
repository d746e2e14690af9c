"""The pictures of the documents: small, shown somewhere, and all that is shown is there."""

import itertools
import re
from pathlib import Path

from osprotocol.errors import OSProtocolError
from tests.files import documents, own_files
from tests.lifecycle.situations import COMMANDS, SITUATIONS

ROOT = Path(__file__).resolve().parents[2]
PICTURES = ROOT / "docs" / "pictures"
MOST_BYTES = 200_000


def shown() -> set[str]:
    texts = [path.read_text(encoding="utf-8") for path in documents()]
    return {name for text in texts for name in re.findall(r"!\[[^\]]+\]\((?:docs/)?pictures/([^)]+)\)", text)}


def test_every_picture_is_small() -> None:
    """None has more than 200 kB."""
    assert not [path.name for path in own_files(PICTURES, "*.png") if path.stat().st_size > MOST_BYTES]


def test_every_picture_is_shown_and_there() -> None:
    """Each has its place in a document, with words for those who cannot see it."""
    assert {path.name for path in own_files(PICTURES, "*")} == shown()


def transitions() -> set[tuple[str, str]]:
    """Return each change of status that any command makes in any situation."""
    changes = set[tuple[str, str]]()
    for make_command, make_story in itertools.product(COMMANDS.values(), SITUATIONS.values()):
        story = make_story()
        before = story.state.status
        try:
            story.do(make_command(story))
        except OSProtocolError:
            continue
        changes.add((before.value, story.state.status.value))
    return {(before, after) for before, after in changes if before != after}


def test_the_diagram_of_statuses_has_an_arrow_for_each_transition_and_no_other() -> None:
    arrows = re.findall(r'data-from="(.+?)" data-to="(.+?)"', (PICTURES / "statuses.svg").read_text(encoding="utf-8"))
    assert {(source, target) for sources, target in arrows for source in sources.split()} == transitions()


def test_no_diagram_needs_a_renderer_from_the_network() -> None:
    assert not [path.name for path in documents() if "```mermaid" in path.read_text(encoding="utf-8")]
