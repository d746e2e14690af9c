"""The tables of `docs/events.md`, made from one example of every event."""

import json

from tests.protocol.event_samples import SAMPLES


def reference() -> str:
    """Every type of event: when it happens, what its data holds, and an example."""
    lines: list[str] = []
    for title, samples in SAMPLES.items():
        lines += [f"## {title}", "", "| Event | When | Fields of `data` |", "|---|---|---|"]
        for type, sample in samples.items():
            fields = [f"`{names.replace(', ', '`, `')}`: {meaning}" for names, meaning in sample.fields.items()]
            lines.append(f"| `{type}` | {sample.meaning} | {'<br>'.join(fields)} |")
        lines += ["", "```json", *(json.dumps({"type": type, **one.wire}) for type, one in samples.items()), "```", ""]
    return "\n".join(lines)
