"""Keeps osprotocol's loggers enabled when the application configures logging.

By default, `dictConfig` and `fileConfig` disable every existing logger that the configuration does not name, and
osprotocol's loggers exist before the application is imported. These functions offer no hook, but they visit the loggers
in the order of their names. So two dummy loggers, the *markers*, act as hooks: the one that sorts first records which
loggers are enabled, and the one that sorts last enables those again. A logger that was disabled on purpose stays
disabled.
"""

import logging
from collections.abc import Callable

_protected_names: set[str] = set()
_enabled: list[logging.Logger] = []
"""The protected loggers that were enabled when the current configuration call reached the first marker."""


class _Marker(logging.Logger):
    """A dummy logger that calls a function whenever its `disabled` attribute is set to True."""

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
    _protected_names.update(names)
    # "_" sorts before all lower-case letters, and "~" after them.
    for marker in (_Marker("_osprotocol", _record_enabled), _Marker("~osprotocol", _enable_again)):
        logging.root.manager.loggerDict.setdefault(marker.name, marker)


def _record_enabled() -> None:
    prefixes = tuple(f"{name}." for name in _protected_names)
    logger_by_name = logging.root.manager.loggerDict.copy()
    protected = [logger for name, logger in logger_by_name.items() if f"{name}.".startswith(prefixes)]
    # `loggerDict` also holds placeholders for the parents of loggers, which the `isinstance` check skips.
    _enabled[:] = [logger for logger in protected if isinstance(logger, logging.Logger) and not logger.disabled]


def _enable_again() -> None:
    while _enabled:
        _enabled.pop().disabled = False
