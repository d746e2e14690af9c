"""The stored labels of a run: those that users see, and those that its children and started runs inherit."""

from __future__ import annotations

import json
from typing import Final

INHERITED: Final = "="
"""No label's name has this character. The stored label of this name joins the names of the inherited ones with it."""


def visible(labels: dict[str, str]) -> dict[str, str]:
    """Return the labels without those in which we store something else."""
    return {name: value for name, value in labels.items() if name and "=" not in name}


def inherited(stored: str) -> dict[str, str]:
    """Return the labels that a run passes on."""
    labels = json.loads(stored)
    return {name: labels[name] for name in labels[INHERITED].split(INHERITED)} if INHERITED in labels else {}
