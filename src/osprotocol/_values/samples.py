"""Finds the first problems of a large invalid value cheaply, by validating only its beginning.

If one field is wrong in every row of a long list, a validator builds an error for each row, although only the first few
are shown. A `Sample` has only the first rows, and so yields the same first errors at a fraction of the cost. A
*problem* is a pair of a path, such as ``$.rows[3].price``, and a message; see `problems.py`. Up to `MAX_LISTED`
problems are all listed; of more, only the first few and the total.
"""

from collections.abc import Callable
from itertools import islice
from typing import Any, Final

from pydantic import ValidationError

from osprotocol._values.problems import MAX_LISTED, Problems, first_problems, path_to, problems_of

SAMPLE_LENGTH: Final = 2 * MAX_LISTED
"""How many items of each long list or object are searched for problems first."""
_MIN_ERRORS_TO_SAMPLE: Final = 10 * SAMPLE_LENGTH
"""With at least this many errors, validating a sample is worth a try."""


class Sample:
    """A copy of JSON data with only the first `length` items of each list and object.

    Attributes:
        value: the shortened copy. Its parts have the same paths as in the original.
        truncated_paths: the paths of the lists and objects that lost items.
    """

    def __init__(self, value: Any, length: int) -> None:
        self._length = length
        self.truncated_paths: set[str] = set()
        self.value = self._truncate(value, "$")

    def _truncate(self, part: Any, path: str) -> Any:
        if not isinstance(part, list | dict):
            return part
        if len(part) > self._length:
            self.truncated_paths.add(path)
        if isinstance(part, list):
            return [self._truncate(item, path_to(path, index)) for index, item in enumerate(part[: self._length])]
        return {name: self._truncate(item, path_to(path, name)) for name, item in islice(part.items(), self._length)}


def sampled_problems(
    error: ValidationError, get_value: Callable[[], Any], validate: Callable[[Any], object]
) -> Problems:
    """Return the problems in a pydantic error. If there are very many, take the first ones from a sample.

    Pydantic hands out an error's details only all at once, which costs more than validating a sample of plain values.

    Args:
        error: the error from validating the whole value.
        get_value: returns the invalid value. It is called only if a sample is needed.
        validate: the function that raised `error`. It is called again, so it must not run user code.
    """
    if error.error_count() >= _MIN_ERRORS_TO_SAMPLE:
        try:
            validate(Sample(get_value(), SAMPLE_LENGTH).value)
        except ValidationError as sample_error:
            # A few errors may have been caused by the truncation itself, so the sample is used only if it has many.
            if sample_error.error_count() > MAX_LISTED:
                # The first problems come from the sample, and the total from the whole value.
                return first_problems(sample_error, error.error_count())
        except RecursionError:
            pass  # the value contains itself, and so has no sample
    return problems_of(error)
