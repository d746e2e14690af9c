"""Validates the keyword arguments of `@step`, `@workflow`, `@task` and ``with_options``, and converts them.

Users may write short forms, such as ``retry=3`` or a dict, which become objects such as `Retry` here. An invalid option
is rejected when the function is defined, not when it first runs.

A workflow's keywords are of two kinds. *Run options* are fields of `RunOptions`, which each start can override.
*Settings* are the others, such as the name and the schedule. A task is both a step and a workflow, so it takes the
keywords of both. Throughout, `owner` and `option` are the names that an error message shows, as in
``workflow.timeout``.

Each decorator has its entry point: `step_options`, `workflow_settings` and `task_settings`. A workflow's
``with_options`` uses `run_options`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, fields, replace
from datetime import datetime, timedelta
from functools import cache
from inspect import Parameter
from typing import Any

from osprotocol._definition.transactions import TransactionSource
from osprotocol._foundation.clock import SystemClock
from osprotocol._foundation.limits import DURATION_MS
from osprotocol.codec import StepCodec
from osprotocol.errors import InvalidOptionError, WorkflowDefinitionError
from osprotocol.protocol._camel import to_camel
from osprotocol.protocol._options import parse_duration, parse_duration_ms, raise_unknown_option, with_snake_case_keys
from osprotocol.protocol.approval import ApprovalConfig, ApprovalConfigDict
from osprotocol.protocol.cancel import Cancel
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions, RunOptionsDict, no_options
from osprotocol.protocol.timeout import Timeout
lazy from osprotocol._lifecycle.ticks import check_rule, rule_text
lazy from osprotocol.protocol.limit import Limit

_SETTINGS = ("name", "version", "title", "options", "strict", "queue", "keep", "keep_stream", "schedule", "zone")
_RUN_OPTIONS = (
    "timeout", "retry", "cancel", "labels", "limit", "head_start", "budget", "expires",
    "on_status_change", "on_complete", "on_failed"
)  # fmt: skip
"""The run options that `@workflow` accepts as keywords. `RunOptions` has further fields, which only a start sets."""
_FIELD_BY_KEYWORD = {"key": "idempotency_key", "head_start": "head_start_ms"}
"""The keywords of ``with_options`` whose field in `RunOptions` has another name."""
_INSTEAD_OF_CELERY_OPTION = {
    "bind": "use current_step() in the function",
    "max_retries": "write retry=3",
    "autoretry_for": "write retry=3, or retry=Retry(should_retry=...)",
    "time_limit": "write timeout=60",
    "soft_time_limit": "write timeout=60, and check current_step().cancelled",
    "rate_limit": "write step_limit=Limit(starts=10, per=60)",
    "acks_late": "remove it: a task runs again if its worker dies",
    "ignore_result": "write keep=0",
}
"""The advice for each keyword of Celery's tasks that `@task` rejects."""


@dataclass(frozen=True, slots=True)
class StepOptions:
    """The options that `@step` sets on a function.

    Attributes:
        name: the step's name in the journal; the function's name by default.
        retry: None means one try.
        timeout: the time limit of each try.
        idle_timeout: the time that a try may go without saving a checkpoint or reporting progress.
        raises: exception types that are raised as themselves instead of as `StepFailedError`.
        at_most_once: the start is recorded before the step executes, and the step is never retried automatically.
        codec: stores its results and errors; None for JSON of the declared type.
        title: the template of each call's title.
        process: the step executes in its own process.
        transaction: the application's database, in which the step's writes and its result are committed together.
        ignore_changes: the parameters whose arguments may differ from those of a recorded call.
        limit: the limit in which each try needs a slot. Once the step is defined, the limit always has a name.
    """

    name: str
    retry: Retry | None = None
    timeout: Timeout | None = None
    raises: tuple[type[Exception], ...] = ()
    at_most_once: bool = False
    codec: StepCodec[Any] | None = None
    title: str | None = None
    process: bool = False
    transaction: TransactionSource | None = None
    ignore_changes: tuple[str, ...] = ()
    limit: Limit | None = None
    idle_timeout: Timeout | None = None

    @property
    def has_timeout(self) -> bool:
        """Whether a try has a time limit of either kind."""
        return self.timeout is not None or self.idle_timeout is not None


