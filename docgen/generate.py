"""Writes the generated parts of the documents from the code, for `make docs`.

Everything between ``<!-- generated: NAME -->`` and ``<!-- end -->`` is replaced. A test fails when a part is not
current.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from functools import partial
from pathlib import Path

from docgen import blocking_types, cli_reference, event_reference, http_reference, limit_reference, python_reference
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._http.engine import HttpEngine
from osprotocol.errors import OSProtocolError
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from tests.files import ROOT
from tests.lab import guarantees
from tests.lifecycle.situations import COMMANDS, SITUATIONS, outcome
from tests.protocol.error_samples import SAMPLES

_PART = re.compile(r"(<!-- generated: (\w+) -->\n).*?(<!-- end -->)", re.DOTALL)
_SITUATIONS = (
    "pending",
    "executing",
    "sleeping",
    "waiting to retry",
    "waiting for an approval",
    "waiting for an approval, paused",
    "waiting for an input",
    "cancelling",
    "completed",
)
_ACTIONS = ("pause", "resume", "cancel", "approve", "respond", "retry now")


def table(head: list[str], rows: list[list[str]]) -> str:
    """A Markdown table."""
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines) + "\n"


def _cell(situation: str, command: str) -> str:
    found = outcome(situation, command)
    if found.startswith("! "):
        return "–"
    words = [word for word in found.split(", ") if word not in ("ready", "no event")]
    return ", ".join(words)


def actions() -> str:
    """What the common actions of people do in the common situations."""
    rows = [[situation, *(_cell(situation, action) for action in _ACTIONS)] for situation in _SITUATIONS]
    return table(["The run is", *_ACTIONS], rows)


def diagram() -> str:
    """The statuses and what leads from one to another, collected from every situation and command."""
    arrows: dict[tuple[str, str], list[str]] = {}
    for name, make in COMMANDS.items():
        for make_story in SITUATIONS.values():
            story = make_story()
            before = story.state.status
            try:
                story.do(make(story))
            except OSProtocolError:
                continue
            after = story.state.status
            known = arrows.setdefault((before, after), [])
            if before is not after and name not in known:
                known.append(name)
    lines = ["```mermaid", "stateDiagram-v2", "    [*] --> pending: start"]
    order = [status.value for status in RunStatus]
    for (before_name, after_name), names in sorted(arrows.items(), key=lambda one: [order.index(x) for x in one[0]]):
        if names:
            source, target = (name.replace("-", "_") for name in (before_name, after_name))
            lines.append(f"    {source} --> {target}: {' · '.join(names)}")
    lines += [f"    {status.value} --> [*]" for status in RunStatus if status in FINAL_STATUSES]
    return "\n".join([*lines, "```"]) + "\n"


def errors() -> str:
    """Every error: code, HTTP status, class, meaning, and what it says."""
    rows = []
    for sample in SAMPLES:
        found = type(sample)
        meaning = (found.__doc__ or "").splitlines()[0]
        rows.append([f"`{found.code}`", str(found.http_status), f"`{found.__name__}`", meaning, str(sample)])
    return table(["code", "HTTP", "class", "meaning", "says, for example"], rows)


_ABILITIES = {
    "callbacks": "Callbacks of one run, such as `with_options(on_complete=…)`",
    "backup": "`osp backup` writes everything to a file while runs continue",
    "workers": "`osp workers` lists the workers",
    "evict": "`osp evict` takes the runs away from a worker that hangs",
    "live_logs": "Log lines arrive while a run executes",
}


def engines() -> str:
    """The table of what each engine can do, from its own declaration."""
    kinds = (EmbeddedEngine, HttpEngine)
    assert all(set(_ABILITIES) == set(kind.capabilities) for kind in kinds), "each capability has its words here"
    rows = [
        [words, *("yes" if kind.capabilities[name] else "no" for kind in kinds)] for name, words in _ABILITIES.items()
    ]
    return table(["", "Embedded", "Over HTTP"], rows)


PARTS: dict[str, Callable[[], str]] = {
    "people": actions,
    "diagram": diagram,
    "engines": engines,
    "errors": errors,
    **{name: partial(str, text) for name, text in http_reference.parts().items()},
    "cli": cli_reference.reference,
    "variables": cli_reference.variables,
    "python": python_reference.reference,
    "events": event_reference.reference,
    "limits": limit_reference.reference,
    "lab": guarantees.figures,
    "deploys": guarantees.attention_rates,
}


def generated(text: str) -> str:
    """The document with its generated parts as the code makes them now."""
    return _PART.sub(lambda found: f"{found[1]}\n{PARTS[found[2]]()}\n{found[3]}", text)


def documents() -> list[Path]:
    """The documents that have generated parts."""
    pages = sorted([*ROOT.glob("docs/*.md"), *ROOT.glob("docs/http/*.md"), ROOT / "tests" / "lab" / "README.md"])
    return [path for path in pages if _PART.search(path.read_text(encoding="utf-8"))]


def write_all() -> None:
    """Write the types of the blocking client, and every document whose generated parts are out of date."""
    blocking_types.PATH.write_text(blocking_types.stub(), encoding="utf-8")
    for document in documents():
        old = document.read_text(encoding="utf-8")
        new = generated(old)
        if new != old:
            document.write_text(new, encoding="utf-8")
            print(f"{document.relative_to(ROOT)}: written anew")  # noqa: T201
