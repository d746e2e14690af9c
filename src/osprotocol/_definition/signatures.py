"""Builds the objects that depend on a function's annotations: the codec of its result, and its title template.

A decorator may run before an annotation can be resolved, as with a class that is defined later in the file.
`Annotations.resolvable` returns only those that resolve already. For the others, `deferred` returns a proxy that builds
the object on first use.

Throughout, `what` names the result in error messages. `is_task_kept` is None except for the step of a task, where it is
False if the task has ``keep=0``.
"""

import functools
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Never, NoReturn

from osprotocol._values.inspection.annotations import Annotations, deferred, parameters_of
from osprotocol.errors import WorkflowDefinitionError
lazy from osprotocol._text.titles import Title
lazy from osprotocol._values.serialization.codec import Codec, CustomCodec
lazy from osprotocol._values.serialization.task_result import TaskResultCodec
lazy from osprotocol.codec import StepCodec


def step_result_codec(annotations: Annotations, what: str, is_task_kept: bool | None) -> Codec[Any]:
    """Return the codec of a step's result. A type that is defined later is resolved on first use."""
    resolved = annotations.resolvable("return")
    make_codec = functools.partial(result_codec, is_step_result=True, is_task_kept=is_task_kept)
    if resolved:
        return make_codec(resolved["return"], what)
    return deferred(lambda: make_codec(annotations.resolve("return", what), what))


def title_template(
    option: str, text: str, function: Callable[..., Any], annotations: Annotations, first: int = 0
) -> Title:
    """Parse a decorator's ``title=`` template, which may refer to the function's parameters.

    `option` names the setting in errors. `first` is the index of the first parameter that the template may use, which
    lets a workflow skip its context.
    """
    parameters = parameters_of(function)[first:]
    types = annotations.resolvable(*(parameter.name for parameter in parameters))
    title = Title(option, text, parameters, types)
    unresolved = [parameter.name for parameter in parameters if parameter.name in title.names - types.keys()]

    def with_all_types() -> Title:  # the types tell which arguments are secrets
        for name in unresolved:
            with suppress(WorkflowDefinitionError):  # then treat the parameter as having no annotation
                types[name] = annotations.resolve(name, name)
        return Title(option, text, parameters, types)

    return deferred(with_all_types) if unresolved else title


def result_codec(
    annotation: Any, what: str, *, is_step_result: bool = False, is_task_kept: bool | None = None
) -> Codec[Any]:
    """Return the codec of a result with that annotation."""
    # A workflow that always ends with `ctx.continue_with` never returns, and may be annotated that way.
    annotation = None if annotation in (NoReturn, Never) else annotation
    if is_task_kept is None:
        return Codec(annotation, what, is_step_result=is_step_result)
    return TaskResultCodec(annotation, what, is_kept=is_task_kept)


def custom_codec(codec: StepCodec[Any], what: str) -> Codec[Any]:
    """Return the codec of a step that has ``codec=``."""
    return CustomCodec(codec, what)