def step_options(keywords: dict[str, Any]) -> dict[str, Any]:
    """Validate the arguments of `@step` or ``with_options``, and return them as fields of `StepOptions`.

    Raises:
        InvalidOptionError: an option is unknown or invalid.
    """
    _reject_unknown("step", keywords, tuple(field.name for field in fields(StepOptions)))
    options = {**keywords}
    for name, convert in (("retry", _retry), ("timeout", timeout_of), ("idle_timeout", _idle_timeout)):
        if name in keywords:
            options[name] = convert(keywords[name], f"step.{name}")
    raises = keywords.get("raises", ())
    if not isinstance(raises, tuple) or not all(
        isinstance(error_type, type) and issubclass(error_type, Exception) for error_type in raises
    ):
        raise InvalidOptionError("step.raises", "must be a tuple of exception types, such as (ValueError,)")
    ignored_names = keywords.get("ignore_changes", ())
    if not isinstance(ignored_names, tuple) or not all(
        isinstance(parameter, str) and parameter.isidentifier() for parameter in ignored_names
    ):
        problem = f'must be a tuple of the names of whole parameters, such as ("text",), not {ignored_names!r:.60}'
        raise InvalidOptionError("step.ignore_changes", problem)
    for flag in ("at_most_once", "process"):
        if not isinstance(keywords.get(flag, False), bool):
            raise InvalidOptionError(f"step.{flag}", "must be True or False")
    if not isinstance(keywords.get("codec"), StepCodec | None):
        raise InvalidOptionError("step.codec", f"must be a StepCodec, not {keywords['codec']!r:.60}")
    _check_step_limit(keywords.get("limit"), "step.limit")
    return options


def _check_step_limit(limit: Any, option: str) -> None:
    if limit is None:
        return
    if not isinstance(limit, Limit):
        examples = "Limit(5), or Limit(starts=10, per=1)"
        raise InvalidOptionError(option, f"must be a Limit, such as {examples}, not {limit!r:.60}")
    if limit.when_full != "wait":
        raise InvalidOptionError(option, f"a step always waits, so remove when_full={limit.when_full!r}")


def workflow_settings(keywords: dict[str, Any]) -> dict[str, Any]:
    """Validate the arguments of `@workflow`, and return its settings, with all run options merged under "options".

    Raises:
        InvalidOptionError: an option is unknown or invalid.
    """
    _reject_unknown("workflow", keywords, (*_SETTINGS, *_RUN_OPTIONS))
    options = {name: value for name, value in keywords.items() if name in _RUN_OPTIONS}
    settings = {name: value for name, value in keywords.items() if name not in _RUN_OPTIONS}
    return {**settings, "options": run_options("workflow", keywords.get("options"), options)}


