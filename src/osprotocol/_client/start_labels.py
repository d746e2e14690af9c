"""The labels that a start gets from its caller: from the run that executes there, and from `@on_start` hooks."""

from __future__ import annotations

from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import replace
from typing import Any

from osprotocol._definition import hooks
from osprotocol._definition.callables import qualified_name
from osprotocol._lifecycle.labels import RunLabels
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunOptions, _is_uuid, _problem_of_labels
from osprotocol.workflow import OwnCode, Workflow, running

callback_labels: ContextVar[str | None] = ContextVar("osprotocol_callback_labels", default=None)
"""The stored labels of the run whose callback executes here."""


def with_caller_labels(workflow: Workflow[..., Any], options: RunOptions) -> RunOptions:
    """Return the options with those labels. Its own values take precedence, and then those of the hooks.

    Workflow code and callbacks only inherit: `@around_step` has not restored their context, so a hook would miss it.
    """
    hooks.import_deferred()
    here, stored = running.get(), callback_labels.get()
    is_callers_context = stored is None if here is None else not isinstance(here, OwnCode)
    if here is not None:
        stored = (here.context if isinstance(here, OwnCode) else here)._labels
    labels = {} if stored is None else RunLabels.parse(stored).inherited
    for hook in tuple(hooks.start_hooks.values()) if is_callers_context else ():
        labels |= _checked(hook(workflow), f"the result of on_start hook {qualified_name(hook)}")
    if not labels:
        return options
    names = tuple(dict.fromkeys((*options.inherited_labels, *labels)))
    return replace(options, labels={**labels, **options.labels}, inherited_labels=names)


def _checked(given: Any, what: str) -> dict[str, str]:
    if given is not None and not isinstance(given, Mapping):
        raise InvalidOptionError(what, f"must be a dict of labels or None, not {type(given).__name__}")
    labels = {}
    for name, value in (given or {}).items():
        if not isinstance(name, str) or not (isinstance(value, str | int | None) or _is_uuid(value)):
            problem = f"label {name!r} must be named by a string and be a string, an integer or a UUID"
            raise InvalidOptionError(what, f"{problem}, not {type(value).__name__}")
        if value is not None:
            labels[name] = str.__str__(value) if isinstance(value, str) else str(value)
    if found := _problem_of_labels(labels):
        raise InvalidOptionError(what, found)
    return labels
