"""`disable_existing_loggers` spares our loggers."""

import io
import logging
import logging.config

import pytest

from osprotocol._foundation.loggers import keep_enabled

_FILE = "[loggers]\nkeys=root\n[handlers]\nkeys=\n[formatters]\nkeys=\n[logger_root]\nhandlers=\n"


@pytest.fixture
def logger(monkeypatch):
    """Returns loggers of a tree that no other test sees."""
    root = logging.RootLogger(logging.WARNING)
    monkeypatch.setattr(logging, "root", root)
    monkeypatch.setattr(logging.Logger, "manager", logging.Manager(root))
    monkeypatch.setattr(logging.config, "_clearExistingHandlers", lambda: None)
    keep_enabled()
    return logging.getLogger


@pytest.mark.parametrize(
    "configure",
    [
        lambda: logging.config.dictConfig({"version": 1}),
        lambda: logging.config.dictConfig({"version": 1, "loggers": {"osprotocol.access": {}}}),
        lambda: logging.config.fileConfig(io.StringIO(_FILE)),
    ],
    ids=["dict", "dict that names a child", "file"],
)
def test_only_other_loggers_are_disabled(logger, configure):
    loggers = [logger(name) for name in ("osprotocol", "osprotocol.server", "osprotocol_plugin", "shop")]
    configure()
    assert [each.name for each in loggers if each.disabled] == ["osprotocol_plugin", "shop"]


def test_a_logger_that_was_disabled_on_purpose_stays_so(logger):
    logger("osprotocol").disabled = True
    logging.config.dictConfig({"version": 1})
    assert logger("osprotocol").disabled


def test_a_level_that_is_set_by_name_applies(logger):
    child = logger("osprotocol.server")
    logging.config.dictConfig({"version": 1, "loggers": {"osprotocol": {"level": "CRITICAL"}}})
    assert not child.isEnabledFor(logging.ERROR)