def task_settings(keywords: dict[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Validate the arguments of `@task`, and return the options of its step and the settings of its workflow.

    Raises:
        InvalidOptionError: an option is unknown or invalid.
    """
    for name in keywords:
        if name in _INSTEAD_OF_CELERY_OPTION:
            raise InvalidOptionError(f"task.{name}", f"is an option of Celery; {_INSTEAD_OF_CELERY_OPTION[name]}")
    # The keywords that both kinds have are split: `retry` and `timeout` go to the step, and `name`, `title` and `limit`
    # to the workflow. The step's own limit is called `step_limit`.
    step_keywords = [field.name for field in fields(StepOptions) if field.name not in (*_SETTINGS, "limit")]
    step_keywords.append("step_limit")
    _reject_unknown("task", keywords, tuple(dict.fromkeys((*step_keywords, *_SETTINGS, *_RUN_OPTIONS))))
    settings = workflow_settings({name: value for name, value in keywords.items() if name not in step_keywords})
    options = {name: value for name, value in keywords.items() if name in step_keywords}
    if "step_limit" in options:
        options["limit"] = options.pop("step_limit")
        _check_step_limit(options["limit"], "task.step_limit")
    return step_options(options), settings


def validate_schedule(workflow: str, rule: Any, zone: Any, parameters: Sequence[Parameter]) -> tuple[str, str] | None:
    """Validate ``schedule=`` and ``zone=``, and return ``(rule, zone)`` as stored; None without a schedule.

    Raises:
        InvalidOptionError: the rule or the zone is invalid.
        WorkflowDefinitionError: the workflow has required parameters, which a schedule cannot fill.
    """
    if rule is None:
        if zone is not None:
            raise InvalidOptionError(f"{workflow}.zone", "is the time zone of a schedule; add schedule=, or remove it")
        return None
    if not isinstance(rule, str | timedelta):
        problem = f"must be a cron rule such as '0 2 * * *', or a timedelta, not {rule!r:.60}"
        raise InvalidOptionError(f"{workflow}.schedule", problem)
    try:
        checked_rule = check_rule(rule_text(rule), "UTC" if zone is None else str(zone), SystemClock().now())
    except InvalidOptionError as error:
        option = "zone" if error.option == "zone" else "schedule"
        raise InvalidOptionError(f"{workflow}.{option}", error.problem) from None
    variadic = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
    required = [
        parameter.name
        for parameter in parameters
        if parameter.default is parameter.empty and parameter.kind not in variadic
    ]
    if required:
        advice = "give each a default, or use client.schedule(...)"
        raise WorkflowDefinitionError(
            workflow, f"schedule= passes no arguments, but it needs {', '.join(required)}; {advice}"
        )
    return checked_rule.text, checked_rule.zone


def run_options(
    owner: str, options: RunOptions | RunOptionsDict | None, keywords: dict[str, Any], earlier: RunOptions | None = None
) -> RunOptions:
    """Combine run options from three sources, of which each overrides the one before.

    Args:
        owner: the name of the call, for errors.
        options: the second source. A `RunOptions` replaces `earlier` entirely; a dict changes only the options it
            names.
        keywords: the last source. A value of None means that the keyword was not given.
        earlier: the first source; None for the defaults.

    Raises:
        InvalidOptionError: an option is invalid.
    """
    if isinstance(options, RunOptions):
        return _apply_keywords(owner, options, keywords)
    merged = earlier or no_options()
    if isinstance(options, dict):
        merged = _apply_keywords(owner, merged, _keywords_in(owner, options))
    elif options is not None:
        raise InvalidOptionError(f"{owner}.options", f"must be RunOptions(...) or a dict, not {options!r:.60}")
    return _apply_keywords(owner, merged, keywords)


def merge_run_options(owner: str, earlier: RunOptions, added: RunOptions | dict[str, Any]) -> RunOptions:
    """Return `earlier` with the options that `added` sets. In a `RunOptions`, a default counts as not set."""
    if isinstance(added, dict):
        return _apply_keywords(owner, earlier, _keywords_in(owner, added))
    # `_parameters` lists the constructor's keywords, and `no_options` returns the instance with all defaults.
    names = [name for name in RunOptions._parameters() if getattr(added, name) != getattr(no_options(), name)]
    return replace(earlier, **{name: getattr(added, name) for name in names})


def _keywords_in(owner: str, options: Mapping[str, Any]) -> dict[str, Any]:
    """Convert a dict of run options, whose keys may be in camelCase, to keywords for `_apply_keywords`."""
    keywords = with_snake_case_keys(options, (*RunOptions._parameters(), *_FIELD_BY_KEYWORD), owner)
    for keyword, field in _FIELD_BY_KEYWORD.items():
        if keyword in keywords and field in keywords:
            raise InvalidOptionError(owner, f"has both {keyword!r} and {field!r}; remove one")
    return keywords


def _apply_keywords(owner: str, options: RunOptions, keywords: dict[str, Any]) -> RunOptions:
    """Return `options` with `keywords` applied and their short forms converted. Values of None are ignored."""
    changes = {name: value for name, value in keywords.items() if value is not None}
    if "timeout" in changes:
        changes["timeout"] = timeout_of(changes["timeout"], f"{owner}.timeout")
    if "retry" in changes:
        changes["retry"] = _retry(changes["retry"], f"{owner}.retry")
    if isinstance(changes.get("cancel"), dict):
        changes["cancel"] = Cancel._from_dict(changes["cancel"], f"{owner}.cancel")
    # `least` is the minimum, so a head start may be negative, down to the longest allowed duration.
    if "head_start" in changes:
        changes["head_start_ms"] = parse_duration_ms(
            changes.pop("head_start"), f"{owner}.head_start", least=-DURATION_MS
        )
    if isinstance(changes.get("start_at"), int | float | str):
        changes["start_at"] = parse_duration(changes["start_at"], f"{owner}.start_at")
    if "expires" in changes and not isinstance(changes["expires"], datetime):
        changes["expires"] = parse_duration(
            changes["expires"], f"{owner}.expires", "seconds, a timedelta or a datetime"
        )
    if "key" in changes:
        changes["idempotency_key"] = changes.pop("key")
    return replace(options, **changes) if changes else options


def has_run_options(args: tuple[Any, ...], kwargs: dict[str, Any], parameters: Sequence[str]) -> bool:
    """Return whether the arguments of a start seem to include run options, as an object, a dict or keywords.

    `parameters` has the names of the workflow's parameters. An example is ``flow.start(7, timeout=60)``, which should
    use ``with_options``. This guess only improves the error for arguments that were already rejected.
    """
    names = {*_RUN_OPTIONS, *map(to_camel, _RUN_OPTIONS)}
    other_keywords = kwargs.keys() - parameters
    if not names.isdisjoint(other_keywords):
        return True
    for argument in (*args, *kwargs.values()):
        is_dict_of_options = isinstance(argument, dict) and argument and argument.keys() <= names
        if isinstance(argument, RunOptions) or is_dict_of_options:
            return True
    return False


@cache
def _default_approval_config() -> ApprovalConfig:
    return ApprovalConfig()


def approval_config(config: ApprovalConfig | ApprovalConfigDict | None, call: str, **overrides: Any) -> ApprovalConfig:
    """Return `config` with the `overrides` applied. None means not given.

    Args:
        config: supplies the fields that are not overridden.
        call: the name of the call that received the overrides, for errors.
        **overrides: fields of `ApprovalConfig`, or ``required``; ``timeout``, ``remind`` and ``escalate`` are seconds
            or a timedelta.

    Raises:
        InvalidOptionError: an option is invalid.
    """
    if isinstance(config, dict):
        config = ApprovalConfig._from_dict(config, f"{call}.config")
    config = config or _default_approval_config()
    changes = {name: value for name, value in overrides.items() if value is not None}
    if not changes:
        return config
    if "required" in changes:
        changes["required_approvals"] = changes.pop("required")
    for name in ("timeout", "remind", "escalate"):
        if name in changes:
            # The only duration that may be zero is the timeout of `wait_for_approval`.
            least = 0 if (call, name) == ("wait_for_approval", "timeout") else 1
            changes[f"{name}_ms"] = parse_duration_ms(changes.pop(name), f"{call}.{name}", least=least)
    changed = replace(config, **changes)
    # `replace` does not copy this. The dataclass is frozen, so assign through `vars`.
    if config._order_by_set:
        vars(changed)["_order_by_set"] = config._order_by_set | changed._order_by_set
    return changed


def _reject_unknown(owner: str, keywords: dict[str, Any], valid_names: tuple[str, ...]) -> None:
    for name in keywords:
        if name not in valid_names:
            raise_unknown_option(owner, name, valid_names)


def _retry(value: Any, option: str) -> Retry | None:
    """Convert an option to a `Retry`; a number is the count of retries."""
    if value is None or isinstance(value, Retry):
        return value
    if isinstance(value, dict):
        return Retry._from_dict(value, option)
    if isinstance(value, bool) or not isinstance(value, int):
        raise InvalidOptionError(option, f"must be a Retry or a number of retries, not {value!r:.60}")
    return Retry(attempts=value)


def _idle_timeout(value: Any, option: str) -> Timeout | None:
    ms = parse_duration_ms(value, option, least=1)
    return None if ms is None else Timeout(ms=ms)


def timeout_of(value: Any, option: str) -> Timeout | None:
    """Convert an option to a `Timeout`; a number is in seconds."""
    if value is None or isinstance(value, Timeout):
        return value
    if isinstance(value, dict):
        return Timeout._from_dict(value, option)
    return Timeout(ms=parse_duration(value, option, "a Timeout, a timedelta or a number of seconds"))
