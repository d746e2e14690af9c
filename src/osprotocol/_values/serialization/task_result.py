"""The codec for the return value of a task.

Tasks often run only for their effects, and return something that nobody reads. Failing such a task after its work is
done, only because that value cannot be stored, would help nobody. An unwanted result that cannot be stored is therefore
replaced by None and reported as a loss.
"""

from collections.abc import Coroutine, Generator
from typing import Any

from osprotocol._values.serialization.codec import Codec, LossReporter
from osprotocol._values.serialization.roundtrip import Loss
from osprotocol.errors import InvalidValueError, LimitExceededError


class TaskResultCodec(Codec[Any]):
    """A `Codec` that drops an unstorable result if nobody wants it, instead of raising an error.

    A result is unwanted if the task is annotated ``-> None``, or if it has ``keep=0`` and no declared result type. The
    caller first passes the result to `drain`, which reads the iterators in it, and then to `dump`, which returns the
    JSON and the value as it will be loaded. Both override those of `Codec` (`codec.py`).

    Args:
        annotation: the declared type of the result; `Any` if there is none.
        what: how messages name the result.
        is_kept: False if the task has ``keep=0``, so that its runs are not kept once they have ended.
    """

    __slots__ = ("_is_wanted",)

    def __init__(self, annotation: Any, what: str, *, is_kept: bool) -> None:
        super().__init__(annotation, what, is_step_result=True)
        self._is_wanted = is_kept if annotation is Any else annotation not in (None, type(None))

    def drain(self, value: Any) -> Any:
        try:
            return super().drain(value) if self._is_wanted else value
        except InvalidValueError as error:
            raise _with_advice(error) from None

    def dump(self, value: Any, report: LossReporter | None = None) -> tuple[bytes, Any]:
        try:
            return super().dump(value, report)
        except (InvalidValueError, LimitExceededError) as error:
            # The work of a coroutine or generator has not been done yet, so dropping it would hide a bug.
            if isinstance(value, Coroutine | Generator):
                raise
            if self._is_wanted:
                raise _with_advice(error) from None
        # Only an unwanted result that cannot be stored gets here. "$" is the path of the whole value.
        if report is not None:
            report(self.what, [Loss("$", f"the {type(value).__name__} value is not stored; the result is None")])
        return b"null", None


def _with_advice(error: Exception) -> Exception:
    """Add advice about ``-> None`` to the last problem of an `InvalidValueError`. Return other errors unchanged."""
    if not isinstance(error, InvalidValueError):
        return error
    *others, (path, problem) = error.problems
    advice = "The function has run; if nobody needs its result, annotate it with '-> None'"
    return InvalidValueError(error.what, (*others, (path, f"{problem}. {advice}")))
