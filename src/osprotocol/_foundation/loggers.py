"""Keeps our loggers enabled when the application configures logging.

`dictConfig` and `fileConfig` by default disable each existing logger that they do not name, and ours exist before the
application is imported. They have no hook, but they visit the loggers in the order of their names. So a marker before
ours notes which are enabled, and a marker after them enables those again. One that was disabled on purpose stays so.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

_kept_names: set[str] = set()
_enabled: list[logging.Logger] = []


class _Marker(logging.Logger):
    """Logs nothing, and calls a function whenever it is disabled."""

    def __init__(self, name: str, on_disable: Callable[[], None]) -> None:
        super().__init__(name)
        self.parent = logging.root
        self._on_disable = on_disable

    def __setattr__(self, name: str, value: object) -> None:
        super().__setattr__(name, value)
        if name == "disabled" and value:
            self._on_disable()


def keep_enabled(*names: str) -> None:
    """Exempt loggers and their children from ``disable_existing_loggers``."""
    _kept_names.update(names)
    for marker in (_Marker("_osprotocol", _note_enabled), _Marker("~osprotocol", _enable_again)):
        logging.root.manager.loggerDict.setdefault(marker.name, marker)


def _note_enabled() -> None:
    prefixes = tuple(f"{name}." for name in _kept_names)
    logger_by_name = logging.root.manager.loggerDict.copy()
    kept = [logger for name, logger in logger_by_name.items() if f"{name}.".startswith(prefixes)]
    _enabled[:] = [logger for logger in kept if isinstance(logger, logging.Logger) and not logger.disabled]


def _enable_again() -> None:
    while _enabled:
        _enabled.pop().disabled = False
