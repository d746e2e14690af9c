"""Enables the application's own log lines inside runs, without changing the level of any logger.

The root logger's default level is WARNING, so a step's ``logger.info(...)`` would never reach the run's log. Lowering
that level would also enable the lines of libraries, and of code outside runs. Instead, workers
(`_engine/worker/log_capture.py`) and step processes wrap `Logger.isEnabledFor` with `wrap_is_enabled_for`.
"""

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
"""Packages that log on behalf of their callers. Their frames are skipped to find the module that logs."""

HANDLED: Final = "_osp_is_handled"
"""Marks a record that `osp` must not print, because it has done so, or a handler in a step's process has got it."""

lowest_level = sys.maxsize
"""The lowest ``log_level`` among the open workers, which set it; `sys.maxsize` if there is no worker."""


def propagation_chain(logger: logging.Logger) -> list[logging.Logger]:
    """Return a logger, followed by the ancestors to which its records propagate."""
    return [logger, *(propagation_chain(logger.parent) if logger.propagate and logger.parent else ())]


def has_other_handler(record: logging.LogRecord, own: logging.Handler) -> bool:
    """Return whether a record reaches a handler besides `own`. For a run's record, it must be one that may print."""
    loggers = propagation_chain(logging.getLogger(record.name))
    others = [handler for logger in loggers for handler in logger.handlers if handler is not own]
    if not hasattr(record, "run_id"):
        return bool(others)
    return any(record.levelno >= handler.level and not _is_silent(handler) for handler in others)


def _is_silent(handler: logging.Handler) -> bool:
    if isinstance(handler, logging.FileHandler):
        return not handler.baseFilename.startswith(("/dev/std", "/dev/fd/", "/dev/tty", "/proc/"))
    return type(handler).__name__ in ("NullHandler", "SMTPHandler", "AdminEmailHandler")  # The last is Django's.


def is_only_for_runs(logger: logging.Logger, level: int) -> bool:
    """Return whether a line of this level is disabled on `logger` only by the root's level, yet workers store it.

    For example, that holds for INFO if a worker's ``log_level`` is INFO and the root logger has WARNING. A level that
    the application has set on the logger or on another of its ancestors is respected, as is `logging.disable`.
    """
    if not lowest_level <= level < logging.root.level:
        return False
    # `manager.disable` is the level that was passed to `logging.disable`.
    if level <= logger.manager.disable or logger.disabled:
        return False
    # Find the logger that determines the effective level.
    while logger.parent is not None and not logger.level:
        logger = logger.parent
    return logger is logging.root


def wrap_is_enabled_for(original: Callable[..., bool], is_in_run: Callable[[], object]) -> Callable[..., bool]:
    """Return a wrapper of `Logger.isEnabledFor` that also enables the application's lines inside runs.

    Args:
        original: the method to wrap.
        is_in_run: returns a true value if the calling code belongs to a run.
    """

    def is_enabled_for(self: logging.Logger, level: int) -> bool:
        if original(self, level):
            return True
        if level < lowest_level or not is_in_run() or not is_only_for_runs(self, level):
            return False
        module = calling_module(skipped_packages=_FRONT_ENDS)
        # The lines of libraries stay disabled.
        is_library = is_installed(module) or is_infrastructure(module)
        if not is_library:
            return True
        # The application may itself be installed, so its packages count too, by the calling module or by the logger's
        # name.
        return not application_packages.isdisjoint(map(package_of, (module, self.name)))

    return is_enabled_for
