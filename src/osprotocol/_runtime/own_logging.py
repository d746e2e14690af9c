"""Enables the application's own log lines in runs, without changing the level of any logger."""

from __future__ import annotations

import logging
import sys
from collections.abc import Callable
from typing import Final

from osprotocol._foundation.packages import (
    INSTRUMENTATION,
    application_packages,
    is_infrastructure,
    is_installed,
    package_of,
)
from osprotocol._introspection.stacks import calling_module

_FRONT_ENDS: Final = INSTRUMENTATION | {"logging", "loguru", "structlog"}
"""Packages that log for their callers."""

lowest_level = sys.maxsize
"""The lowest ``log_level`` of the open workers."""


def loggers_reached(logger: logging.Logger) -> list[logging.Logger]:
    """Return a logger, and those to which its records propagate."""
    return [logger, *(loggers_reached(logger.parent) if logger.propagate and logger.parent else ())]


def is_only_for_runs(logger: logging.Logger, level: int) -> bool:
    """Return whether workers store a level that nothing but the root logger's level disables."""
    if not lowest_level <= level < logging.root.level or level <= logger.manager.disable or logger.disabled:
        return False
    while logger.parent is not None and not logger.level:
        logger = logger.parent
    return logger is logging.root


def enabling(original: Callable[..., bool], is_in_run: Callable[[], object]) -> Callable[..., bool]:
    """Return a wrapper of `Logger.isEnabledFor`."""

    def is_enabled_for(self: logging.Logger, level: int) -> bool:
        if original(self, level):
            return True
        if level < lowest_level or not is_in_run() or not is_only_for_runs(self, level):
            return False
        module = calling_module(skipped_packages=_FRONT_ENDS)
        is_library = is_installed(module) or is_infrastructure(module)
        return not is_library or not application_packages.isdisjoint(map(package_of, (module, self.name)))

    return is_enabled_for
