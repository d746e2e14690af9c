"""What a function's signature decides: how its result is stored, and what its title may show."""

from __future__ import annotations

import functools
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Never, NoReturn

from osprotocol._values.inspection.annotations import Annotations, deferred, parameters_of
from osprotocol.errors import WorkflowDefinitionError

if TYPE_CHECKING:
    from osprotocol._text.titles import Title
    from osprotocol._values.serialization.codec import Codec
    from osprotocol.codec import StepCodec


def step_result_codec(annotations: Annotations, what: str, is_task_kept: bool | None) -> Codec[Any]:
    """Return the codec of a step's result. A type that is defined later is resolved on first use."""
    found = annotations.resolvable("return")
    make = functools.partial(result_codec, is_step_result=True, is_task_kept=is_task_kept)
    return make(found["return"], what) if found else deferred(lambda: make(annotations.resolve("return", what), what))


def title_template(
    option: str, text: str, function: Callable[..., Any], annotations: Annotations, first: int = 0
) -> Title:
    """The template that a decorator was given; `first` is the first parameter that it may name."""
    from osprotocol._text.titles import Title

    parameters = parameters_of(function)[first:]
    types = annotations.resolvable(*(one.name for one in parameters))
    title = Title(option, text, parameters, types)
    missing = [one.name for one in parameters if one.name in title.names - types.keys()]

    def with_all_types() -> Title:  # they say what is secret
        for name in missing:
            with suppress(WorkflowDefinitionError):  # then it is as a parameter without an annotation
                types[name] = annotations.resolve(name, name)
        return Title(option, text, parameters, types)

    return deferred(with_all_types) if missing else title


def result_codec(
    annotation: Any, what: str, *, is_step_result: bool = False, is_task_kept: bool | None = None
) -> Codec[Any]:
    """Return the codec of a result with that annotation."""
    from osprotocol._values.serialization.codec import Codec  # loads pydantic, which is slow to import
    from osprotocol._values.serialization.task_result import TaskResultCodec

    # A workflow that only ends chapters never returns, and so says.
    annotation = None if annotation in (NoReturn, Never) else annotation
    if is_task_kept is None:
        return Codec(annotation, what, is_step_result=is_step_result)
    return TaskResultCodec(annotation, what, is_kept=is_task_kept)


def own_codec(codec: StepCodec[Any], what: str) -> Codec[Any]:
    """Return the codec of a step that has ``codec=``."""
    from osprotocol._values.serialization.codec import CustomCodec

    return CustomCodec(codec, what)
