"""Adds the labels that a new run gets from the code that starts it.

There are two sources: the inherited labels of the run whose workflow code, step or callback is calling, and the user's
`@on_start` hooks, which typically read context variables such as the current tenant.
"""

from collections.abc import Mapping
from contextvars import ContextVar
from dataclasses import replace
from typing import Any

from osprotocol._definition import hooks
from osprotocol._definition.callables import qualified_name
from osprotocol._lifecycle.labels import RunLabels
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol.run import RunOptions, _is_uuid, _labels_problem
from osprotocol.workflow import OwnCode, Workflow, running

callback_labels: ContextVar[str | None] = ContextVar("osprotocol_callback_labels", default=None)
"""While a callback executes: the labels of its run, in their stored form."""


def with_caller_labels(workflow: Workflow[..., Any], options: RunOptions) -> RunOptions:
    """Return the options with the caller's labels added, and marked to be inherited in turn.

    Labels in `options` take precedence over those of hooks, which take precedence over inherited ones.
    """
    # Under Django, modules that define hooks may still have to be imported. Elsewhere this does nothing.
    hooks.import_deferred()
    running_code = running.get()
    # Call the hooks in application code and in steps, but not in callbacks or workflow code. There, `@around_step` has
    # not restored the context that a hook would read.
    if running_code is None:  # application code, or a callback
        stored_labels = callback_labels.get()
        should_call_hooks = stored_labels is None
    elif isinstance(running_code, OwnCode):  # workflow code
        stored_labels = running_code.context._labels
        should_call_hooks = False
    else:  # a step
        stored_labels = running_code._labels
        should_call_hooks = True
    # Of the calling run's labels, take only those that are marked as inherited.
    labels = {} if stored_labels is None else RunLabels.parse(stored_labels).inherited
    if should_call_hooks:
        for hook in tuple(hooks.start_hooks.values()):
            labels |= _validate_hook_labels(hook(workflow), f"the result of on_start hook {qualified_name(hook)}")
    if not labels:
        return options
    inherited_names = tuple(dict.fromkeys((*options.inherited_labels, *labels)))
    return replace(options, labels={**labels, **options.labels}, inherited_labels=inherited_names)


def _validate_hook_labels(hook_result: Any, source_name: str) -> dict[str, str]:
    """Validate the result of a hook, and return it with string values. Labels that are None are dropped."""
    if hook_result is not None and not isinstance(hook_result, Mapping):
        raise InvalidOptionError(source_name, f"must be a dict of labels or None, not {type(hook_result).__name__}")
    labels = {}
    for name, value in (hook_result or {}).items():
        if not isinstance(name, str) or not (isinstance(value, str | int | None) or _is_uuid(value)):
            problem = f"label {name!r} must be named by a string and be a string, an integer or a UUID"
            raise InvalidOptionError(source_name, f"{problem}, not {type(value).__name__}")
        if value is not None:
            # `str.__str__` returns the value of a string enum's member, where `str` may return its name.
            labels[name] = str.__str__(value) if isinstance(value, str) else str(value)
    if labels_problem := _labels_problem(labels):
        raise InvalidOptionError(source_name, labels_problem)
    return labels
